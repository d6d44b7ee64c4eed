/** Tests the supervisor behaviour that otp.test.ts, decide.test.ts and supervisor.properties.test.ts do not cover. */
import { expect, test } from 'vitest';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { currentAttributionTarget } from '../../../runtime/core/instance/attribution.ts';
import type { Instance } from '../../../runtime/core/instance/instance.ts';
import { supervisorMachine } from '../../../runtime/supervisor/views.ts';
import { type Place, troubled } from '../../support/cluster/troubled.ts';
import { atOnce, crash, Stage, shutdown, supervise } from '../../support/web/programs.ts';

const later = { start: 'later' } as const;

test('independent children restart concurrently, in the order in which they failed', () => {
  const stage = new Stage();
  const { unit } = supervise(['a', 'b', 'c', 'd'].map((name) => stage.program(name)));
  unit.start();
  for (const name of ['a', 'b', 'c', 'd']) stage.manners.set(name, later);
  stage.seen();
  for (const name of ['d', 'b', 'c', 'a']) stage.ends(name);
  expect(stage.seen()).toEqual(['start d', 'start b', 'start c', 'start a']);
});

test('a child that is slow to stop does not delay the restarts of others', () => {
  const stage = new Stage();
  const { unit } = supervise([stage.program('a', { stop: 'deaf' }), stage.program('b')]);
  unit.start();
  unit.command('command.stop', 'a');
  stage.seen();
  stage.ends('b');
  expect(stage.seen()).toEqual(['start b']);
});

test('children that crash during startup do not block the first start of later children', () => {
  const stage = new Stage();
  const { unit, reports } = supervise(
    [stage.program('a'), stage.program('b', later), stage.program('c', later), stage.program('d')],
    { intensity: 100 },
  );
  unit.start();
  for (let turn = 0; turn < 5; turn++) stage.ends('a');
  stage.hooks('b').started();
  for (let turn = 0; turn < 5; turn++) stage.ends('a');
  stage.hooks('c').started();
  expect(reports.started).toBe(1);
  expect(stage.seen().filter((line) => line !== 'start a')).toEqual(['start b', 'start c', 'start d']);
});

test('a child that crashes synchronously on every start does not overflow the stack', () => {
  const stage = new Stage();
  const start = (hooks: { started(): void; exited(reason: typeof crash): void }) => {
    hooks.started();
    hooks.exited(crash);
  };
  const { unit, exits } = supervise([stage.program('a', { start })], { intensity: 3_000 });
  unit.start();
  expect(stage.seen()).toHaveLength(3_001);
  expect(exits).toMatchObject([shutdown]);
});

test('a child that is killed while stopping is reported as killed, not as timed out', () => {
  const stage = new Stage();
  const { unit, exits, node } = supervise([stage.program('a', { stop: 'deaf' })]);
  unit.start();
  unit.stop();
  unit.killChild('a');
  expect(node('a').lastExit).toMatchObject({ type: 'killed' });
  expect(exits).toMatchObject([shutdown]);
});

test('an error in the supervisor kills its children and becomes its exit reason', () => {
  const stage = new Stage();
  const { unit, exits, logged } = supervise([stage.program('a'), stage.program('b', { kill: 'later' })]);
  unit.start();
  stage.seen();
  unit.crash(new Error('boom'));
  expect(stage.seen()).toEqual(['kill b', 'kill a']);
  expect(exits).toEqual([]);
  stage.ends('b', { type: 'killed', signal: 'SIGKILL' });
  expect(exits).toMatchObject([crash]);
  expect(logged('actor_crashed')).toMatchObject([{ fields: { error: 'boom', state: 'running' } }]);
});

test('a stray error in a `program` child is attributed to that child, not to its supervisor', () => {
  const stage = new Stage();
  const accounts: ReturnType<typeof currentAttributionTarget>[] = [];
  const start = (hooks: { started(): void }) => {
    accounts.push(currentAttributionTarget());
    hooks.started();
  };
  const { unit, node, logged } = supervise([stage.program('a', { start }), stage.program('b')]);
  unit.start();
  expect(accounts[0]?.id).toBe('node-1/a');
  stage.seen();
  accounts[0]?.crash(new Error('boom'));
  expect(stage.seen()).toEqual(['kill a', 'start a']);
  expect(node('a').lastExit).toEqual({ type: 'error', detail: 'error(CRASH): boom' });
  expect(node('b').incarnation).toBe(1);
  accounts[0]?.crash(new Error('again'));
  expect(stage.seen()).toEqual([]);
  expect(logged('late_error')).toHaveLength(1);
});

test('an observer of a supervisor sees each decision and only transitions of its statechart', async () => {
  const stage = new Stage();
  const { unit, clock } = supervise([stage.program('a', {}, { backoff: { ...atOnce, minMs: 10, maxMs: 10 } })]);
  const seen: unknown[] = [];
  const drawn = Object.entries(supervisorMachine.config.states ?? {}).flatMap(([from, { always = [] }]) =>
    [always].flat().map((one) => `${from} → ${(one as { target: string }).target}`),
  );
  unit.watch((event, { value, tags, context }, taken) => {
    const { state, actions } = context as { state: { phase: string }; actions: { type: string }[] };
    expect([event.type, state.phase, taken[0]?.event]).toEqual(['supervisor.input', value, 'supervisor.input']);
    for (const { from, to } of taken.slice(1)) expect(drawn).toContain(`${from} → ${to}`);
    seen.push([value, ...tags, ...actions.map(({ type }) => type)].join(' '));
  });
  unit.start();
  stage.ends('a');
  await clock.advance(10);
  unit.stop();
  expect(seen).toEqual([
    'starting busy start',
    'running healthy',
    'restarting busy report waitBackoff',
    'restarting busy start',
    'running healthy',
    'stopping busy stop',
    'stopped over exit',
  ]);
});

test('exited incarnations are garbage collected', { tags: 'slow' }, async () => {
  const { setFlagsFromString } = await import('node:v8');
  const { runInNewContext } = await import('node:vm');
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const { definition, seen } = troubled();
  const child = { kind: 'actor', definition: anyDefinition(definition), options: { backoff: atOnce } } as const;
  const { clock, unit } = supervise([child], { intensity: 1_000 });
  unit.start();
  // Use a separate function, so that no stack frame retains the instance.
  const breakAt = (place: Place): WeakRef<object> => {
    const instance = unit.childHandle('troubled') as Instance;
    instance.deliver({ type: 'break', place });
    return new WeakRef(instance);
  };
  const dead: WeakRef<object>[] = [];
  for (const place of ['action', 'async action', 'task', 'activity', 'timer'] as const) {
    await clock.advance(250);
    dead.push(breakAt(place));
    await clock.advance(20);
    seen.signals.length = 0;
  }
  for (let turn = 0; turn < 5; turn++) {
    await clock.advance(10);
    collect();
  }
  expect(dead.map((ref) => ref.deref() === undefined)).toEqual(dead.map(() => true));
});
