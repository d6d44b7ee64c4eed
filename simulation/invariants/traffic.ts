/** The invariant that bounds what a device pays for being a member, whatever the size of its cluster. */
import { presenceIntervalMs } from '../../protocol/intervals.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { messageOverheadBytes } from '../accessLink.ts';
import { operatorName } from '../network.ts';
import { MessageSteps } from '../steps.ts';
import { ActiveFaults } from './activeFaults.ts';
import type { Invariant } from './invariant.ts';

const beaconBytes = 500;
const calibrationBytes = 1_000;
/** A heartbeat, a check-in, and a margin for the pings that follow a lost message. */
const presenceBytes = 4_000;
/** The length of a measurement, and of the recovery that precedes the first one, in presence intervals. */
const windowIntervals = 3;
const recoveryIntervals = 2;
/** The validators limit the rate of their pings, so a larger fleet takes longer to settle. */
const recoveryMsPerDevice = 250;
/** Beyond these limits, a device is busy retrying or serving as a clock witness, and does not count as idle. */
const packetLossMax = 0.03;
const delayPerAnswerTimeoutMax = 0.25;
const clockErrorMaxMs = 12 * 3_600_000;
/** The simulated operator requests keys and tokens in the name of devices, and changes the membership. */
const idleStepPattern = /^(beacon\.beacon|epoch\.get|membership\.status|presence\.(here|ping)|resync\.re)/;

const budgetBytesPerMs = (parameters: Parameters): number =>
  beaconBytes / parameters.beaconIntervalMs +
  calibrationBytes / parameters.calibrationIntervalMs +
  presenceBytes / presenceIntervalMs(parameters);

/** Checks the traffic of each device, apart from keys, tokens and membership changes, while there are no faults. */
export const idleDevicesAreCheap: Invariant = {
  promise: "an idle device's traffic stays within a budget that does not depend on the number of members",
  watch: ({ cluster, nowMs, operator, traitors }, reportViolation) => {
    const intervalMs = presenceIntervalMs(cluster.parameters);
    const active = new ActiveFaults();
    const steps = new MessageSteps();
    const bytesByNode = new Map<string, number>();
    const recoveryMs = recoveryIntervals * intervalMs + recoveryMsPerDevice * operator.devices.length;
    const delayMaxMs = delayPerAnswerTimeoutMax * cluster.parameters.answerTimeoutMs;
    let disturbedAtMs = 0;
    let startMs = 0;
    let lastData: Uint8Array | undefined;
    const count = (node: string, { length }: Uint8Array): void =>
      void bytesByNode.set(node, (bytesByNode.get(node) ?? 0) + length + messageOverheadBytes);
    const isQuiet = (): boolean =>
      active.faults.size === 0 &&
      traitors.size === 0 &&
      cluster.network.loss <= packetLossMax &&
      cluster.clockErrorMs <= clockErrorMaxMs &&
      nowMs() - Math.max(active.changedAtMs, disturbedAtMs) >= recoveryMs;
    return {
      entry: (entry) => active.update(entry),
      heard: (message, delaysMs) => {
        if (delaysMs.some((delayMs) => delayMs > delayMaxMs)) disturbedAtMs = nowMs();
        const { data, from, to } = message;
        if (from === operatorName || to === operatorName) return;
        if (!operator.devices.includes(from) && !operator.devices.includes(to)) return;
        if (!idleStepPattern.test(steps.classify(message).name)) return;
        // The receivers of a broadcast share its data, which the sender uploads only once.
        if (data !== lastData) count(from, data);
        count(to, data);
        lastData = data;
      },
      look: () => {
        if (cluster.nodes.some((node) => !cluster.isRunning(node) || !cluster.isSynchronized(node)))
          disturbedAtMs = nowMs();
        const elapsedMs = nowMs() - startMs;
        if (isQuiet() && elapsedMs < windowIntervals * intervalMs) return;
        const budget = Math.round(elapsedMs * budgetBytesPerMs(cluster.parameters));
        for (const device of isQuiet() ? operator.devices : []) {
          const bytes = bytesByNode.get(device) ?? 0;
          if (bytes > budget)
            reportViolation(
              `transferred ${bytes} bytes in ${Math.round(elapsedMs)} ms; its budget is ${budget}`,
              device,
            );
        }
        bytesByNode.clear();
        startMs = nowMs();
      },
    };
  },
};
