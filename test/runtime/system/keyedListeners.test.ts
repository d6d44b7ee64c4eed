/** The listeners of a keyed actor outlive the restarts of the child that hosts it. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { createMachine, emit } from 'xstate';
import { defineActor, keyed } from '../../../index.ts';
import { StoredActorReader } from '../../../runtime/durable/keyed/queries/storedActorReader.ts';
import { delay } from '../../../timing/waiting.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';

const door = defineActor({
  name: 'door',
  durable: { version: 1 },
  machine: createMachine({
    initial: 'closed',
    states: {
      closed: { on: { open: 'open' } },
      open: { after: { 20000: { target: 'closed', actions: emit({ type: 'shut' }) } } },
    },
  }),
});

describe.each(storageKinds)('on %s', (kind) => {
  const open = async () => {
    const { start, settle, clock, server } = createDeployment(kind);
    server.shardCount = 1;
    const { system } = await start([keyed(door)]);
    const restart = async (downtimeMs: number): Promise<void> => {
      await settle(system.terminateChild('door'));
      await clock.advance(downtimeMs);
      await settle(system.restartChild('door'));
    };
    return { ref: system.actor(door, 'a'), settle, clock, restart };
  };

  test('subscribers receive the states and emitted events after each restart', async () => {
    const { ref, settle, clock, restart } = await open();
    const seen: unknown[] = [];
    ref.subscribe(({ value }) => seen.at(-1) !== value && seen.push(value));
    const versions: unknown[] = [];
    ref.subscribe(({ version }) => versions.push(version));
    ref.on('shut', ({ type }) => seen.push(type));
    for (let round = 0; round < 2; round++) {
      await settle(ref.send({ type: 'open' }));
      await restart(0);
      await clock.advance(21_000);
    }
    expect(seen).toEqual(['open', 'closed', 'shut', 'open', 'closed', 'shut']);
    expect(versions).toEqual([...new Set(versions)]);
  });

  test('a slow read after a restart does not show an older state after a newer one', async () => {
    const { ref, settle, clock, restart } = await open();
    await settle(ref.send({ type: 'open' }));
    const seen: unknown[] = [];
    ref.subscribe(({ value }) => seen.at(-1) !== value && seen.push(value));
    await clock.advance(19_000);
    const { peek } = StoredActorReader.prototype;
    const slowPeek = vi.spyOn(StoredActorReader.prototype, 'peek');
    onTestFinished(() => slowPeek.mockRestore());
    slowPeek.mockImplementationOnce(function (this: StoredActorReader, token) {
      return peek.call(this, token).finally(() => delay(clock, 5_000));
    });
    await restart(0);
    await clock.advance(10_000);
    expect(await slowPeek.mock.results[0]?.value).toMatchObject({ value: 'open' });
    expect(seen.slice(seen.indexOf('closed'))).toEqual(['closed']);
  });

  test.each([0, 30_000])('a wait continues after a downtime of %i ms', async (downtimeMs) => {
    const { ref, settle, clock, restart } = await open();
    for (let round = 0; round < 2; round++) {
      await settle(ref.send({ type: 'open' }));
      const waiting = ref.waitFor(({ value }) => value === 'closed', { withinMs: 60_000 });
      await clock.advance(100);
      await restart(downtimeMs);
      expect((await settle(waiting)).value).toBe('closed');
    }
  });
});
