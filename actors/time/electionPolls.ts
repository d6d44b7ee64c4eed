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
import type { NodeActorWorld } from '../world.ts';
import { polledClocks } from './leaderTime.ts';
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

/**
 * Asks members for the term of their last accepted beacon, and records their clocks. Validators are asked too, because
 * their `epoch` actor may know a later term than their `election` actor.
 */
export const pollPeerTerms = async (world: NodeActorWorld): Promise<readonly (EpochReply | undefined)[]> => {
  const timeoutMs = world.config.parameters.answerTimeoutMs;
  const results = await Promise.all(
    [...otherValidators(world), ...sampleDevices(world)].map(async (member) => {
      const reply = await ignoreFailure(askVerb(world.bus, member.name, 'epoch.get', {}, { timeoutMs }));
      return reply && { member, reply, atMs: world.clock.elapsed() };
    }),
  );
  polledClocks.set(
    world,
    results.filter((result) => result !== undefined),
  );
  return results.map((result) => result?.reply);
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
const sampleDevices = ({ facts, random }: NodeActorWorld): readonly Member[] => {
  const devices = facts.get(membersFact)?.devices ?? [];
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
