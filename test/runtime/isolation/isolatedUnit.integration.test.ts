/** Tests that an actor has the same exit reasons and World in a thread and in a process, and leaks nothing. */
// @module-tag slow
import { execFileSync } from 'node:child_process';
import { closeSync, existsSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type AnyDefinition, type ExitReason, fact, type PersistedState } from '../../../index.ts';
import { definitions, type Isolated, isAlive, isolations, realWorld, start } from '../../support/runtime/isolated.ts';
import { sharedDirectory, temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

/** The hang timeout, which is far longer than any delay that a busy machine causes. */
const hungAfterMs = 2_000;
const heap = 48;
/** Concurrent tests cannot use per-test temporary directories. */
const directory = sharedDirectory();

const boom = { type: 'error', code: 'CRASH', message: 'boom' };
const at = { state: 'idle', event: 'do' };
const unexpected = { type: 'error', code: 'UNEXPECTED_EXIT', message: expect.stringContaining('process.exit()') };

/** Each misbehaviour and its exit reason. It applies to both isolations unless one is named. */
const ends: readonly (readonly [deed: string, reason: object, only?: Isolated])[] = [
  ['throw', { ...boom, at }],
  ['throwLater', boom],
  ['reject', boom],
  ['exit0', unexpected],
  ['exit3', { type: 'error', code: 'EXIT_3' }],
  ['fill', { type: 'outOfMemory' }],
  ['spawnAndExit', unexpected],
  ['spawnAndHang', { type: 'hung', at: { actor: 'node-1/doer', ...at } }],
  // A signal affects the whole process, so these cases need process isolation.
  ['killSelf', { type: 'killed', signal: 'SIGKILL' }, 'process'],
  ['terminateSelf', { type: 'killed', signal: 'SIGHUP' }, 'process'],
  ['abort', { type: 'killed', signal: 'SIGABRT' }, 'process'],
];

/** Returns the sorted kinds of this process's active resources, except timers. */
const resources = (): string[] =>
  process
    .getActiveResourcesInfo()
    .filter((kind) => kind !== 'Timeout' && kind !== 'Immediate')
    .sort();

let baseline: string[] = [];
beforeAll(() => {
  // A child's standard error is forwarded, and the first write opens the stream, so open it before the baseline.
  process.stderr.write('');
  baseline = resources();
});
afterAll(async () => {
  const surplus = () => resources().filter((kind, index, all) => index - all.indexOf(kind) >= countOf(kind));
  const countOf = (kind: string) => baseline.filter((one) => one === kind).length;
  await until('nothing but what was there', () => surplus().length === 0 || undefined).catch(() => {});
  expect(surplus()).toEqual([]);
});

// Each test has its own World, and many of them wait for a timeout.
describe.concurrent.each(isolations)('in a %s', (isolation) => {
  test('an actor starts with its input, handles events, reports its state and runs its `exit` handlers', async () => {
    const file = join(directory, `written by a ${isolation}`);
    const run = start(isolation, { input: { from: 41 } });
    run.unit.deliver({ type: 'count' });
    expect(run.unit.view()).toEqual({ state: 'starting', mailbox: 1, isolation, pid: run.unit.view().pid });
    expect(typeof run.unit.view().pid).toBe(isolation === 'process' ? 'number' : 'object');
    await run.up();
    run.unit.deliver({ type: 'next' });
    await until('its last state', () => run.unit.view().state === 'busy.b' || undefined);
    expect(run.states).toEqual(['idle', 'busy.a', 'busy.b']);
    run.do('writeAtExit', { file });
    await until('that all is handled', () => run.unit.view().mailbox === 0 || undefined);
    expect((await run.unit.look()).context).toMatchObject({ count: 42 });
    run.unit.stop();
    expect(await run.exited()).toEqual({ type: 'shutdown' });
    expect(existsSync(file)).toBe(true);
    expect(run.starts()).toBe(1);
    expect(run.returned).toEqual([]);
  });

  test('a finished actor exits with `normal`', async () => {
    const run = start(isolation);
    run.unit.deliver({ type: 'finish' });
    expect(await run.exited()).toEqual({ type: 'normal' });
  });

  test('a killed actor exits with `killed`, even while it is starting or stopping', async () => {
    const killed: ExitReason = { type: 'killed', signal: 'SIGKILL' };
    const early = start(isolation);
    early.unit.kill();
    expect(await early.exited()).toEqual(killed);
    const running = start(isolation);
    await running.up();
    running.unit.kill();
    running.unit.kill();
    expect(await running.exited()).toEqual(killed);
    const stopping = start(isolation, { definition: definitions.slowStop });
    stopping.do('anything');
    await until('that it is busy', () => stopping.unit.view().mailbox === 0 || undefined);
    stopping.unit.stop();
    stopping.unit.kill();
    expect(await stopping.exited()).toEqual(killed);
  });

  test('an actor that is stopped while starting exits with `shutdown`', async () => {
    const run = start(isolation);
    run.unit.stop();
    expect(await run.exited()).toEqual({ type: 'shutdown' });
    run.unit.deliver({ type: 'count' });
    expect(run.returned).toEqual([{ type: 'count', reason: 'stopped' }]);
  });

  test.each(
    ends.filter(([, , only]) => only === undefined || only === isolation).map(([deed, reason]) => ({ deed, reason })),
  )('the misbehaviour $deed has the expected exit reason', async ({ deed, reason }) => {
    // Collecting a full heap can be slow, and must not count as a hang.
    const run = start(isolation, /hang/i.test(deed) ? { heap, hungAfterMs } : { heap });
    await run.up();
    const { pid } = run.unit.view();
    run.do(deed);
    run.unit.deliver({ type: 'count' });
    expect(await run.exited()).toMatchObject(reason);
    if (pid !== null) expect(isAlive(pid)).toBe(false);
    run.unit.deliver({ type: 'next' });
    // The event being handled is reported as crashed, and no other event is lost.
    if (deed === 'throw' || deed === 'exit3')
      expect(run.returned).toEqual([
        { type: 'do', reason: 'crashed' },
        { type: 'count', reason: 'stopped' },
        { type: 'next', reason: 'stopped' },
      ]);
  });

  test.each([
    ['whose input throws', definitions.failingInput, boom],
    [
      'that its module does not export',
      { ...definitions.doerActor, name: 'nobody' } as AnyDefinition,
      { code: 'DEFINITION_INVALID', message: expect.stringMatching(/^nobody: module .* exports only .*'doer'/) },
    ],
  ])('a definition %s fails to start', async (_, definition, reason) => {
    const run = start(isolation, { definition });
    expect(await run.exited()).toMatchObject(reason);
    expect(run.starts()).toBe(0);
  });

  test('an actor that declines to start reports neither a start nor an exit', async () => {
    const run = start(isolation, { definition: definitions.declining });
    run.unit.deliver({ type: 'count' });
    expect(await run.ignored()).toBe(true);
    expect(run.starts()).toBe(0);
    expect(run.returned).toEqual([{ type: 'count', reason: 'stopped' }]);
  });

  test('a definition without `module` is rejected immediately', () => {
    const { module: _, ...homeless } = definitions.doerActor;
    expect(() => start(isolation, { definition: homeless as AnyDefinition })).toThrow(/doer: module is missing/);
  });

  test('the actor uses the log, metrics, clock, store, identity and facts of its node', async () => {
    const [asked, told, seen] = [fact<number>('test.ask'), fact<number>('test.tell'), fact<number>('test.seen')];
    const on = realWorld();
    on.facts.state(asked, 1);
    const run = start(isolation, { on });
    run.do('log');
    run.do('count');
    const askedMs = on.clock.elapsed();
    run.do('elapsed');
    expect(await run.logged('deed_done')).toMatchObject({ level: 'info', fields: { actor: 'doer', by: 'it' } });
    const ms = Number((await run.logged('elapsed')).fields.ms);
    // The clock origins of two processes can differ by a few milliseconds.
    expect(ms).toBeGreaterThan(askedMs - 100);
    expect(ms).toBeLessThan(on.clock.elapsed() + 100);
    await until('its counter', () => on.counted('deeds_total') === 2 || undefined);
    expect(on.counted('deeds')).toBe(7);
    expect(on.world.metrics.families().find(({ name }) => name === 'deed_seconds')?.series[0]).toMatchObject({
      sum: 0.25,
    });

    run.do('keep');
    run.do('sign');
    expect((await run.logged('kept')).fields).toMatchObject({ keys: 'test.a,test.kept', n: 1 });
    expect((await run.logged('refused')).fields).toMatchObject({ name: 'StoreError', code: 'STORE_INVALID' });
    expect((await run.logged('signed')).fields).toMatchObject({ length: 64, agreed: 9 });
    expect(on.world.store.get('test.kept')).toEqual({ n: 1, bytes: new Uint8Array([7]) });

    on.facts.state(asked, 2);
    await until('that it heard both', () => on.facts.get(seen) === 2 || undefined);
    run.do('fact');
    expect((await run.logged('fact')).fields.value).toBe(2);
    run.unit.deliver({ type: 'state', value: 5 });
    await until('what it states', () => on.facts.get(told) === 5 || undefined);
    run.unit.kill();
    await run.exited();
    // This is the fact's `orphaned` value.
    expect(on.facts.get(told)).toBe(-1);
    on.facts.state(asked, 3);
  });

  test('the actor can publish, subscribe, send requests and reply on the bus of its node', async () => {
    const on = realWorld();
    const { operator } = on;
    const heard: unknown[] = [];
    operator.hear('beacon.beacon', ({ from, payload }) => void heard.push([from, payload]));
    operator.receive('election.election', ({ from, payload }) => void heard.push([from, payload]));
    operator.answer('epoch.get', () => ({ epoch: 3 }));
    const run = start(isolation, { on });
    await run.up();
    run.do('say');
    run.do('tell');
    run.do('ask', { verb: 'epoch.get' });
    expect((await run.logged('answered')).fields.reply).toBe('{"epoch":3}');
    expect(heard).toEqual([
      ['node-1', new Uint8Array([1, 2, 3])],
      ['node-1', { by: 'it' }],
    ]);
    operator.say('election.heartbeat', {});
    await until('that it answers with what it heard', async () => {
      const reply = (await operator.ask('node-1', 'election.get')) as { readonly count: number };
      return reply.count === 1 || undefined;
    });
    await expect(operator.ask('node-1', 'membership.get')).rejects.toMatchObject({ code: 'INTERNAL' });
    run.unit.stop();
    await run.exited();
    await expect(operator.ask('node-1', 'election.get')).rejects.toMatchObject({ code: /NO_RESPONDERS|UNKNOWN_VERB/ });
  });

  test('when the actor is killed, its callers get an error and late replies to it are counted', async () => {
    const on = realWorld();
    let answer = (_: unknown): void => {};
    on.operator.answer('epoch.get', () => new Promise((resolve) => (answer = resolve)));
    const run = start(isolation, { on });
    await run.up();
    run.do('ask', { verb: 'epoch.get' });
    const reply = on.operator.ask('node-1', 'epoch.get').catch(({ code }: { readonly code: string }) => code);
    await until('that it waits', () => run.unit.view().mailbox === 0 || undefined);
    run.unit.kill();
    answer({ epoch: 1 });
    expect(await run.exited()).toMatchObject({ type: 'killed' });
    expect(await reply).toBe('UNIT_STATE');
    await until('the late one', () => on.counted('late_messages_total') > 0 || undefined);
    expect(on.logged('answered')).toEqual([]);
  });

  test('a definition that has only a machine runs', async () => {
    const run = start(isolation, { definition: definitions.bare });
    run.unit.deliver({ type: 'press' });
    await until('that it is on', () => run.unit.view().state === 'on' || undefined);
    run.unit.kill();
    await run.exited();
  });

  test('the actor exits if its verb already has a handler, as it does inline', async () => {
    const on = realWorld();
    on.world.bus.answer('config.get', () => ({}));
    const run = start(isolation, { on, definition: definitions.takenVerb });
    expect(await run.exited()).toMatchObject({ type: 'error', code: 'VERB_TAKEN' });
  });

  test('an observer sees the dispatches, and a failing observer does not affect the actor', async () => {
    const on = realWorld();
    const seen: string[] = [];
    const run = start(isolation, { on, observer: ({ type }) => void seen.push(type) });
    run.unit.deliver({ type: 'count' });
    await until('what was watched', () => seen.includes('count') || undefined);
    run.unit.watch(() => {
      throw new Error('boom');
    });
    run.unit.deliver({ type: 'count' });
    await run.logged('observer_failed');
    expect(await run.unit.preview({ type: 'next' })).toMatchObject({ value: { busy: 'a' }, changed: true });
    expect(run.unit.view().state).toBe('idle');
    run.unit.deliver({ type: 'next' });
    await until('that it goes on', () => run.unit.view().state === 'busy.b' || undefined);
    expect(run.unit.watched).toBe(false);
    run.unit.kill();
    await run.exited();
  });

  test('an observer that is added during the start sees the dispatches', async () => {
    const run = start(isolation);
    const seen: string[] = [];
    run.unit.watch(({ type }) => void seen.push(type));
    // Newer Node versions deliver the query only after the actor has started.
    expect(['UNIT_STATE', 'active']).toContain(
      await run.unit.look().then(
        ({ status }) => status,
        ({ code }) => code,
      ),
    );
    run.unit.deliver({ type: 'count' });
    await until('what was watched', () => seen.includes('count') || undefined);
    run.unit.kill();
    await run.exited();
  });

  test('the saved state reaches the host, and the next incarnation resumes from it', async () => {
    const first = start(isolation, { keep: true });
    first.unit.deliver({ type: 'count' });
    first.unit.deliver({ type: 'next' });
    await until('its last state', () => first.unit.view().state === 'busy.b' || undefined);
    first.unit.kill();
    await first.exited();
    const second = start(isolation, { restore: first.kept.at(-1) as PersistedState, incarnation: 2 });
    await until('where it was', () => second.unit.view().state === 'busy.b' || undefined);
    expect((await second.unit.look()).context).toMatchObject({ count: 1 });
    second.unit.kill();
    await second.exited();
  });

  test('an actor is not killed as hung while it works through a backlog that outlasts the timeout', async () => {
    const run = start(isolation, { hungAfterMs });
    // Each event blocks for 600 ms, and events that arrive before the start are handled without a pause.
    for (let count = 0; count < 7; count++) run.do('busy');
    run.do('log');
    await until('an empty mailbox', () => run.unit.inFlight === 0 || undefined);
    run.unit.stop();
    expect(await run.exited()).toEqual({ type: 'shutdown' });
    expect(run.lines('deed_done')).toHaveLength(1);
  });

  test('a busy actor is logged and a hung actor is killed, and both log lines name the cause', async () => {
    const run = start(isolation, { hungAfterMs });
    await run.up();
    const { pid } = run.unit.view();
    expect(await run.busy()).toMatchObject({ fields: { actor: 'node-1/doer', state: 'idle', event: 'do' } });
    run.do('hang');
    const { fields } = await run.logged('unit_hung');
    expect(fields).toMatchObject({ unit: 'node-1/doer', ...at });
    expect(Number(fields.heldMs)).toBeGreaterThanOrEqual(hungAfterMs);
    expect(await run.exited()).toMatchObject({ type: 'hung', at: { actor: 'node-1/doer', ...at } });
    if (pid !== null) expect(isAlive(pid)).toBe(false);
  });

  test('an actor that reports its exit but does not terminate is killed', async () => {
    const run = start(isolation);
    await run.up();
    run.do('linger');
    run.unit.stop();
    expect(await run.exited()).toEqual({ type: 'shutdown' });
  });

  test.each(['stop', 'kill'] as const)('the subprocesses of an actor are terminated on %s', async (end) => {
    const run = start(isolation);
    await run.up();
    run.do('spawn');
    // This subprocess leads its own process group.
    run.do('spawn', { detached: true });
    const pids = await until('both', () => {
      const spawned = run.lines('spawned').map(({ fields }) => Number(fields.pid));
      return spawned.length === 2 ? spawned : undefined;
    });
    expect(pids.filter(isAlive)).toEqual(pids);
    run.unit[end]();
    if (end === 'kill') run.unit.kill();
    await run.exited();
    await until('the end of its processes', () => !pids.some(isAlive) || undefined);
    // A thread reaps its subprocesses, so no zombie is left.
    if (isolation === 'thread') expect(pids.filter((pid) => existsSync(`/proc/${pid}`))).toEqual([]);
  });
});

test('an event that a thread has handled is not redelivered if the thread is killed before the host reads the acknowledgement', async () => {
  const run = start('thread');
  await run.up();
  const file = join(temporaryDirectory(), 'done');
  run.unit.deliver({ type: 'count' });
  run.do('write', { file });
  while (!existsSync(file));
  run.unit.kill();
  await run.exited();
  expect(run.returned.filter(({ reason }) => reason === 'stopped')).toEqual([]);
  expect(run.returned).not.toContainEqual({ type: 'count', reason: 'crashed' });
});

test('an event sent to a process that has just been killed is returned, not lost', async () => {
  const run = start('process');
  await run.up();
  const { pid } = run.unit.view();
  process.kill(Number(pid), 'SIGKILL');
  // Wait until the process is a zombie whose pipe is closed, without letting this event loop notice.
  while (!/^Z[^l]*$/.test(execFileSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).trim()));
  run.unit.deliver({ type: 'count' });
  expect(await run.exited()).toEqual({ type: 'killed', signal: 'SIGKILL' });
  expect(run.returned).toEqual([{ type: 'count', reason: 'stopped' }]);
});

test('the exit of a radio thread does not close files that reuse its former descriptors', async () => {
  const dir = temporaryDirectory();
  const pipe = join(dir, 'radio');
  execFileSync('mkfifo', [pipe]);
  const run = start('thread');
  run.do('radio', { pipe });
  await run.logged('radio_closed');
  const files = Array.from({ length: 20 }, (_, i) => openSync(join(dir, String(i)), 'w'));
  run.unit.kill();
  await run.exited();
  for (const file of files) {
    writeSync(file, 'still open');
    closeSync(file);
  }
});

describe('several isolated actors', () => {
  test.each([
    ['thread', 4],
    ['process', 3],
  ] as const)('start and stop concurrently (%s, %i actors)', async (isolation, count) => {
    const runs = Array.from({ length: count }, () => start(isolation));
    await Promise.all(runs.map((run) => run.up()));
    const pids = runs.flatMap((run) => run.unit.view().pid ?? []);
    for (const run of runs) run.unit.stop();
    expect(await Promise.all(runs.map((run) => run.exited()))).toEqual(runs.map(() => ({ type: 'shutdown' })));
    expect(pids.filter(isAlive)).toEqual([]);
  });
});
