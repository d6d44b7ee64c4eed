import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type EpochContext, epochMachine, isNewer, toleratedEpochs } from '../../../machines/epoch.ts';
import type { Beacon } from '../../../protocol/messages.ts';
import { epochAt, epochStart } from '../../../protocol/time/epochs.ts';
import { drive } from '../../support/runtime/machine.ts';

const timing = {
  genesisMs: 1_000_000,
  epochDurationMs: 5_000,
  epochTolerance: 1,
  beaconTimeoutMs: 3_000,
  answerTimeoutMs: 300,
  calibrationIntervalMs: 2_000,
  beaconIntervalMs: 1_000,
};
const input = { timing, record: { epoch: 0, term: 0, seq: 0 }, baseMs: 1_000_000, previous: null };

/** Feeds a node one time reply per sample, and returns its context after each. */
const answered = (...samples: readonly (readonly [baseMs: number, rttMs: number, atMs: number])[]) => {
  const machine = drive(epochMachine, input);
  const head = 'validator-2';
  // The statechart reads only these fields. The effects have already verified the rest.
  const beacon = { epoch: 3, term: 258, beaconSeq: 1, featureConfig: { configId: new Uint8Array(16) } } as Beacon;
  machine.send({ type: 'beacon.unconfirmed', leader: head });
  return samples.map(([baseMs, rttMs, atMs]) => {
    machine.send({
      type: 'timeReply.received',
      from: head,
      leader: head,
      beacon,
      isConfigValid: true,
      sample: { baseMs, rttMs, atMs },
    });
    machine.send({ type: 'operator.calibrate' });
    return machine.context() as unknown as EpochContext;
  });
};

test('the sample with the shortest round trip sets the clock, until drift makes it less accurate', () => {
  const answers = answered([1_015_000, 1, 0], [1_015_040, 80, 10_000], [1_015_002, 3, 100_000]);
  expect(answers.map(({ baseMs }) => baseMs)).toEqual([1_015_000, 1_015_000, 1_015_002]);
});

test('corrections below the resolution of a beacon are ignored', () => {
  const answers = answered([1_015_000, 1, 0], [1_015_000.04, 0.5, 0], [1_015_000.1, 0.4, 0]);
  expect(answers.map(({ baseMs }) => baseMs)).toEqual([1_015_000, 1_015_000, 1_015_000.1]);
});

test('neighbouring epochs are accepted, and none is before synchronisation', () => {
  expect(answered([1_015_000, 1, 0]).map(toleratedEpochs)).toEqual([[2, 3, 4]]);
  expect(toleratedEpochs(drive(epochMachine, input).context() as unknown as EpochContext)).toEqual([]);
});

test('epochs are anchored at genesis and never negative', () => {
  expect(epochAt(timing.genesisMs - 1, timing)).toBe(0);
  expect(epochAt(timing.genesisMs + 4_999, timing)).toBe(0);
  expect(epochAt(timing.genesisMs + 5_000, timing)).toBe(1);
  fc.assert(
    fc.property(fc.nat(1_000_000), (epoch) => {
      expect(epochAt(epochStart(epoch, timing), timing)).toBe(epoch);
      expect(epochAt(epochStart(epoch + 1, timing) - 1, timing)).toBe(epoch);
    }),
  );
});

test('a beacon is newer if it has a higher term, or a higher sequence number in the same term', () => {
  const record = { epoch: 7, term: 258, seq: 10 };
  expect(isNewer(record, 258, 11)).toBe(true);
  expect(isNewer(record, 258, 10)).toBe(false);
  expect(isNewer(record, 513, 1)).toBe(true);
  expect(isNewer(record, 257, 99)).toBe(false);
});
