/** An unsupported version of XState is reported before anything runs. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { Actor, createMachine } from 'xstate';
import { createSystem, defineActor, defineSupervisor } from '../../../../index.ts';
import { supportedXState } from '../../../../runtime/core/machine/xstate.ts';

test('createSystem names a missing internal and the supported versions', async () => {
  const original = Object.getOwnPropertyDescriptor(Actor.prototype, '_stop')!;
  Reflect.deleteProperty(Actor.prototype, '_stop');
  const starting = createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one' }) });
  Object.defineProperty(Actor.prototype, '_stop', original);
  await expect(starting).rejects.toMatchObject({
    code: 'XSTATE_UNSUPPORTED',
    message: expect.stringContaining(`lacks _stop. Isochron needs ${supportedXState}`),
  });
});

test('a machine from an older XState 5 is refused with the version that the package requires', () => {
  const { peerDependencies } = JSON.parse(readFileSync(new URL('../../../../package.json', import.meta.url), 'utf8'));
  const machine = createMachine({});
  Reflect.deleteProperty(machine, 'options');
  expect(() => defineActor({ name: 'old', machine })).toThrow(peerDependencies.xstate.replace('^', 'XState '));
});
