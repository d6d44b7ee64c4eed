/**
 * Invariants that the simulation checks under the faults of a remote site: power cuts, clocks that boot in 1970, full
 * disks and broken links. A token (`Mat`) is a device's short-lived proof of admission. An invariant's `look` callback
 * is its periodic check.
 */

import { clockFact, currentKeysFact } from '../../actors/facts.ts';
import { duplicateStopReason } from '../../actors/membership/duplicateNodes.ts';
import type { Mat } from '../../protocol/messages.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import type { SimulatedCluster } from '../cluster.ts';
import type { Fault } from '../scenario.ts';
import { ActiveFaults } from './activeFaults.ts';
import type { Invariant } from './invariant.ts';
import { readClusterTime, runningValidators, TestTokens } from './testTokens.ts';

// ── Cluster time is never reused ──

/** Checks whether a fault destroys or falsifies a validator's evidence of how much time has passed. */
const hidesElapsedTime = (fault: Fault): boolean =>
  ['diskLoss', 'keyLoss', 'rebuild', 'stepClock', 'suspend', 'theft', 'traitor'].includes(fault.type) ||
  (fault.type === 'crash' && fault.disk === 'tear');

/** Checks whether every validator follows the same leader, and has therefore recorded the current time. */
const haveAllRecordedTime = (cluster: SimulatedCluster, validators: readonly string[]): boolean => {
  const terms = validators.map((node) => {
    const isRecording = cluster.isRunning(node) && cluster.isSynchronized(node) && !cluster.store(node).failure;
    return isRecording ? cluster.facts(node).get(clockFact)?.term : undefined;
  });
  return new Set(terms).size === 1 && terms[0] !== undefined;
};

/** Number of recent tokens that are checked. It must include those from just before an outage. */
const trackedTokensMax = 3;

/**
 * Tokens expire in real time, whatever the clocks show after a boot. Only tokens from a time that all validators have
 * recorded are checked, because a validator that boots alone cannot know what happened while it was off.
 */
export const timeIsNeverReused: Invariant = {
  promise: 'cluster time is never reused, so an expired token stays invalid after any boot',
  watch: ({ cluster, nowMs, operator }, reportViolation) => {
    // A validator adopts a leader's time that is this far behind, and its own clock may be off by as much.
    const toleranceMs = 2 * cluster.parameters.beaconFreshnessMs;
    const tokens = new TestTokens(cluster);
    const active = new ActiveFaults();
    let issued: readonly { readonly token: Mat; readonly atMs: number }[] = [];
    const check = (node: string): void => {
      const time = readClusterTime(cluster, node);
      for (const { token, atMs } of time === undefined ? [] : issued) {
        const elapsedMs = (time?.nowMs ?? 0) - token.issuedAtMs;
        const expectedMs = Math.min(nowMs() - atMs, token.ttlMs);
        if (elapsedMs < expectedMs - toleranceMs)
          reportViolation(`a token from ${Math.round(nowMs() - atMs)} ms ago is ${Math.round(elapsedMs)} ms old`, node);
      }
    };
    return {
      entry: (entry) => {
        active.update(entry);
        if (entry.type === 'fault' && hidesElapsedTime(entry.value)) issued = [];
      },
      look: () => {
        for (const node of runningValidators(cluster)) check(node);
        if (active.has(hidesElapsedTime) || !haveAllRecordedTime(cluster, operator.validators)) return;
        const token = tokens.issue(operator.validators[0] ?? '');
        if (token !== undefined) issued = [...issued, { token, atMs: nowMs() }].slice(-trackedTokensMax);
      },
    };
  },
};

// ── Devices are served ──

/**
 * Returns the time within which a device that can reach a healthy validator has valid keys again
 * (docs/time-reference.md).
 */
const serviceDeadlineMs = ({ beaconTimeoutMs, calibrationIntervalMs, epochDurationMs }: Parameters): number =>
  2 * beaconTimeoutMs + calibrationIntervalMs + epochDurationMs;

/** The faults during which service is checked. The others can disturb every validator or every link. */
const localFaultTypes: ReadonlySet<Fault['type']> = new Set([
  'brokenLink',
  'crash',
  'diskLoss',
  'fullDisk',
  'powerCut',
]);

/** Maximum packet loss at which service is checked. Above it, a long run would sometimes lose every attempt. */
const packetLossMax = 0.05;

/** Checks that a device has valid keys whenever it can reach a healthy validator. */
export const devicesAreServed: Invariant = {
  promise: 'a device that can reach a healthy validator has valid keys',
  watch: ({ cluster, nowMs, operator, traitors }, reportViolation) => {
    const active = new ActiveFaults();
    const servedAtMs = new Map<string, number>();
    const isHealthy = (node: string): boolean =>
      cluster.isSynchronized(node) && !active.has((fault) => fault.type === 'fullDisk' && fault.node === node);
    const lacksService = (device: string): boolean => {
      const validator = runningValidators(cluster).find(
        (node) => isHealthy(node) && cluster.network.connects(device, node) && cluster.network.connects(node, device),
      );
      if (validator === undefined || !cluster.isRunning(device)) return false;
      // A machine stays inactive on purpose while another one may be running under its name.
      if (duplicateStopReason(cluster.world(device)) !== undefined) return false;
      const keys = cluster.facts(device).get(currentKeysFact);
      return !keys || Math.abs(keys.epoch - cluster.epochNow(validator)) > cluster.parameters.epochTolerance;
    };
    return {
      entry: (entry) => active.update(entry),
      look: () => {
        const isChecked =
          cluster.network.loss <= packetLossMax &&
          traitors.size === 0 &&
          !active.has(({ type }) => !localFaultTypes.has(type));
        for (const device of operator.devices) {
          if (!isChecked || !lacksService(device)) servedAtMs.set(device, nowMs());
          const outageMs = nowMs() - Math.max(active.changedAtMs, servedAtMs.get(device) ?? 0);
          if (outageMs <= serviceDeadlineMs(cluster.parameters)) continue;
          reportViolation(`has had no valid keys for ${Math.round(outageMs)} ms`, device);
          servedAtMs.set(device, nowMs());
        }
      },
    };
  },
};
