/**
 * Tests error attribution in a separate process with real sockets and timers, which the test runner would otherwise
 * intercept.
 */
// @module-tag slow
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const library = new URL('../../../../dist/index.js', import.meta.url).href;
/** A directory from which `xstate` can be resolved. */
const cwd = fileURLToPath(new URL('../../../..', import.meta.url));
const script = fileURLToPath(new URL('../../../support/runtime/crashPlaces.mjs', import.meta.url));

interface Outcome {
  readonly units: readonly { name: string; restarts: number; status: string; why?: string }[];
  readonly unattributed: readonly string[];
  /** The process's active resources before the start, after the restarts and after the stop. */
  readonly before: readonly string[];
  readonly after: readonly string[];
  readonly stopped: readonly string[];
}

const counted = (resources: readonly string[]): Record<string, number> =>
  Object.fromEntries([...new Set(resources)].map((kind) => [kind, resources.filter((one) => one === kind).length]));

test('errors thrown by an actor during the final shutdown do not crash the process', async () => {
  const program = `
    import { activity, actor, createSystem, defineActor, defineSupervisor } from ${JSON.stringify(library)};
    import { setup } from 'xstate';
    const machine = setup({ actors: { hold: activity() } }).createMachine({ invoke: { src: 'hold' } });
    const hold = (_input, signal) => signal.addEventListener('abort', () => {
      void Promise.reject(new Error('rejected'));
      throw new Error('thrown');
    });
    const child = actor(defineActor({ name: 'holder', machine, effects: () => ({ hold }) }));
    const system = await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] }) });
    await system.stop();
    process.on('exit', (code) => console.log('ended with', code));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { cwd });
  expect(stdout).toBe('ended with 0\n');
});

test('an exception anywhere restarts only the responsible actor and releases its sockets and timers', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [script]);
  const { units, unattributed, before, after, stopped } = JSON.parse(stdout) as Outcome;
  expect(units).toHaveLength(24);
  for (const { name, why, ...unit } of units) {
    expect([name, unit]).toEqual([name, { restarts: name === 'bystander' ? 0 : 1, status: 'running' }]);
    // Each error message contains its actor's name, which proves that it was attributed correctly.
    if (name !== 'bystander') expect(why).toContain(name === 'circle' ? 'Infinite loop' : name);
  }
  expect(unattributed).toEqual(['nobody']);
  const own = { TCPServerWrap: 24, TCPSocketWrap: 48, Timeout: 24 };
  expect(counted(after)).toEqual({ ...counted(before), ...own });
  expect(stopped).toEqual(before);
});

test('an unhandled rejection restarts the actor that ignored the promise, wherever it is rejected', async () => {
  const program = `
    import { action, actor, createSystem, defineActor, defineJob, defineSupervisor, delay, jobs } from ${JSON.stringify(library)};
    import { setup } from 'xstate';
    const machine = setup({ actions: { go: action() } }).createMachine({ on: { go: { actions: 'go' } } });
    // A client that answers everybody from one loop, which belongs to no actor.
    const asked = [];
    const client = () => new Promise((_, reject) => asked.push(reject));
    const over = new AbortController();
    const within = { withinMs: 50 };
    const ways = {
      ask: ({ bus }) => bus.ask('', 'shop.price', {}, { subject: 'nobody', timeoutMs: 50 }),
      delay: ({ clock }) => delay(clock, 60_000, over.signal),
      waitFor: () => system.actor('ask').waitFor(() => false, within),
      run: () => system.pool(never).run(undefined, within),
      client: async () => await client(),
    };
    const never = defineJob({ name: 'never', run: () => new Promise(() => {}) });
    const careless = Object.entries(ways).map(([name, way]) =>
      actor(defineActor({ name, machine, effects: (world) => ({ go: () => void way(world) }) })));
    const careful = actor(defineActor({ name: 'careful', machine, effects: (world) => ({
      go: () => { for (const way of Object.values(ways)) way(world).catch(() => {}); } }) }));
    const children = [careful, ...careless, jobs(never, { isolation: 'inline' })];
    const system = await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', intensity: 9, children }) });
    const names = ['careful', ...Object.keys(ways)];
    for (const name of names) system.actor(name).send({ type: 'go' });
    setTimeout(() => { over.abort(new Error('over')); for (const reject of asked) reject(new Error('lost')); }, 50);
    const lives = () => names.map((name) => system.whichChildren().find(({ id }) => id === 'local/' + name).incarnation);
    while (lives().filter((life) => life > 1).length < names.length - 1) await new Promise((resolve) => setTimeout(resolve, 5));
    console.log(...lives());
    process.exit(0);`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { cwd });
  expect(stdout).toBe('1 2 2 2 2 2\n');
});

/** Runs a script with or without an empty system, and returns its exit code and output. */
const outcomeOf = async (program: string, withSystem: boolean) => {
  const all = `
    const { createSystem, defineSupervisor } = await import(${JSON.stringify(library)});
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [] });
    const system = ${withSystem} ? await createSystem({ tree }) : undefined;
    setTimeout(() => { console.log('lived'); void system?.stop(); }, 50);
    ${program}`;
  const run = promisify(execFile)(process.execPath, ['--input-type=module', '-e', all], { cwd });
  const ended: Ending = await run.catch((error: Ending) => error);
  const { code = 0, stdout, stderr } = ended;
  // Remove Node's internal stack frames, which show its async hooks, and the hint printed on Node 24 and later.
  return { code, stdout, stderr: stderr.replace(/\n +at .*node:internal.*|^isochron: .*\n/g, '') };
};

interface Ending {
  readonly code?: number;
  readonly stdout: string;
  readonly stderr: string;
}

const throws = "setImmediate(() => { throw new Error('nobody'); });";
const rejects = "setImmediate(() => void Promise.reject(new Error('nobody')));";
/** Prints the listener count, because test runners and error reporters depend on it. */
const listens = (event: string) =>
  `process.on('${event}', ({ message }) => console.log(message, process.listenerCount('${event}')));`;

test.each([
  ['an uncaught exception', throws, { code: 1, stdout: '' }],
  ['an unhandled rejection', rejects, { code: 1, stdout: '' }],
  ['an exception with a listener', listens('uncaughtException') + throws, { code: 0, stdout: 'nobody 1\nlived\n' }],
  ['a rejection with a listener', listens('unhandledRejection') + rejects, { code: 0, stdout: 'nobody 1\nlived\n' }],
])('outside any actor, %s has the same effect as without a system', async (_, program, expected) => {
  const [without, beside] = await Promise.all([outcomeOf(program, false), outcomeOf(program, true)]);
  expect(without).toMatchObject(expected);
  expect(beside).toEqual(without);
});

test.each(['', 'unhandledRejection'])(
  'an actor restarts after a rejection even if the application listens for "%s"',
  async (event) => {
    const program = `
      import { action, actor, createSystem, defineActor, defineSupervisor } from ${JSON.stringify(library)};
      import { setup } from 'xstate';
      if ('${event}') process.on('${event}', () => {});
      const machine = setup({ actions: { forget: action() } }).createMachine({ on: { forget: { actions: 'forget' } } });
      const forget = () => void Promise.reject('no error');
      const child = defineActor({ name: 'forgetful', machine, effects: () => ({ forget }) });
      const system = await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(child)] }) });
      // Of nobody, in the same turn.
      if ('${event}' === 'unhandledRejection') void Promise.reject(new Error('nobody'));
      system.actor(child).send({ type: 'forget' });
      while (system.whichChildren()[0].incarnation < 2) await new Promise((resolve) => setImmediate(resolve));
      console.log(system.tree().children[0].lastExit.detail);
      await system.stop();`;
    const options = { cwd, timeout: 40_000 };
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], options);
    expect(stdout).toBe('error(CRASH): no error\n');
  },
);
