/** Properties of clocks and versions. `npm test` checks a few hundred histories, and `npm run test:long` thousands. */
import fc from 'fast-check';
import { expect } from 'vitest';
import { type ChangeEvent, changeIdOf } from '../../../replication/messages/change.ts';
import {
  compareClocks,
  compareTimes,
  dominatesOrEquals,
  type HybridTime,
  incrementClock,
  laterTime,
  mergeClocks,
  nextTime,
  type VectorClock,
} from '../../../replication/messages/clocks.ts';
import { hashOf } from '../../../replication/messages/content.ts';
import {
  addVersion,
  createForkChanges,
  losingVersions,
  type Versions,
} from '../../../replication/messages/versions.ts';

// ── Random histories of one file

const regions = ['asia', 'eu', 'us', 'west'] as const;

/** One step in a history: a replica writes, deletes, sends, or receives the server's changes up to some point. */
type Choice =
  | { readonly does: 'write'; readonly region: number; readonly text: number }
  | { readonly does: 'delete'; readonly region: number }
  | { readonly does: 'receive'; readonly region: number; readonly upTo: number }
  | { readonly does: 'send'; readonly region: number };

const region = fc.nat(regions.length - 1);
const choices: fc.Arbitrary<readonly Choice[]> = fc.array(
  fc.oneof(
    fc.record({ does: fc.constant('write' as const), region, text: fc.nat(5) }),
    fc.record({ does: fc.constant('delete' as const), region }),
    fc.record({ does: fc.constant('receive' as const), region, upTo: fc.nat(20) }),
    fc.record({ does: fc.constant('send' as const), region }),
  ),
  { maxLength: 24 },
);

/** The clock skew of each replica, up to ten minutes. */
const clocks = fc.array(fc.integer({ min: -600_000, max: 600_000 }), { minLength: 4, maxLength: 4 });

interface Region {
  versions: Versions | undefined;
  time: HybridTime | undefined;
  count: number;
  receivedCount: number;
  readonly unsent: ChangeEvent[];
}

interface History {
  /** All changes in the order in which the server stored them. */
  readonly sent: readonly ChangeEvent[];
  /** The final versions on each replica, after it has received everything. */
  readonly ends: readonly (Versions | undefined)[];
}

const receive = (region: Region, change: ChangeEvent): void => {
  region.versions = addVersion(region.versions, change);
  region.time = laterTime(region.time, change.updatedAt);
};

const write = (region: Region, name: string, nowMs: number, text: string | undefined): void => {
  const base: VectorClock = region.versions?.[0].clock ?? {};
  const clock = incrementClock(base, name, ++region.count);
  const updatedAt = nextTime(region.time, name, nowMs);
  const spares =
    region.versions === undefined
      ? []
      : losingVersions(region.versions).filter((version) => dominatesOrEquals(clock, version.clock));
  const change: ChangeEvent = {
    type: text === undefined ? 'DELETE' : 'UPDATE',
    region: name,
    clock,
    updatedAt,
    file: {
      path: 'file',
      kind: text === undefined ? 'deleted' : 'file',
      size: text?.length ?? 0,
      hash: text === undefined ? '' : hashOf(new TextEncoder().encode(text)),
      modifiedMs: 0,
      isExecutable: false,
    },
    ...(spares.length === 0 ? {} : { spares: spares.map(changeIdOf) }),
  };
  receive(region, change);
  region.unsent.push(change);
};

/** Plays a history, then lets every replica send and receive everything. */
const play = (steps: readonly Choice[], skews: readonly number[]): History => {
  const replicas = regions.map(
    (): Region => ({ versions: undefined, time: undefined, count: 0, receivedCount: 0, unsent: [] }),
  );
  const sent: ChangeEvent[] = [];
  const receiveUpTo = (replica: Region, end: number): void => {
    for (; replica.receivedCount < Math.min(end, sent.length); replica.receivedCount++)
      receive(replica, sent[replica.receivedCount] as ChangeEvent);
  };
  for (const [index, choice] of steps.entries()) {
    const replica = replicas[choice.region] as Region;
    const name = regions[choice.region] as string;
    const nowMs = 1_000_000 + index * 1_000 + (skews[choice.region] ?? 0);
    if (choice.does === 'write') write(replica, name, nowMs, `${name} ${choice.text}`);
    if (choice.does === 'delete' && replica.versions !== undefined) write(replica, name, nowMs, undefined);
    if (choice.does === 'receive') receiveUpTo(replica, choice.upTo);
    if (choice.does === 'send') sent.push(...replica.unsent.splice(0));
  }
  for (const replica of replicas) sent.push(...replica.unsent.splice(0));
  for (const replica of replicas) receiveUpTo(replica, sent.length);
  return { sent, ends: replicas.map(({ versions }) => versions) };
};

// ── The laws ────────────────────────────────────────────────────────────────

const vector: fc.Arbitrary<VectorClock> = fc.dictionary(fc.constantFrom(...regions), fc.nat(4), {
  noNullPrototype: true,
});
const time: fc.Arbitrary<HybridTime> = fc.record({
  ms: fc.nat(3),
  count: fc.nat(2),
  region: fc.constantFrom(...regions),
});

const mirrored = { before: 'after', after: 'before', equal: 'equal', concurrent: 'concurrent' } as const;

const describeVersions = (versions: Versions | undefined): readonly string[] =>
  (versions ?? []).map(
    (version) =>
      `${changeIdOf(version)} ${version.file.path} ${version.file.kind} ${version.file.hash} ${version.updatedAt.ms}`,
  );

const mergeVersions = (changes: readonly ChangeEvent[]): Versions | undefined =>
  changes.reduce<Versions | undefined>((versions, change) => addVersion(versions, change), undefined);

interface Runs {
  readonly numRuns: number;
  readonly seed: number;
}

/** The properties, by name. */
export const laws: Readonly<Record<string, (runs: Runs) => void>> = {
  'vector clocks: merge is the least clock that covers both, and compare is its order': (runs) =>
    fc.assert(
      fc.property(vector, vector, vector, (a, b, c) => {
        expect(compareClocks(a, b)).toBe(mirrored[compareClocks(b, a)]);
        expect(compareClocks(mergeClocks(a, b), mergeClocks(b, a))).toBe('equal');
        expect(compareClocks(mergeClocks(mergeClocks(a, b), c), mergeClocks(a, mergeClocks(b, c)))).toBe('equal');
        expect(['after', 'equal']).toContain(compareClocks(mergeClocks(a, b), a));
        expect(compareClocks(incrementClock(a, 'eu'), a)).toBe('after');
        expect(compareClocks(mergeClocks(a, b), a) === 'equal').toBe(['after', 'equal'].includes(compareClocks(a, b)));
      }),
      runs,
    ),
  'hybrid times: a total order, and the next time is later than its predecessor': (runs) =>
    fc.assert(
      fc.property(time, time, time, fc.nat(5), (a, b, c, nowMs) => {
        expect(Math.sign(compareTimes(a, b)) + Math.sign(compareTimes(b, a))).toBe(0);
        if (compareTimes(a, b) <= 0 && compareTimes(b, c) <= 0) expect(compareTimes(a, c)).toBeLessThanOrEqual(0);
        expect(compareTimes(nextTime(a, 'eu', nowMs), a)).toBeGreaterThan(0);
        expect(nextTime(a, 'eu', nowMs).ms).toBeGreaterThanOrEqual(nowMs);
      }),
      runs,
    ),
  'replicas that received the same changes converge, regardless of order and duplicates': (runs) =>
    fc.assert(
      fc.property(choices, clocks, fc.infiniteStream(fc.nat()), (steps, skews, draws) => {
        const { sent, ends } = play(steps, skews);
        const [first, ...others] = ends.map(describeVersions);
        for (const versions of others) expect(versions).toEqual(first);
        const shuffled = [...sent, ...sent]
          .map((change) => ({ change, at: draws.next().value as number }))
          .sort((a, b) => a.at - b.at)
          .map(({ change }) => change);
        expect(describeVersions(mergeVersions(shuffled))).toEqual(first ?? []);
      }),
      runs,
    ),
  'every version is the winner, a retained loser, or was replaced by a causal successor': (runs) =>
    fc.assert(
      fc.property(choices, clocks, (steps, skews) => {
        const { sent, ends } = play(steps, skews);
        const survivingIds = new Set((ends[0] ?? []).map(changeIdOf));
        for (const change of sent) {
          const successors = sent.filter(
            (candidate) =>
              compareClocks(candidate.clock, change.clock) === 'after' &&
              candidate.spares?.includes(changeIdOf(change)) !== true,
          );
          expect(survivingIds.has(changeIdOf(change)) || successors.length > 0).toBe(true);
        }
      }),
      runs,
    ),
  'forks are independent of order and keep every version': (runs) =>
    fc.assert(
      fc.property(choices, clocks, (steps, skews) => {
        const { ends } = play(steps, skews);
        const versions = ends[0];
        if (versions === undefined) return;
        const copies = createForkChanges(versions, 'eu');
        expect(copies).toEqual(createForkChanges(mergeVersions([...versions].reverse()) as Versions, 'eu'));
        if (copies.length === 0) return;
        const copiedHashes = new Set(copies.map(({ file }) => file.hash));
        for (const { file } of versions) expect(copiedHashes.has(file.hash)).toBe(true);
      }),
      runs,
    ),
};
