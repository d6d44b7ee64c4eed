/**
 * Derives the intervals of a device's background traffic from the cluster parameters (docs/links.md), so that longer
 * epochs and rarer beacons make a device cheaper.
 */
import type { Parameters } from './parameters.ts';
import { labBeaconIntervalMs } from './presets.ts';

const clamp = (value: number, min: number, max: number): number => Math.min(max, Math.max(min, value));

const presenceIntervalMinMs = 5_000;
/** This bounds how long a device can be dead before the validators notice. */
const presenceIntervalMaxMs = 300_000;

/** Returns the interval between a member's heartbeats, and between a device's check-ins with a validator. */
export const presenceIntervalMs = ({ epochDurationMs }: Pick<Parameters, 'epochDurationMs'>): number =>
  clamp(epochDurationMs, presenceIntervalMinMs, presenceIntervalMaxMs);

const presenceIntervalsPerProbe = 8;

/** Returns the interval between the pings to and from a device that shows no sign of a fault. */
export const routineProbeIntervalMs = (parameters: Pick<Parameters, 'epochDurationMs'>): number =>
  presenceIntervalsPerProbe * presenceIntervalMs(parameters);

/** Three silent intervals end a connection, so a dead one is noticed after about 10 s. */
export const keepAliveMinMs = 3_000;
/** Some NATs forget a flow that has been idle for a minute. */
const keepAliveMaxMs = 30_000;

/** Returns the interval between NATS pings on an idle connection. */
export const keepAliveIntervalMs = ({ beaconIntervalMs }: Pick<Parameters, 'beaconIntervalMs'>): number =>
  clamp(beaconIntervalMs / 2, keepAliveMinMs, keepAliveMaxMs);

/** Timings that are as fast as those of the `lab` preset cannot work on a slow link anyway. */
export const supportsSlowLinks = ({ beaconIntervalMs }: Pick<Parameters, 'beaconIntervalMs'>): boolean =>
  beaconIntervalMs > labBeaconIntervalMs;

/** A link with a round trip of at least this length is reported as slow. */
export const slowRoundTripMs = 500;
