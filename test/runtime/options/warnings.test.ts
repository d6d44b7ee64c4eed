/** A released default that can surprise causes a warning when it takes effect, unless the application has chosen. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { createMachine } from 'xstate';
import { createInspect } from '../../../client/inspect.ts';
import { actor, defineActor, keyed } from '../../../index.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { captureWarnings } from '../../support/runtime/warnings.ts';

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

test('a bare machine and a misplaced option are explained', () => {
  const { machine } = defineDurable({});
  expect(() => defineDurable({}, { historyMs: 1_000 })).toThrow('it belongs in keyed(');
  expect(() => keyed(machine as never)).toThrow('wrap it in defineActor');
});
