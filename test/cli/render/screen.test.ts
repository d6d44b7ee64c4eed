/** Tests screens and the live table on an emulated terminal. */
import { describe, expect, it } from 'vitest';
import { BusUnavailableError } from '../../../bus/errors.ts';
import { clusterTable, healthLine } from '../../../cli/render/cluster.ts';
import { LiveTable } from '../../../cli/render/liveTable.ts';
import { displayWidth } from '../../../cli/render/text.ts';
import { alternateScreen, inlineScreen } from '../../../cli/terminal.ts';
import type { ClusterView } from '../../../cluster/status/view.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import {
  childOf,
  epochOf,
  healthyNodes,
  nodeOf,
  nowMs,
  silentNode,
  viewOf,
} from '../../support/cluster/clusterViews.ts';
import { TestTerminal, unpainted } from '../../support/terminal.ts';

describe('a screen', () => {
  it('redraws in place with one write per frame, and erases the rest of a longer frame', () => {
    const terminal = new TestTerminal();
    terminal.write('before\r\n');
    const screen = inlineScreen(terminal);
    screen.draw(['one', 'two', 'three']);
    const frames = terminal.frames.length;
    screen.draw(['1', '2']);
    expect(terminal.frames.length).toBe(frames + 1);
    expect(terminal.text()).toBe('before\n1\n2');
  });

  it('prints lines above its block', () => {
    const terminal = new TestTerminal();
    const screen = inlineScreen(terminal);
    screen.draw(['table']);
    screen.print(['news', 'more news']);
    expect(terminal.text()).toBe('news\nmore news\ntable');
  });

  it('prints wrapped lines without overwriting its block', () => {
    const terminal = new TestTerminal(10);
    const screen = inlineScreen(terminal);
    screen.draw(['a drawing', 'of 2 rows']);
    screen.print(['news of many words']);
    expect(terminal.text()).toBe('news of ma\nny words\na drawing\nof 2 rows');
  });

  it('hides the cursor while drawing, restores it once, and keeps the last frame', () => {
    const terminal = new TestTerminal();
    const screen = inlineScreen(terminal);
    expect(terminal.isCursorShown).toBe(false);
    screen.draw(['table']);
    screen.close();
    screen.close();
    screen.draw(['late']);
    expect(terminal.isCursorShown).toBe(true);
    terminal.write('after');
    expect(terminal.text()).toBe('table\nafter');
  });

  it('restores the previous content after using the alternate screen', () => {
    const terminal = new TestTerminal();
    terminal.write('shell');
    const screen = alternateScreen(terminal);
    screen.draw(['top']);
    screen.draw(['top again']);
    expect(terminal.isAlternate).toBe(true);
    expect(terminal.text()).toBe('top again');
    screen.close();
    expect(terminal.text()).toBe('shell');
  });

  it('never writes beyond the width or height of the terminal, even after a resize', () => {
    const terminal = new TestTerminal(20, 5);
    const screen = inlineScreen(terminal);
    const lines = Array.from({ length: 9 }, (_, i) => `${i} ${'x'.repeat(30)}`);
    screen.draw(lines);
    expect(terminal.text().split('\n')).toHaveLength(4);
    terminal.columns = 8;
    screen.draw(lines);
    for (const line of terminal.text().split('\n').slice(-4)) expect(displayWidth(line)).toBeLessThanOrEqual(20);
  });

  it('assumes 80 by 24 if the terminal size is unknown', () => {
    const screen = inlineScreen({ columns: 0, rows: undefined, write: () => undefined });
    expect([screen.width, screen.height]).toEqual([80, 23]);
  });
});

describe('the node table', () => {
  const table = (view: ClusterView, width = 80, atMs = nowMs) =>
    clusterTable(view, { paint: unpainted, width, nowMs: atMs });

  it('shows the leader, term, epoch, phase, skew and restarts in 80 columns', () => {
    expect(table(viewOf())).toEqual([
      'NODE         ROLE       LEADER       TERM  EPOCH  PHASE       SKEW MS  RESTARTS',
      'validator-1  validator  validator-2   258      7  █████░░░░░    +0.20         0',
      'validator-2  validator  (self)        258      7  █████░░░░░    +0.00         0',
      'device-1     device     validator-2   258      7  █████░░░░░    -1.30         0',
    ]);
  });

  it('drops columns before it truncates node names', () => {
    for (const width of [60, 50, 40]) {
      const names = table(viewOf(), width).map((line) => line.split('  ')[0]);
      expect(names).toEqual(['NODE', 'validator-1', 'validator-2', 'device-1']);
    }
  });

  it('advances the phase by the clock between two polls', () => {
    expect(table(viewOf(), 80, nowMs + 3_500)[1]).toContain('8  ██░░░░░░░░');
  });

  it('shows the status of a node that reports no epoch', () => {
    const nodes = [
      ...healthyNodes().slice(0, 2),
      silentNode('device-1'),
      nodeOf('device-2', {
        epoch: undefined,
        process: childOf('device-2', { status: 'restarting', restarts: 3, pid: null }),
      }),
      nodeOf('device-3', { epoch: epochOf({ synchronized: false }) }),
    ];
    const [, , , silent, restarting, alone] = table(viewOf(nodes), 120);
    expect(silent).toMatch(/^device-1 .* silent /);
    expect(restarting).toMatch(/^device-2 .* restarting .* 3$/);
    expect(alone).toMatch(/█ *.* holdover/);
  });

  it('fits every width', () => {
    for (let width = 10; width <= 100; width++) {
      for (const line of table(viewOf(), width)) expect(displayWidth(line)).toBeLessThanOrEqual(width);
    }
  });

  it('has the cluster health as its heading', () => {
    expect(healthLine(viewOf(), unpainted)).toBe('lab  healthy  3 nodes agree');
    const nodes = [...healthyNodes().slice(0, 2), silentNode('device-1'), silentNode('device-2')];
    expect(healthLine(viewOf(nodes), unpainted)).toBe(
      'lab  degraded  device-1 is not responding (ASK_TIMEOUT) (and 1 more)',
    );
  });
});

describe('the live table', () => {
  const live = (gather: () => Promise<ClusterView>) => {
    const clock = createVirtualClock({ startMs: nowMs });
    const terminal = new TestTerminal();
    const table = new LiveTable({ out: terminal, paint: unpainted, clock, gather });
    return { clock, terminal, table };
  };

  it('updates over time, and on stop restores the cursor and leaves no timer', async () => {
    const { clock, terminal, table } = live(async () => viewOf());
    table.start();
    await clock.advance(250);
    expect(terminal.text()).toContain('validator-2  validator  (self)');
    const frames = terminal.frames.length;
    await clock.advance(1_000);
    expect(terminal.frames.length - frames).toBe(4);
    table.stop();
    table.stop();
    expect(terminal.isCursorShown).toBe(true);
    expect(clock.pending()).toBe(0);
    expect(terminal.text().split('\n')).toHaveLength(5);
  });

  it('lists recent events below the table', async () => {
    let view = viewOf();
    const { clock, terminal, table } = live(async () => view);
    table.start();
    await clock.advance(600);
    const killed = { type: 'killed', detail: 'killed(SIGKILL)' } as const;
    const dead = nodeOf('validator-2', {
      tree: undefined,
      epoch: undefined,
      trouble: { code: 'NO_RESPONDERS', message: '' },
      process: childOf('validator-2', { status: 'restarting', restarts: 1, lastExit: killed }),
    });
    const [first, , device] = healthyNodes();
    const led = { clusterHead: 'validator-1', term: 513 };
    view = viewOf([{ ...first!, epoch: epochOf(led) }, dead, { ...device!, epoch: epochOf(led) }]);
    await clock.advance(600);
    table.addEvents('something else');
    await clock.advance(250);
    const events = terminal.text().split('\n\n')[1];
    expect(events).toMatch(
      /^\S+ {2}validator-1 is the leader in term 513\n\S+ {2}validator-2 exited: killed\(SIGKILL\)\n\S+ {2}something else$/,
    );
    table.stop();
  });

  it('keeps the last table while the server is unreachable, and reports that once', async () => {
    let away = false;
    const { clock, terminal, table } = live(async () => {
      if (away) throw new BusUnavailableError('the NATS server is away');
      return viewOf();
    });
    table.start();
    await clock.advance(600);
    away = true;
    await clock.advance(2_000);
    expect(terminal.text()).toMatch(/^the NATS server is away\nNODE/);
    expect(terminal.text().match(/NATS server is away/g)).toHaveLength(2);
    away = false;
    await clock.advance(1_000);
    expect(terminal.text()).toMatch(/^lab {2}healthy/);
    table.stop();
  });

  it('shows a placeholder until the first reply, and ignores replies after it has stopped', async () => {
    let answer: (view: ClusterView) => void = () => undefined;
    const { clock, terminal, table } = live(
      () =>
        new Promise((resolve) => {
          answer = resolve;
        }),
    );
    table.start();
    await clock.advance(1_000);
    expect(terminal.text()).toBe('waiting for the nodes …');
    table.stop();
    answer(viewOf());
    await clock.advance(1_000);
    expect(clock.pending()).toBe(0);
  });

  it('drops events before nodes on a short terminal', async () => {
    const { clock, terminal, table } = live(async () => viewOf());
    terminal.rows = 8;
    table.start();
    for (let i = 0; i < 5; i++) table.addEvents(`event ${i}`);
    await clock.advance(500);
    expect(terminal.text().split('\n')).toHaveLength(7);
    expect(terminal.text()).not.toContain('event 3');
    expect(terminal.text()).toContain('event 4');
    table.stop();
  });
});
