/** Tests what nodes write to their sinks, in virtual time. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { clusterNow, configFact } from '../../../actors/facts.ts';
import { PilotTransmitter } from '../../../actors/radio/transmitter.ts';
import { findPlanProblem, nextPilotTime } from '../../../actors/radio/turns.ts';
import type { NodeActorWorld } from '../../../actors/world.ts';
import { SourceError } from '../../../hardware/index.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

const samplesPerMs = 250;
const pilotLength = 880;
const nodes = ['validator-1', 'validator-2', 'device-1', 'device-2'];
const startCluster = () => startSimulatedCluster({ devices: 2 }, 7_000);

/** Starts a transmitter whose sink has one byte per sample, which is 1 within a pilot. */
const transmit = (cluster: SimulatedCluster, node: string, isHalfDuplex = false) => {
  const world = cluster.world(node) as unknown as NodeActorWorld;
  const writes: { readonly timeMs: number; readonly bytes: Uint8Array }[] = [];
  const sink = {
    rateHz: 1_000 * samplesPerMs,
    bytesPerSample: 1,
    isHalfDuplex,
    queuedBytes: 0,
    hasReader: true,
    encode: (pilot: Float64Array) => new Uint8Array(pilot.length / 2).fill(1),
    write: (bytes: Uint8Array) => {
      if (!sink.hasReader) throw new SourceError('SOURCE_LOST', 'the reader has gone');
      writes.push({ timeMs: clusterNow(world) - world.config.genesisMs, bytes });
    },
    close: () => {},
  };
  const transmitter = new PilotTransmitter(world, async () => sink);
  transmitter.isTimeKnown = true;
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  void transmitter.run('tx', stop.signal);
  return { sink, transmitter, writes };
};

test('continuous streams keep pace with the clock, and their pilots take turns in the planned slots', async () => {
  const cluster = await startCluster();
  const radios = nodes.map((node) => transmit(cluster, node));
  await cluster.clock.advance(1_000);
  const allTimesMs = radios.flatMap(({ writes }) => {
    const stream = Buffer.concat(writes.map(({ bytes }) => bytes));
    expect(Math.abs(stream.length / samplesPerMs - 1_100)).toBeLessThan(35);
    for (const { bytes } of writes) expect(bytes.reduce((sum, byte) => sum + byte, 0) % pilotLength).toBe(0);
    const originMs = Math.ceil(writes[0]!.timeMs / 10) * 10;
    const starts = [...stream.keys()].filter((n) => stream[n] === 1 && stream[n - 1] !== 1);
    expect(Math.abs(starts.length - 54)).toBeLessThanOrEqual(2);
    return starts.map((n) => originMs + n / samplesPerMs);
  });
  expect(allTimesMs.filter((timeMs) => timeMs % 5 !== 0)).toEqual([]);
  expect(new Set(allTimesMs).size).toBe(allTimesMs.length);
});

test('half-duplex radios get only their pilots, each at a time of its own', async () => {
  const cluster = await startCluster();
  const radios = nodes.map((node) => transmit(cluster, node, true));
  await cluster.clock.advance(1_000);
  const writes = radios.flatMap((radio) => radio.writes);
  expect(new Set(writes.map(({ bytes }) => bytes.length))).toEqual(new Set([pilotLength]));
  expect(Math.abs(writes.length - 200)).toBeLessThanOrEqual(2);
  expect(Math.max(...writes.map(({ timeMs }) => Math.abs(timeMs - 5 * Math.round(timeMs / 5))))).toBeLessThan(1);
  expect(new Set(writes.map(({ timeMs }) => Math.round(timeMs / 5))).size).toBe(writes.length);
});

test('a reader that stalls or leaves is reported, gets no backlog, and is served again', async () => {
  const cluster = await startCluster();
  const { sink, transmitter, writes } = transmit(cluster, 'device-1');
  sink.queuedBytes = 1e6;
  await cluster.clock.advance(3_000);
  expect([writes.length, transmitter.problem]).toEqual([0, 'the transmitter has stopped reading its samples']);
  Object.assign(sink, { queuedBytes: 0, hasReader: false });
  await cluster.clock.advance(1_000);
  expect(transmitter.problem).toBe('the reader has gone');
  sink.hasReader = true;
  await cluster.clock.advance(1_000);
  expect(transmitter.problem).toBeNull();
  expect(Math.max(...writes.map(({ bytes }) => bytes.length))).toBeLessThan(110 * samplesPerMs);
});

test('a plan that is too small is explained, and a delayed transmitter does not collide in every round', async () => {
  const config = (await startCluster()).facts('device-1').get(configFact)!;
  expect(findPlanProblem(config, 6, 4)).toBeUndefined();
  expect(findPlanProblem(config, 7, 4)).toMatch(/each of the 7 members gets 5 pilots per window, but 6 are needed/);
  expect(findPlanProblem(config, 2, 6)).toMatch(/a pilot lasts 6.0 ms, but the pilot slots are 5 ms apart/);
  const timesOf = (index: number) =>
    Array.from({ length: 400 }, (_, round) =>
      nextPilotTime({ plan: config.pilotPlan, memberCount: 4, index }, 20 * round),
    );
  const firstTimesMs = new Set(timesOf(0));
  for (const delayMs of [5, 10, 15, 35])
    expect(timesOf(1).filter((timeMs) => firstTimesMs.has(timeMs + delayMs)).length).toBeLessThan(140);
});
