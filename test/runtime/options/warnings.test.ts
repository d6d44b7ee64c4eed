/** A released default that can surprise causes a warning when it takes effect, unless the application has chosen. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import { createInspect } from '../../../client/inspect.ts';
import { actor, defineActor, keyed } from '../../../index.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { captureWarnings } from '../../support/runtime/warnings.ts';

const endlessTask = fromPromise(() => new Promise(() => {}));
let definitionCount = 0;

/** Each definition has a new name, because a warning is emitted only once for each name. */
const defineDurable = (state: object, options: object = {}) =>
  defineActor({
    name: `warned-${++definitionCount}`,
    machine: createMachine({ initial: 'first', states: { first: state, second: {} } }),
    durable: { version: 1 },
    ...options,
  });

const containing = (texts: readonly string[]) => texts.map((text) => expect.stringContaining(text));

test.each([
  ['a failing guard', { guard: () => false }, {}, ['`errors`']],
  ['a failing guard and an error', { guard: () => false }, { errors: { go: () => ({ code: 'NO' }) } }, []],
  ['a passing guard', { guard: () => true }, {}, []],
  ['a guard that passes only once', { guard: vi.fn(() => false).mockReturnValueOnce(true) }, {}, []],
  ['an empty transition', {}, {}, []],
])('a request with %s', async (_, go, options, expected) => {
  const warnings = captureWarnings();
  const { start, settle } = createDeployment('a local store');
  const definition = defineDurable({ on: { go } }, options);
  const { system } = await start([keyed(definition)]);
  await settle(system.actor(definition, 'a').request({ type: 'go' }));
  expect(warnings).toEqual(containing(expected));
});

test('a snapshot warns only if it starts the task of an unknown key', async () => {
  const warnings = captureWarnings();
  const { start, settle } = createDeployment('a local store');
  const passive = defineDurable({});
  const working = defineDurable({ invoke: { src: endlessTask }, on: { go: {} } }, { restore: { idempotent: [] } });
  const { system } = await start([keyed(passive), keyed(working)]);
  await settle(system.actor(passive, 'unknown').snapshot());
  await settle(system.actor(working, 'known').send({ type: 'go' }));
  await settle(system.actor(working, 'known').snapshot());
  expect(warnings).toEqual([]);
  await settle(system.actor(working, 'unknown').snapshot());
  expect(warnings).toEqual(containing(['system.peek']));
});

test('the inspector warns if it is enabled in production', () => {
  const warnings = captureWarnings();
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('NODE_ENV', 'production');
  vi.stubEnv('ISOCHRON_VIZ', 'off');
  createInspect();
  expect(warnings).toEqual([]);
  vi.stubEnv('ISOCHRON_VIZ', '');
  createInspect();
  expect(warnings).toEqual(containing(['ISOCHRON_VIZ=off']));
});

test.each(['fixed', 'computed'])('a misspelt field of a %s schedule is refused', async (kind) => {
  const time = { at: '0 7 * * *', timezone: 'UTC' };
  const start = async () => {
    const definition = defineDurable({ on: { tick: {} } }, { every: { tick: kind === 'fixed' ? time : () => time } });
    await createDeployment('a local store').start([actor(definition)]);
  };
  await expect(start()).rejects.toThrow('the nearest option is every.tick.timeZone');
});

test('an event for a missing definition, or for a key of a plain actor, causes a warning', async () => {
  const warnings = captureWarnings();
  const plain = defineDurable({});
  const { system } = await createDeployment('a local store').start([actor(plain)]);
  for (const ref of [system.actor(plain), system.actor(defineDurable({})), system.actor(plain, 'A-1')])
    expect(ref.send({ type: 'unhandled' })).toBe(false);
  expect(warnings).toEqual(containing(['missing from `children`', 'wrap it in keyed()']));
});

test('a bare machine and a misplaced option are explained', () => {
  const { machine } = defineDurable({});
  expect(() => defineDurable({}, { historyMs: 1_000 })).toThrow('it belongs in keyed(');
  expect(() => keyed(machine as never)).toThrow('wrap it in defineActor');
});
