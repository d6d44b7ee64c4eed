/** After the loss of every disk, actors wait for a restore or for the operator's consent. */

import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { expectsActors, recordTotalLoss } from '../../cluster/totalLoss.ts';
import { defineActor, keyed, singleton } from '../../index.ts';
import { restoreItems } from '../../runtime/durable/admin/restoreRecords.ts';
import { readServerItems } from '../../runtime/durable/admin/stores.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import type { StoredItem } from '../../storage/actorStorage.ts';
import { findDataLosses } from '../../storage/distributed/losses.ts';
import { memberOf } from '../support/cluster/membership.ts';
import { createDeployment, takeoverMs } from '../support/durable/deployment.ts';
import { wasHandled } from '../support/durable/sends.ts';

const defineCounter = (onAdded: (sum: number) => void) => {
  const machine = createMachine({
    context: { sum: 0 },
    on: {
      add: { actions: [assign({ sum: ({ context }) => context.sum + 1 }), ({ context }) => onAdded(context.sum)] },
    },
  });
  return defineActor({ name: 'counter', durable: { version: 1 }, machine });
};

const variants = [
  { kind: 'keyed', fencesSubjects: true },
  { kind: 'singleton', fencesSubjects: true },
  { kind: 'singleton', fencesSubjects: false },
] as const;

const createCluster = ({ fencesSubjects, kind }: (typeof variants)[number]) => {
  const { clock, connect, server, settle, start } = createDeployment();
  server.shardCount = 1;
  Object.assign(server.faults, { overwriteRaceMs: fencesSubjects ? 0 : 1 });
  const storage = { broker: connect(), clock, cluster: 'local' };
  const prepare = (name: string, isDataExpected: boolean) =>
    settle(recordTotalLoss({ ...storage, address: { cluster: 'local', name } }, { kind }, () => isDataExpected));
  /** Runs a validator's application for one event, and returns the sum if the event was handled. */
  const addOnce = async (isDataExpected: boolean) => {
    await prepare('counter', isDataExpected);
    let sum: number | undefined;
    const counter = defineCounter((value) => {
      sum = value;
    });
    const { stop, system } = await start([kind === 'keyed' ? keyed(counter) : singleton(counter)]);
    const actor = kind === 'keyed' ? system.actor(counter, 'a') : system.actor(counter);
    await settle(wasHandled(actor.send({ type: 'add' })));
    await clock.advance(takeoverMs);
    await stop();
    return sum;
  };
  const backUp = async () => {
    const items: StoredItem[] = [];
    for await (const item of readServerItems(storage.broker, 'local', clock)) items.push(item);
    return async function* () {
      yield* items;
    };
  };
  const settings = { ...storage, location: 'nats://memory', replaces: false, random: createSeededRandom(1) };
  const restore = (items: () => AsyncIterable<StoredItem>) => settle(restoreItems(items, settings));
  return {
    addOnce,
    restore,
    backUp: () => settle(backUp()),
    prepare,
    settle,
    storage,
    wipe: () => server.streams.clear(),
  };
};

test.for(variants)('an actor (%j) refuses events until its backup is restored', { tags: 'slow' }, async (variant) => {
  const { addOnce, backUp, restore, wipe } = createCluster(variant);
  expect([await addOnce(false), await addOnce(true)]).toEqual([1, 2]);
  const backup = await backUp();
  wipe();
  expect(await addOnce(true)).toBeUndefined();
  await expect(backUp()).rejects.toMatchObject({ code: 'STORAGE_LOST' });
  await restore(backup);
  expect(await addOnce(true)).toBe(3);
});

test.for(variants)('an actor (%j) on any validator waits until the loss is accepted', async (variant) => {
  const { addOnce, prepare, settle, storage } = createCluster(variant);
  await prepare('other', true);
  expect(await addOnce(false)).toBeUndefined();
  await settle(findDataLosses({ ...storage, accepts: true }));
  await prepare('later', true);
  expect(await settle(findDataLosses(storage))).toEqual([]);
  expect(await addOnce(true)).toBe(1);
});

test.for(variants)(
  'a restore includes an actor (%j) that no validator has opened',
  { tags: 'slow' },
  async (variant) => {
    const { addOnce, backUp, prepare, restore, wipe } = createCluster(variant);
    await addOnce(false);
    const backup = await backUp();
    wipe();
    await prepare('other', true);
    await restore(backup);
    expect(await addOnce(true)).toBe(2);
  },
);

test.each([
  ['every validator was replaced', true, [3, 4], true],
  ['the new rank of an added validator matches its name', true, [4, 5, 3], true],
  ['the original directories were restored', true, [1, 2], true],
  ['another validator has its original disk', false, [3, 2], true],
  ['the cluster ran no application', false, [3, 4], false],
])('if %s, empty storage means a loss: %s', (_, expected, ranks, isMarked) => {
  const members = ranks.map((rank, index) => memberOf(`validator-${index + 1}`, 'validator', index, rank));
  const files = { installation: { expectsActors: isMarked }, member: members[0]! };
  expect(expectsActors(files, { members }, ['validator-1', 'validator-2'])).toBe(expected);
});
