/** Measures, in a real browser, that every statechart is legible when it opens. */
// @module-tag slow
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type AnyActor, type AnyStateMachine, createActor, createMachine } from 'xstate';
import { allMachines } from '../../cli/allMachines.ts';
import { createInspect } from '../../client/inspect.ts';
import { createSharedCli } from '../support/cli.ts';
import { openBrowser } from '../support/web/browser.ts';
import { chainMachine, nestedMachine, workflowMachine } from '../support/web/generatedMachines.ts';
import { measureChart } from '../support/web/measureChart.ts';
import { expectAccessible, visit } from '../support/web/visitor.ts';

const large = { width: 1_440, height: 900 };
const small = { width: 1_280, height: 720 };
/** The statecharts with the most states, which are the hardest to fit. */
const mainCharts = [
  ...['election', 'fastSync', 'keyRotation', 'sampler', 'incrementalSync', 'parallelSync', 'beacon'],
  ...['mat', 'epoch', 'conflictResolver', 'resync', 'gossip', 'membership'],
];
const generatedMachines = Object.fromEntries(
  [chainMachine(60), nestedMachine(8), workflowMachine(60)].map((config) => [config.id, createMachine(config)]),
);
const machines: Readonly<Record<string, AnyStateMachine>> = { ...allMachines, ...generatedMachines };

const cli = createSharedCli();
const actors = new Map<string, AnyActor>();
let browser: Browser;
let page: Page;

beforeAll(async () => {
  const url = String((await cli.start(['viz', '--port', '0', '--json']).line('console')).console);
  const inspect = createInspect({ url: new URL(url).origin });
  for (const [name, machine] of Object.entries(machines)) {
    // A restored actor runs no entry actions and invokes nothing, so the machines need no effects.
    const snapshot = machine.resolveState({ value: name === 'election' ? 'leading' : {}, context: {} });
    actors.set(name, createActor(machine, { id: name, snapshot, inspect }).start());
  }
  browser = await openBrowser();
  page = await visit(browser, url);
  // A node's actors have no row of event buttons, so it is hidden to give the pane the size that it has in a cluster.
  await page.addStyleTag({ content: '[aria-label="Available events"] { display: none !important; }' });
});
afterAll(async () => {
  for (const actor of actors.values()) actor.stop();
  await browser?.close();
});

const openChart = async (name: string): Promise<void> => {
  await page.getByRole('link', { name: 'Applications' }).click();
  await page.getByLabel('Filter actors').fill(`/${name}`);
  await page.getByRole('link', { name, exact: true }).click();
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
    expect(smallestPx).toBeGreaterThanOrEqual(11);
    expect(overlaps).toEqual([]);
    expect({ showsActiveState, hasMinimap }).toEqual({ showsActiveState: true, hasMinimap: !isWhole });
    if (isWhole) wholeCharts.push(name);
  });

  if (size === large)
    it('at least 10 of the 13 main statecharts, and a chain of 60 states, fit whole', () => {
      expect(mainCharts.filter((name) => wholeCharts.includes(name)).length).toBeGreaterThanOrEqual(10);
      expect(wholeCharts).toContain('chain');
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

it('has an accessible legend in both themes', async () => {
  await openChart('election');
  await page.getByRole('button', { name: 'Legend' }).click();
  await page.getByRole('img', { name: /^Legend.*initial state/ }).waitFor();
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    await expectAccessible(page, `legend, ${colorScheme}`);
  }
});
