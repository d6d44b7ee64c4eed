/**
 * Chooses the cluster time with which a validator leads. Cluster time only moves forward, and a step cannot be undone,
 * so a step needs evidence:
 *
 * 1. A running cluster clock is continued. After a cold start, the time resumes at the latest time that any reachable
 *    validator considers safe (`storedTime.ts`), or at a system clock that is at most a day later.
 * 2. A longer step needs two system clocks that agree, and more of them than agree with the current time. A validator
 *    whose clock is far ahead therefore moves nothing, and a cluster that has fallen far behind catches up. The system
 *    clock of a sole validator is trusted at a cold start.
 * 3. Devices keep counting epochs while the validators have no power, and they never return to an earlier epoch. If no
 *    validator's system clock confirms the cluster time, it therefore follows a device that is ahead. Each device can
 *    cause one such step per process of the leader, which limits what a stolen device can do.
 */
import type { Member } from '../../protocol/membership/types.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { epochAt, epochStart } from '../../protocol/time/epochs.ts';
import type { EpochReply } from '../../protocol/time/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { epochTiming, membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { allowedClockStepMs, halfRemainingLifetimeMs } from './epochAhead.ts';
import { epochRecord, isClockRunning } from './epochRecord.ts';
import { earliestTime, isTimeUsed } from './storedTime.ts';

/** Two system clocks agree if they differ by at most this much. */
const clockAgreementMs = 60_000;

/** A member's reply to a poll, with the monotonic time of its arrival. */
export interface PolledClock {
  readonly member: Pick<Member, 'name' | 'role'>;
  readonly reply: EpochReply;
  readonly atMs: number;
}

/** The replies to the latest poll. The `election` actor polls before it claims a term, and while it leads. */
export const polledClocks = memo('election.clocks', (): readonly PolledClock[] => []);

/** The devices that have already moved the cluster time. */
const followedDevices = memo('epoch.followedDevices', () => new Set<string>());

/** The clocks of a node at this moment. */
interface NodeClocks extends Pick<Member, 'name' | 'role'> {
  readonly epoch: number;
  /** Whether the node has known the cluster time since it started. */
  readonly isRunning: boolean;
  /** The node's system clock. */
  readonly wallMs: number;
  /** The earliest cluster time with which the node could safely lead. */
  readonly earliestMs: number;
}

export interface LeaderTime {
  readonly timeMs: number;
  /** The nodes whose clocks caused a step beyond the first rule. The list is empty if there is no such step. */
  readonly witnesses: readonly string[];
}

/** Returns this validator's clocks first, followed by those of the recently polled members. */
const readClocks = (world: NodeActorWorld): readonly NodeClocks[] => {
  const { clock, config, identity } = world;
  const { answerTimeoutMs, electionTimeoutMs } = config.parameters;
  const peers = polledClocks.of(world).flatMap(({ member: { name, role }, reply, atMs }): NodeClocks[] => {
    const ageMs = clock.elapsed() - atMs;
    if (ageMs > electionTimeoutMs + 2 * answerTimeoutMs) return [];
    const wallMs = reply.clocks.systemMs + ageMs;
    const earliestMs = reply.clocks.earliestMs + ageMs;
    return [{ name, role, epoch: reply.epoch, isRunning: reply.toleratedEpochs.length > 0, wallMs, earliestMs }];
  });
  const own = { epoch: epochRecord.of(world).epoch, isRunning: isClockRunning(world), wallMs: clock.now() };
  return [{ name: identity.name, role: 'validator', ...own, earliestMs: earliestTime(world) }, ...peers];
};

const isValidator = ({ role }: NodeClocks): boolean => role === 'validator';

const agreeingWith = (nodes: readonly NodeClocks[], timeMs: number, toleranceMs: number): readonly NodeClocks[] =>
  nodes.filter(({ wallMs }) => Math.abs(wallMs - timeMs) <= toleranceMs);

/** Applies the first rule: continues a running cluster clock, or resumes at a safe time after a cold start. */
const continuedTime = (world: NodeActorWorld, validators: readonly NodeClocks[]): number => {
  const ownMs = earliestTime(world);
  if (isClockRunning(world)) return ownMs;
  const runningTimesMs = validators.flatMap(({ isRunning, earliestMs }) => (isRunning ? earliestMs : []));
  if (runningTimesMs.length > 0) {
    const runningMs = Math.max(...runningTimesMs);
    return isTimeUsed(world, runningMs) ? ownMs : runningMs;
  }
  const floorMs = Math.max(...validators.map(({ earliestMs }) => earliestMs));
  const isSoleValidator = world.facts.get(membersFact)?.validators.length === 1;
  const limitMs = isSoleValidator ? Number.POSITIVE_INFINITY : floorMs + allowedClockStepMs(world, floorMs);
  const plausibleMs = validators
    .map(({ wallMs }) => wallMs)
    .find((wallMs) => wallMs >= floorMs - clockAgreementMs && wallMs <= limitMs);
  return Math.max(floorMs, plausibleMs ?? floorMs);
};

/** Applies the second rule: returns a much later time if enough system clocks agree on it. */
const findAgreedTime = (world: NodeActorWorld, nodes: readonly NodeClocks[], nowMs: number): LeaderTime | undefined => {
  const opponentCount = agreeingWith(nodes, nowMs, allowedClockStepMs(world, nowMs)).length;
  for (const { wallMs } of nodes.filter(isValidator)) {
    if (wallMs <= nowMs + allowedClockStepMs(world, nowMs)) continue;
    const witnesses = agreeingWith(nodes, wallMs, clockAgreementMs).map(({ name }) => name);
    if (witnesses.length > Math.max(1, opponentCount)) return { timeMs: wallMs, witnesses };
  }
  return undefined;
};

/** Checks whether a validator's system clock is so far ahead that the second rule depends on the devices' clocks. */
export const needsWitnesses = (world: NodeActorWorld, clocks: readonly PolledClock[]): boolean => {
  const nowMs = earliestTime(world);
  const peerTimesMs = clocks.flatMap(({ member, reply }) => (member.role === 'validator' ? reply.clocks.systemMs : []));
  return Math.max(world.clock.now(), ...peerTimesMs) > nowMs + allowedClockStepMs(world, nowMs);
};

/** Applies the third rule: returns the time of a device that is ahead, unless a validator confirms the current time. */
const findDeviceTime = (world: NodeActorWorld, nodes: readonly NodeClocks[], nowMs: number): LeaderTime | undefined => {
  const { parameters } = world.config;
  if (agreeingWith(nodes.filter(isValidator), nowMs, parameters.beaconFreshnessMs).length > 0) return undefined;
  const schedule = epochTiming(world);
  const toleratedEpoch = epochAt(nowMs, schedule) + keyRetentionEpochs(parameters);
  const limitMs = nowMs + halfRemainingLifetimeMs(world, nowMs);
  const [device] = nodes
    .filter(({ name, role }) => role === 'device' && !followedDevices.of(world).has(name))
    .filter(({ epoch }) => epoch > toleratedEpoch && epochStart(epoch, schedule) <= limitMs)
    .sort((a, b) => b.epoch - a.epoch);
  return device && { timeMs: epochStart(device.epoch, schedule), witnesses: [device.name] };
};

/** Returns the cluster time with which this validator would begin a term now. */
export const chooseLeaderTime = (world: NodeActorWorld): LeaderTime => {
  const nodes = readClocks(world);
  // Other nodes reject a beacon whose epoch does not match its timestamp, and epochs never decrease.
  const ownEpochStartMs = epochStart(epochRecord.of(world).epoch, epochTiming(world));
  const timeMs = Math.max(continuedTime(world, nodes.filter(isValidator)), ownEpochStartMs);
  return findAgreedTime(world, nodes, timeMs) ?? findDeviceTime(world, nodes, timeMs) ?? { timeMs, witnesses: [] };
};

/** Chooses the time for a term that this validator has won, and returns it as an offset from the monotonic clock. */
export const takeLeaderClock = (world: NodeActorWorld): number => {
  const { timeMs, witnesses } = chooseLeaderTime(world);
  for (const name of witnesses) followedDevices.of(world).add(name);
  if (witnesses.length > 0)
    world.log.warn('cluster_time_stepped', { to: new Date(timeMs).toISOString(), witnesses: witnesses.join(' ') });
  return timeMs - world.clock.elapsed();
};
