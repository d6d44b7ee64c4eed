/** How many validators must have a change, and how many must answer before a takeover. */
import { expect, test } from 'vitest';
import { Replicas } from '../../../../actors/delivery/storage/replicas.ts';
import type { NodeActorWorld } from '../../../../actors/world.ts';
import { verbs } from '../../../../protocol/verbs.ts';
import { parsePosition } from '../../../../storage/replicatedTables/logPosition.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';

const current = '5 a:1';
const position = parsePosition(current)!;
const down = undefined;

/** Starts the primary and its peers, each of which reports the given log position. */
const startPrimary = (peers: readonly (string | undefined)[]) => {
  const { world, clock, hub, logged } = testWorld('primary');
  const validators = [{ name: 'primary' }];
  for (const [index, reported] of peers.entries()) {
    const node = `peer-${index}`;
    validators.push({ name: node });
    if (reported === down) continue;
    const bus = hub.connect({ cluster: 'test', node, role: 'validator', clock, random: world.random, verbs });
    bus.answer('delivery.follow', () => ({ position: reported, commands: true }));
  }
  const replicas = new Replicas({ ...world, facts: { get: () => ({ validators }) } } as unknown as NodeActorWorld);
  const settle = async <T>(work: Promise<T>): Promise<T> => (await Promise.all([work, clock.advance(15_000)]))[0];
  return { clock, replicas, settle, logged };
};

test.each([
  [1, 1, true],
  [1, 2, false],
  [2, 2, true],
  [1, 3, false],
  [2, 3, true],
  [2, 4, false],
  [3, 4, true],
  [2, 5, false],
  [3, 5, true],
])('%i of %i validators are a majority: %s', async (live, total, isMajority) => {
  const { replicas, settle, logged } = startPrimary([
    ...Array(live - 1).fill(current),
    ...Array(total - live).fill(down),
  ]);
  await settle(Promise.all([replicas.waitForMajority(position), replicas.findFurthestAhead(position)]));
  expect(logged('delivery_stored_once')).toHaveLength(isMajority ? 0 : 1);
  expect(logged('delivery_majority_missing')).toHaveLength(isMajority ? 0 : 1);
});

test.each([
  ['lacks the last entry', '4 a:1'],
  ['has that entry from another term', '5 a:1 b:5'],
])('a validator that %s does not count as a copy', async (_, reported) => {
  const { replicas, settle, logged } = startPrimary([reported, current, down]);
  await settle(replicas.waitForMajority(position));
  expect(logged('delivery_stored_once')).toHaveLength(1);
  expect(await settle(replicas.findLagging(position))).toEqual(['peer-0', 'peer-2']);
});

test.each([
  ['4 a:1', undefined],
  ['4 a:1 b:4', undefined],
  [current, undefined],
  ['5 a:1 b:5', 'peer-0'],
  ['6 a:1', 'peer-0'],
])("if a peer is at '%s', a new primary copies the tables from %s", async (reported, source) => {
  const { replicas, settle } = startPrimary([reported]);
  expect(await settle(replicas.findFurthestAhead(position))).toBe(source);
});

test.each([
  [current, 0],
  [down, 10_000],
])('if the only peer reports %s, a takeover waits for %i ms', async (reported, waitMs) => {
  const { clock, replicas, settle } = startPrimary([reported]);
  expect(await settle(replicas.findFurthestAhead(position).then(() => clock.elapsed()))).toBe(waitMs);
});
