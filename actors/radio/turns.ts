/**
 * Decides when each member transmits its pilot, the radio signal from which its peers measure the channel (TDMA). The
 * leader's pilot plan divides time into frames with a few pilot slots each. A *round* is the smallest number of frames
 * that has a slot for every member, and each member transmits once per round.
 *
 * The order is shuffled in every round, in the same way on all nodes. Transmitters delay their samples by unknown
 * amounts, so with a fixed order, two pilots that overlap once would overlap in every round.
 */
import { Noise } from '../../hardware/noise.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { FeatureConfig, PilotPlan } from '../../protocol/messages.ts';
import { pilotTimes } from '../../protocol/time/featureConfig.ts';

/** Whether a member gets a turn. Clients have no radio. */
export const takesTurns = ({ role }: Member): boolean => role !== 'client';

export interface Turn {
  readonly plan: PilotPlan;
  readonly memberCount: number;
  /** This node's index among the members, in an order on which all nodes agree. */
  readonly index: number;
}

export const roundDurationMs = ({ frameDurationMs, pilotSlots }: PilotPlan, memberCount: number): number =>
  frameDurationMs * Math.ceil(memberCount / pilotSlots.length);

/** Returns when a node transmits in a round, in ms since genesis. */
const pilotTimeInRound = ({ index, memberCount, plan }: Turn, round: number): number => {
  const durationMs = roundDurationMs(plan, memberCount);
  const timesMs = pilotTimes(plan, round * durationMs, durationMs);
  const random = new Noise(round);
  // These are the first steps of a Fisher–Yates shuffle. The later ones do not change this node's time.
  for (let position = 0; position <= index; position++) {
    const other = position + Math.floor(random.uniform() * (timesMs.length - position));
    [timesMs[position], timesMs[other]] = [timesMs[other] as number, timesMs[position] as number];
  }
  return timesMs[index] as number;
};

/** Returns the time of a node's first pilot at or after `fromMs`. Both times are in ms since genesis. */
export const nextPilotTime = (turn: Turn, fromMs: number): number => {
  const round = Math.max(0, Math.floor(fromMs / roundDurationMs(turn.plan, turn.memberCount)));
  const timeMs = pilotTimeInRound(turn, round);
  return timeMs >= fromMs ? timeMs : pilotTimeInRound(turn, round + 1);
};

/** Returns why the plan cannot work for this many members and pilots of this length, or undefined if it can. */
export const findPlanProblem = (
  { measurementWindowMs, pilotPlan: plan, sampleCount }: FeatureConfig,
  memberCount: number,
  pilotMs: number,
): string | undefined => {
  const timesMs = pilotTimes(plan, 0, 2 * plan.frameDurationMs);
  const spacingMs = Math.min(...timesMs.slice(1).map((timeMs, i) => timeMs - (timesMs[i] as number)));
  if (pilotMs > spacingMs)
    return `a pilot lasts ${pilotMs.toFixed(1)} ms, but the pilot slots are ${spacingMs} ms apart; raise the sample rate or pilotPlan.frameDurationMs`;
  const pilotsPerWindow = Math.floor(measurementWindowMs / roundDurationMs(plan, memberCount));
  return pilotsPerWindow >= sampleCount
    ? undefined
    : `each of the ${memberCount} members gets ${pilotsPerWindow} pilots per window, but ${sampleCount} are needed; add pilotPlan.pilotSlots or raise measurementWindowMs`;
};
