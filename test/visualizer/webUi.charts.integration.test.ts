/** Measures, in a real browser, that every statechart is legible when it opens. */
// @module-tag slow
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type AnyActor, type AnyStateMachine, createActor, createMachine, type StateValue } from 'xstate';
import { allMachines } from '../../cli/allMachines.ts';
import { createInspect } from '../../client/inspect.ts';
import { createSharedCli } from '../support/cli.ts';
import { openBrowser } from '../support/web/browser.ts';
import {
  bookingMachine,
  chainMachine,
  nestedMachine,
  tangledMachine,
  workflowMachine,
} from '../support/web/generatedMachines.ts';
import { measureChart } from '../support/web/measureChart.ts';
import { expectAccessible, visit } from '../support/web/visitor.ts';

const large = { width: 1_440, height: 900 };
const small = { width: 1_280, height: 720 };
/** The statecharts with the most states, which are the hardest to fit. */
const mainCharts = [
  ...['election', 'fastSync', 'keyRotation', 'sampler', 'incrementalSync', 'parallelSync', 'beacon'],
  ...['mat', 'epoch', 'conflictResolver', 'resync', 'gossip', 'membership', 'delivery'],
];
const generatedMachines = Object.fromEntries(
  [chainMachine(60), nestedMachine(8), workflowMachine(60), bookingMachine()].map((config) => [
    config.id,
    createMachine(config),
  ]),
);
const regions = Object.fromEntries(
  Array.from({ length: 6 }, (_, i) => [`region${i}`, { ...tangledMachine(10), id: `region${i}` }]),
);
/** Only the last region handles `move`. */
const parallelMachine = createMachine({
  type: 'parallel',
  states: { ...regions, last: { initial: 'here', states: { here: { on: { move: 'there' } }, there: {} } } },
});
/** These machines are opened only by tests of their own. */
const otherMachines = {
  parallel: parallelMachine,
  abandoned: createMachine(tangledMachine(5)),
  next: createMachine(chainMachine(3)),
  wordy: createMachine({
    initial: 'waitingForTheCustomerToConfirm',
    states: {
      waitingForTheCustomerToConfirm: { on: { 'order.changed': 'waitingForTheWarehouseToConfirm' } },
      waitingForTheWarehouseToConfirm: { on: { 'order.changed': 'waitingForTheCustomerToConfirm' } },
    },
  }),
  guarded: createMachine(
    {
      initial: 'open',
      states: {
        open: { on: { submit: { guard: 'hasEnoughCreditForThisOrderAndTheNext', target: 'sent' } } },
        sent: {},
      },
    },
    { guards: { hasEnoughCreditForThisOrderAndTheNext: () => true } },
  ),
  huge: createMachine(chainMachine(260)),
};
const machines: Readonly<Record<string, AnyStateMachine>> = { ...allMachines, ...generatedMachines };

/** The machines whose initial state would leave most of the chart collapsed. */
const usualStates: Readonly<Record<string, StateValue>> = { election: 'following', sampler: { attached: 'measuring' } };

const cli = createSharedCli();
const actors = new Map<string, AnyActor>();
let browser: Browser;
let page: Page;
let url: string;
const consoleErrors: string[] = [];

beforeAll(async () => {
  url = String((await cli.start(['viz', '--port', '0', '--json']).line('console')).console);
  const inspect = createInspect({ url: new URL(url).origin });
  for (const [name, machine] of Object.entries({ ...machines, ...otherMachines })) {
    // A restored actor runs no entry actions and invokes nothing, so the machines need no effects.
    const snapshot = machine.resolveState({
      value: usualStates[name] ?? {},
      context: name === 'booking' ? bookingMachine().context : {},
    });
    actors.set(name, createActor(machine, { id: name, snapshot, inspect }).start());
  }
  browser = await openBrowser();
  page = await visit(browser, url);
  page.on('console', (message) => message.type() === 'error' && consoleErrors.push(message.text()));
  // A node's actors have no row of event buttons, so it is hidden to give the pane the size that it has in a cluster.
  await page.addStyleTag({ content: '[aria-label="Available events"] { display: none !important; }' });
});
afterAll(async () => {
  for (const actor of actors.values()) actor.stop();
  await browser?.close();
});

const selectChart = async (name: string, tab = page): Promise<void> => {
  await tab.getByRole('link', { name: 'Applications' }).click();
  await tab.getByLabel('Filter actors').fill(`/${name}`);
  await tab.getByRole('link', { name, exact: true }).click();
};

const openChart = async (name: string): Promise<void> => {
  await selectChart(name);
  await page.locator('.main[aria-busy="false"] [data-active]').first().waitFor({ state: 'attached' });
  await page.evaluate('document.fonts.ready');
};

describe.each([large, small])('in a window of $width × $height', (size) => {
  const wholeCharts: string[] = [];
  beforeAll(() => page.setViewportSize(size));

  it.each(Object.keys(machines))('%s opens legibly, on its active state', async (name) => {
    await openChart(name);
    const { visibleCount, smallestPx, overlaps, isWhole, showsActiveState, hasMinimap } = await measureChart(page);
    expect(visibleCount).toBeGreaterThan(2);
    // A parallel statechart is shown whole with smaller text, because all of its regions are active.
    expect(smallestPx).toBeGreaterThanOrEqual(name === 'epoch' && size === small ? 8.6 : 11);
    expect(overlaps).toEqual([]);
    expect({ showsActiveState, hasMinimap }).toEqual({ showsActiveState: true, hasMinimap: !isWhole });
    if (isWhole) wholeCharts.push(name);
  });

  it('the parallel statechart of the epoch actor fits whole', async () => {
    await openChart('epoch');
    expect(await measureChart(page)).toMatchObject({ isWhole: true });
  });

  if (size === large)
    it('the main statecharts, a chain of 60 states and a machine of 66 nested states fit whole', () => {
      expect([...mainCharts, 'chain', 'booking'].filter((name) => !wholeCharts.includes(name))).toEqual([]);
    });
});

it('follows the active state until the user moves the view, and again on request', async () => {
  const showsActiveState = async () => (await measureChart(page)).showsActiveState;
  const advance = async (steps: number, state: string): Promise<void> => {
    for (let step = 0; step < steps; step += 1) actors.get('workflow')?.send({ type: 'review.approved' });
    await page.locator(`[data-state="${state}"][data-active]`).waitFor({ state: 'attached' });
  };
  await openChart('workflow');
  await advance(30, 'stage30');
  await expect.poll(showsActiveState).toBe(true);
  await page.getByRole('button', { name: 'Zoom in' }).click();
  await advance(25, 'stage55');
  expect(await showsActiveState()).toBe(false);
  await page.getByRole('button', { name: 'Follow' }).click();
  await expect.poll(showsActiveState).toBe(true);
  await page.getByRole('button', { name: 'Fit' }).click();
  await expect.poll(async () => (await measureChart(page)).isWhole).toBe(true);
});

describe('a chart with collapsed states', () => {
  const waitForState = (path: string, state: 'attached' | 'detached' = 'attached') =>
    page.locator(`[data-state="${path}"]`).waitFor({ state });
  const search = async (text: string): Promise<void> => {
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('combobox', { name: 'Actor' }).fill(text);
    await page.keyboard.press('Enter');
  };

  it('expands and collapses a state by mouse and by keyboard', async () => {
    await openChart('booking');
    await page.getByRole('button', { name: 'Expand Requested.Equipment' }).click();
    await waitForState('Requested.Equipment.On Hold');
    await page.getByRole('button', { name: 'Collapse Requested.Equipment' }).press('Enter');
    await waitForState('Requested.Equipment.On Hold', 'detached');
    await page.getByRole('button', { name: 'Expand all' }).click();
    await expect.poll(() => page.locator('[data-state]:not([data-state=""])').count()).toBe(66);
  });

  it('finds a hidden state and a value deep in the context', async () => {
    await openChart('booking');
    await search('v1.2 equipment hold');
    await page.locator('.chosen[data-state="Services v1.2.Equipment.On Hold"]').waitFor();
    await search('guest140@');
    expect(await page.locator('li.found').innerText()).toContain('guest140@example.org');
  });

  it('opens the state that the actor moves into', async () => {
    await openChart('booking');
    actors.get('booking')?.send({ type: 'skip' });
    await waitForState('Pre Approved.Staff.Waiting Room');
    await waitForState('Requested.Staff', 'detached');
    expect(await page.locator('.edge.taken').getAttribute('data-to')).toBe('Pre Approved');
  });
});

it('has an accessible legend in both themes', async () => {
  await openChart('election');
  await page.getByRole('button', { name: 'Legend' }).click();
  await page.getByRole('img', { name: /^Legend.*initial state.*until a timer fires/ }).waitFor();
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    await expectAccessible(page, `legend, ${colorScheme}`);
  }
});

it('follows the region that moves', async () => {
  const isInView = async (path: string): Promise<boolean> => {
    const pane = await page.locator('section.window').boundingBox();
    const state = await page.locator(`[data-state="${path}"]`).boundingBox();
    if (pane === null || state === null) return false;
    const [x, y] = [state.x - pane.x, state.y - pane.y];
    return x >= 0 && y >= 0 && x + state.width <= pane.width && y + state.height <= pane.height;
  };
  await openChart('parallel');
  expect(await isInView('last.there')).toBe(false);
  actors.get('parallel')?.send({ type: 'move' });
  await expect.poll(() => isInView('last.there')).toBe(true);
});

it('shows the notice about missing arrows outside the area of the minimap', async () => {
  await openChart('huge');
  const { y = Number.NaN, height = 0 } = (await page.getByText('too large to draw arrows').boundingBox()) ?? {};
  expect((await page.locator('section.window').boundingBox())?.y).toBeGreaterThanOrEqual(Math.floor(y + height));
});

it('keeps an event name readable in a crowded row', async () => {
  await openChart('wordy');
  for (let step = 0; step < 20; step += 1) actors.get('wordy')?.send({ type: 'order.changed' });
  const name = page.locator('[data-step]:has(.tag) .event').first();
  await expect.poll(async () => (await name.boundingBox())?.width).toBeGreaterThan(50);
});

it('hides the guard of a step instead of truncating it', async () => {
  /** Returns the part of the guard's width that is visible, from 0 to 1. */
  const measureGuard = `(() => {
    const guard = document.querySelector('[data-step] [title^="[hasEnoughCredit"]');
    const range = document.createRange();
    range.selectNodeContents(guard);
    const [box, text] = [guard.getBoundingClientRect(), range.getBoundingClientRect()];
    return text.top >= box.bottom - 2 ? 0 : Math.min(1, (box.width + 1) / text.width);
  })()`;
  await openChart('guarded');
  actors.get('guarded')?.send({ type: 'submit' });
  await page.locator('[data-step]', { hasText: 'submit' }).waitFor();
  expect(await page.evaluate(measureGuard)).toBe(0);
  await page.setViewportSize({ width: 2_560, height: small.height });
  await expect.poll(() => page.evaluate(measureGuard)).toBe(1);
  await page.setViewportSize(small);
});

it('has drawn no shape with invalid coordinates', () => {
  expect(consoleErrors.filter((text) => text.includes('attribute'))).toEqual([]);
});

it('stops the layout of a statechart that is left, and draws the next one', async () => {
  const tab = await visit(browser, 'about:blank');
  // The first worker stands for a layout that never ends.
  const body = 'onmessage = ({ data }) => { if (data.cmd === "layout") self.isBusy = true; };';
  await tab.route('**/elk-worker.min.js', (route) => route.fulfill({ contentType: 'text/javascript', body }), {
    times: 1,
  });
  const [worker] = await Promise.all([tab.waitForEvent('worker'), tab.goto(url)]);
  await selectChart('abandoned', tab);
  await expect.poll(() => worker.evaluate('self.isBusy')).toBe(true);
  await selectChart('next', tab);
  await expect.poll(() => tab.workers().includes(worker)).toBe(false);
  await tab.locator('.edge[data-to="step2"]').waitFor({ state: 'attached' });
  await tab.close();
});
