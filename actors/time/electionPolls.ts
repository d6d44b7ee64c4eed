/**
 * The polls with which a validator asks other members about their leader and the election terms that they have seen.
 * Replies call the leader `head`.
 */

import { askVerb } from '../../bus/askVerb.ts';
import { NoRespondersError } from '../../bus/errors.ts';
import type { PollResult } from '../../machines/election.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { ElectionReply, EpochReply } from '../../protocol/time/verbs.ts';
import { membersFact } from '../facts.ts';
import { peerTable } from '../membership/peerTable.ts';
import type { NodeActorWorld } from '../world.ts';
import { needsWitnesses, type PolledClock, polledClocks } from './leaderTime.ts';
import { canClaimNextTerm, knownTerm } from './terms.ts';

export const otherValidators = (world: NodeActorWorld): readonly Member[] =>
  world.facts.get(membersFact)?.validators.filter(({ name }) => name !== world.identity.name) ?? [];

/** Number of devices that are asked for the latest term they have seen. */
const polledDevicesMax = 8;

/** Returns the reply, or undefined if the node does not reply or its reply is malformed. */
const ignoreFailure = <Reply>(reply: Promise<Reply>): Promise<Reply | undefined> => reply.catch(() => undefined);

/** Asks a validator about its election. The result is `absent` if NATS reports that it is not connected. */
export const askElection = ({ bus, config }: NodeActorWorld, name: string) =>
  askVerb(bus, name, 'election.get', {}, { timeoutMs: config.parameters.answerTimeoutMs }).catch((error: unknown) =>
    error instanceof NoRespondersError ? ('absent' as const) : undefined,
  );

const replyOf = (outcome: ElectionReply | 'absent' | undefined) => (outcome === 'absent' ? undefined : outcome);

/** Asks validators about their elections. The result is undefined for each one that does not reply. */
export const pollElections = (world: NodeActorWorld, names: readonly string[]) =>
  Promise.all(names.map((name) => askElection(world, name).then(replyOf)));

const pollClocks = async (world: NodeActorWorld, members: readonly Member[]): Promise<readonly PolledClock[]> => {
  const timeoutMs = world.config.parameters.answerTimeoutMs;
  const results = await Promise.all(
    members.map(async (member) => {
      const reply = await ignoreFailure(askVerb(world.bus, member.name, 'epoch.get', {}, { timeoutMs }));
      return reply && { member, reply, atMs: world.clock.elapsed() };
    }),
  );
  return results.filter((result) => result !== undefined);
};

const recordClocks = (world: NodeActorWorld, clocks: readonly PolledClock[]): readonly EpochReply[] => {
  polledClocks.set(world, clocks);
  return clocks.map(({ reply }) => reply);
};

/**
 * Asks members for the term of their last accepted beacon, and records their clocks. Validators are asked too, because
 * their `epoch` actor may know a later term than their `election` actor.
 */
const pollPeerTerms = async (world: NodeActorWorld): Promise<readonly EpochReply[]> =>
  recordClocks(world, await pollClocks(world, [...otherValidators(world), ...sampleDevices(world, () => true)]));

/**
 * The leader's periodic form of `pollPeerTerms`. A device that follows the leader has nothing to add, unless its system
 * clock is needed as a witness.
 */
export const pollAsLeader = async (world: NodeActorWorld): Promise<readonly EpochReply[]> => {
  const isFollower = ({ name }: Member): boolean => peerTable.of(world).get(name)?.condition?.followsLeader === true;
  const members = [...otherValidators(world), ...sampleDevices(world, (device) => !isFollower(device))];
  const clocks = await pollClocks(world, members);
  const witnesses = needsWitnesses(world, clocks) ? sampleDevices(world, (device) => !members.includes(device)) : [];
  return recordClocks(world, [...clocks, ...(await pollClocks(world, witnesses))]);
};

/** Returns the highest term that this validator knows or the replies report, ignoring implausibly high ones. */
export const highestTerm = (
  world: NodeActorWorld,
  replies: readonly ({ readonly term: number } | undefined)[],
): number => {
  const ownTerm = knownTerm(world);
  const terms = replies.map((reply) => reply?.term ?? 0).filter((term) => canClaimNextTerm(world, term));
  return Math.max(ownTerm, ...terms);
};

/** Returns a few devices, starting at a random position. */
const sampleDevices = (
  { facts, random }: NodeActorWorld,
  isEligible: (device: Member) => boolean,
): readonly Member[] => {
  const devices = facts.get(membersFact)?.devices.filter(isEligible) ?? [];
  const startIndex = Math.floor(random.fraction() * devices.length);
  return [...devices.slice(startIndex), ...devices.slice(0, startIndex)].slice(0, polledDevicesMax);
};

/**
 * Asks every other validator which leader it follows, and a few devices which terms they have seen.
 * @param ownTerm the highest term known to this validator, whether persisted or not
 * @param silentMsMax the leader counts as alive if another validator received its heartbeat within this time
 */
export const pollLeaderAndTerms = async (
  world: NodeActorWorld,
  ownTerm: number,
  silentMsMax: number,
): Promise<PollResult & { readonly absentPeers: readonly string[] }> => {
  const { identity } = world;
  const names = otherValidators(world).map(({ name }) => name);
  const elections = Promise.all(names.map((name) => askElection(world, name)));
  const [outcomes, termReplies] = await Promise.all([elections, pollPeerTerms(world)]);
  const replies = outcomes.map(replyOf);
  const allReplies = [...replies, ...termReplies];
  const term = Math.max(ownTerm, highestTerm(world, allReplies));
  // A leader with an older term is ignored, because this validator could not follow it.
  const hasLiveLeader = ({ clusterHead, headSilentMs, term: followedTerm }: ElectionReply) =>
    clusterHead !== null &&
    clusterHead !== identity.name &&
    followedTerm >= term &&
    (headSilentMs ?? Number.POSITIVE_INFINITY) < silentMsMax;
  return {
    isLeaderAlive: replies.some((reply) => reply !== undefined && hasLiveLeader(reply)),
    isColdStart: replies.every((reply) => reply !== undefined && !reply.hadHead),
    isIsolated: replies.length > 0 && allReplies.every((reply) => reply === undefined),
    term,
    absentPeers: names.filter((_, index) => outcomes[index] === 'absent'),
  };
};
