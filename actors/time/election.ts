/**
 * The `election` actor (effects of `machines/election.ts`), which sends and validates the messages with which the
 * validators elect a leader by the bully algorithm. A term numbers an election, and the highest term wins. Wire fields
 * and log events call the leader `head`, and a coordinator message announces a new leader.
 *
 * Term discovery. After a network partition, the side with the later term may lose its leader. Every node that has seen
 * that term then rejects the other leader's beacons, so that leader has to find out. Candidates, and leaders every
 * `electionTimeoutMs`, therefore ask the other validators and up to eight devices for the latest term they know. A
 * validator that learns of a later term claims the round after it. Validators also report the term of their last
 * accepted beacon, because their clock may have accepted a beacon that their election never saw. A leader whose term is
 * older than a known one does not count as alive. Trade-off: these extra requests, which a leader spares the devices
 * that report being synchronised.
 *
 * Full disks. A validator persists its term before it leads, unless no other validator can lead. It may then claim the
 * same term again after a restart, which it detects when a node rejects its beacons. All other time-related writes are
 * optional, so a follower works without a writable disk. Trade-off: a node that restarts after its disk was full may
 * begin with an older epoch. That is safe, because it accepts no epoch until it is synchronised.
 */

import type { BusMessage } from '../../bus/bus.ts';
import {
  type ElectionContext,
  type ElectionEvent,
  type ElectionParams,
  electionMachine,
  type PeerParams,
} from '../../machines/election.ts';
import { compareBytes } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Members } from '../../protocol/membership/types.ts';
import {
  type CoordinatorMessage,
  type ElectionAnswer,
  type ElectionMessage,
  type Heartbeat,
  nextTerm,
  type UnsignedMessage,
} from '../../protocol/messages.ts';
import type { ElectionFactor } from '../../protocol/parameters.ts';
import { type ElectionReply, type Fitness, fitnessLevels } from '../../protocol/time/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { type EffectsOf, hears, type ReceiversOf, refuse } from '../../runtime/core/definition/define.ts';
import { createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import { every } from '../../timing/waiting.ts';
import type { AnswersOf } from '../answers.ts';
import { clockFact, clusterNow, type LeaderFact, leaderFact, membersFact } from '../facts.ts';
import { type VerifiedMessage, verifyBusMessage } from '../signedMessages.ts';
import { tryStore } from '../tryStore.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { highestTerm, otherValidators, pollAsLeader, pollElections, pollLeaderAndTerms } from './electionPolls.ts';
import { isEpochTooFarAhead, measureEpochsAhead } from './epochAhead.ts';
import { FitnessMonitor } from './fitness.ts';
import { LeaderProbe } from './leaderProbe.ts';
import { chooseLeaderTime } from './leaderTime.ts';
import { canClaimNextTerm, checkClaimedTerm, claimTerm, isTermStored, knownTerm, recordTerm } from './terms.ts';

/** Maximum values of the u32 and u16 fields of a candidacy. */
const uptimeSecondsMax = 0xffff_ffff;
const rttMsMax = 0xffff;

/** A split brain is considered over after this long without a message from another leader. */
const splitBrainLogSuppressionMs = 10_000;

/** The values that determine a validator's election priority. */
interface Priority {
  readonly mac: Uint8Array;
  readonly uptimeS: number;
  readonly rttMs: number;
}

const priorityComparators: Record<ElectionFactor, (a: Priority, b: Priority) => number> = {
  id: (a, b) => compareBytes(a.mac, b.mac),
  uptime: (a, b) => a.uptimeS - b.uptimeS,
  latency: (a, b) => b.rttMs - a.rttMs,
};

/** Compares two validators by the configured factors in order. The MAC is unique and breaks ties. */
export const hasHigherPriority = (a: Priority, b: Priority, priorityFactors: readonly ElectionFactor[]): boolean => {
  for (const factor of [...priorityFactors, 'id'] as const) {
    const difference = priorityComparators[factor](a, b);
    if (difference !== 0) return difference > 0;
  }
  return false;
};

/**
 * Returns the validators that may have a higher priority. If the MAC is the first factor, these are the validators with
 * a higher MAC. Otherwise they are all other validators.
 */
const higherPriorityCandidates = (world: NodeActorWorld, members: Members): string[] => {
  const isMacPrimaryFactor = world.config.parameters.electionPriority[0] === 'id';
  return members.validators
    .filter(
      ({ name, mac }) =>
        name !== world.identity.name && (!isMacPrimaryFactor || compareBytes(mac, world.identity.mac) > 0),
    )
    .map(({ name }) => name);
};

/** This validator won an election, but must not claim the term. */
class TermNotStoredError extends IsochronError {
  constructor(term: number, reason: string) {
    super('TERM_NOT_STORED', 503, `cannot claim term ${term}: ${reason}`, { details: { term } });
  }
}

// ── Effects ─────────────────────────────────────────────────────────────────

/** Returns this validator's current priority. */
const ownPriority = ({ clock, config, facts, identity }: NodeActorWorld): Priority => ({
  mac: identity.mac,
  uptimeS: Math.min(uptimeSecondsMax, Math.floor((clock.elapsed() - config.startedAtMs) / 1000)),
  rttMs: Math.min(rttMsMax, Math.round(facts.get(clockFact)?.rttMs ?? 0)),
});

const electionEffects = (world: NodeActorWorld): EffectsOf<typeof electionMachine> => {
  const { bus, clock, config, identity, log, metrics } = world;
  const sign = (message: UnsignedMessage) => signMessage(message, identity.cluster, identity.sign);
  const signCandidacy = (type: 'election' | 'answer', term: number) => {
    const { uptimeS, rttMs } = ownPriority(world);
    return sign({ type, from: identity.mac, term, uptimeS, rttMs });
  };
  const splitBrainLog = createBurstLog(log, clock, splitBrainLogSuppressionMs);
  let lastAnnouncement = { term: 0, atMs: Number.NEGATIVE_INFINITY };
  const fitnessMonitor = new FitnessMonitor(world);
  const leaderProbe = new LeaderProbe(world);
  return {
    // A leader counts as alive if any validator got its heartbeat within two heartbeat intervals. That is too short to
    // include the last heartbeat before this validator's own timeout.
    pollValidators: ({ term }) => pollLeaderAndTerms(world, term, 2 * config.parameters.heartbeatIntervalMs),
    probeLeader: (params) => void leaderProbe.run(params).then((event) => event && world.self.send(event)),
    sendHeartbeats: ({ term }: { readonly term: number }, signal: AbortSignal) => {
      let seq = 0;
      const sendHeartbeat = () => {
        seq += 1;
        const timestampMs = Math.max(0, Math.floor(clusterNow(world)));
        bus.say('election.heartbeat', sign({ type: 'heartbeat', from: identity.mac, term, seq, timestampMs }));
      };
      every(clock, config.parameters.heartbeatIntervalMs, sendHeartbeat, signal);
    },
    watchTerms: ({ term }, signal, send) => {
      const leadership = { term, sinceMs: clock.elapsed(), signal, send };
      const review = () => void reviewLeadership(world, leadership, fitnessMonitor.fitness);
      every(clock, config.parameters.electionTimeoutMs, review, signal);
    },
    watchFitness: (_input, signal, send) =>
      fitnessMonitor.watch(signal, (fitness) => send({ type: 'fitness.changed', fitness })),
    watchEpoch: ({ term }, signal, send) => {
      let isReported = false;
      const checkEpoch = () => {
        const epochsAhead = measureEpochsAhead(world, term);
        if (epochsAhead === undefined) return;
        const { epochs, mayStep } = epochsAhead;
        if (mayStep || !isReported) log.warn(mayStep ? 'epoch_ahead' : 'epoch_too_far_ahead', { epochs, term });
        isReported = true;
        if (mayStep) send({ type: 'epoch.ahead' });
      };
      every(clock, config.parameters.electionTimeoutMs, checkEpoch, signal);
    },
    storeTerm: ({ term }) => recordTerm(world, term),
    storeClaim: async ({ term, fitness }) => {
      if (isEpochTooFarAhead(world)) throw new TermNotStoredError(term, 'this validator is too far ahead');
      if (fitness !== 'full') recordTerm(world, term);
      else if (!tryStore(world, () => claimTerm(world, term)))
        throw new TermNotStoredError(term, 'it could not be stored');
    },
    reportElected: ({ term }) => log.info('head_won', { term }),
    broadcastCoordinator: ({ term }) => {
      const nowMs = clock.elapsed();
      // Messages from other nodes trigger this broadcast, so it is limited to one per heartbeat interval in each term.
      if (term === lastAnnouncement.term && nowMs - lastAnnouncement.atMs < config.parameters.heartbeatIntervalMs)
        return;
      lastAnnouncement = { term, atMs: nowMs };
      bus.say('election.coordinator', sign({ type: 'coordinator', clusterHead: identity.mac, term }));
    },
    sendCandidacy: ({ term, higherPriorityPeers }: ElectionParams) => {
      log.info('election_started', { term, rivals: higherPriorityPeers.length });
      for (const peer of higherPriorityPeers) bus.tell(peer, 'election.election', signCandidacy('election', term));
    },
    replyToCandidate: ({ name, term }: PeerParams) => bus.tell(name, 'election.answer', signCandidacy('answer', term)),
    countSplitBrain: ({ name, term }: PeerParams) => {
      metrics.count('split_brain_total');
      splitBrainLog.warn('split_brain', { reason: 'two_heads', rival: name, term });
    },
  };
};

interface Leadership {
  readonly term: number;
  /** The monotonic time at which the term began. */
  readonly sinceMs: number;
  readonly signal: AbortSignal;
  readonly send: (event: ElectionEvent) => void;
}

/** Polls other members, and tells the leader if it must step down or claim a new term. */
const reviewLeadership = async (world: NodeActorWorld, leadership: Leadership, fitness: Fitness): Promise<void> => {
  const { clock, config, log } = world;
  const { term, sinceMs, signal, send } = leadership;
  const [replies, successor] = await Promise.all([pollAsLeader(world), findFitterValidator(world, fitness)]);
  if (signal.aborted) return;
  if (successor !== undefined) {
    log.warn('leader_stepped_down', { term, successor });
    return send({ type: 'successor.found' });
  }
  if (chooseLeaderTime(world).witnesses.length > 0) return send({ type: 'clock.behind' });
  const leadingMs = clock.elapsed() - sinceMs;
  // A node that remembers this term from before this leader's restart rejects its beacons as replays.
  const isTermReused =
    !isTermStored(world) &&
    leadingMs > config.parameters.beaconTimeoutMs &&
    replies.some((reply) => reply.term === term && !reply.synchronized);
  const highestSeenTerm = Math.max(highestTerm(world, replies), isTermReused ? term + 1 : 0);
  if (highestSeenTerm <= term || leadingMs < preemptionDelayMs(world)) return;
  // Wait for two heartbeats first. If the leader of the later term is alive, this node then follows it instead.
  clock.after(2 * config.parameters.heartbeatIntervalMs, () => {
    if (!signal.aborted) send({ type: 'term.seen', term: highestSeenTerm });
  });
};

/** Returns a validator that can do more of the leader's job. */
const findFitterValidator = async (world: NodeActorWorld, ownFitness: Fitness): Promise<string | undefined> => {
  if (ownFitness === 'full') return undefined;
  const names = otherValidators(world).map(({ name }) => name);
  const replies = await pollElections(world, names);
  const isFitter = (reply: ElectionReply | undefined): boolean =>
    reply !== undefined && fitnessLevels.indexOf(reply.fitness) > fitnessLevels.indexOf(ownFitness);
  return names[replies.findIndex(isFitter)];
};

/**
 * Number of beacon intervals, per validator, that a leader waits before it preempts a competing leader. Devices need
 * only two beacons to synchronise. The value is much higher so that terms grow slowly, and a node that was offline for
 * a month still accepts the current term (see the rate limit in `terms.ts`).
 */
const beaconsBeforePreemption = 12;

/**
 * Returns how long a leader waits before overtaking a later term that others have seen, in ms.
 *
 * Two leaders without a NATS server receive only each other's UDP beacons, so neither steps down. If each claimed a
 * later term immediately, no device would receive two beacons from the same term. If neither did, a device in range of
 * only the older leader could not follow anyone. The leaders therefore take turns.
 */
const preemptionDelayMs = (world: NodeActorWorld): number => {
  const { bus, config, facts, identity } = world;
  const clock = facts.get(clockFact);
  const followsOtherLeader = clock?.synchronized === true && clock.head !== identity.name;
  if (bus.status().type === 'connected' || !followsOtherLeader) return 0;
  return beaconsBeforePreemption * config.parameters.beaconIntervalMs * (otherValidators(world).length + 1);
};

// ── Incoming messages ──

const electionReceivers = (world: NodeActorWorld): ReceiversOf<typeof electionMachine> => {
  const { config, identity, clock } = world;
  const priorityFactors = config.parameters.electionPriority;
  /** The last heartbeat from each validator, used to reject replays. */
  const lastHeartbeats = new Map<string, { readonly term: number; readonly seq: number }>();
  const isReplayed = (name: string, term: number, seq: number): boolean => {
    const lastHeartbeat = lastHeartbeats.get(name);
    return (
      lastHeartbeat !== undefined &&
      (term < lastHeartbeat.term || (term === lastHeartbeat.term && seq <= lastHeartbeat.seq))
    );
  };

  const outranksSelf = ({ member, message }: VerifiedMessage<ElectionMessage | ElectionAnswer>) =>
    hasHigherPriority(
      { mac: member.mac, uptimeS: message.uptimeS, rttMs: message.rttMs },
      ownPriority(world),
      priorityFactors,
    );
  const leaderEvent = (name: string, term: number, { isAnnouncement }: { readonly isAnnouncement: boolean }) =>
    ({ type: 'leader.seen', name, term, atMs: clock.elapsed(), isAnnouncement }) as const;

  const verifyClaim = <T extends ClaimTopic>(message: BusMessage<T>) => {
    const verification = verifyBusMessage(world, message);
    if ('refused' in verification) return verification;
    return checkClaimedTerm(world, verification.member, (verification.message as TermClaim).term) ?? verification;
  };

  return {
    'election.heartbeat': (message, { context }) => {
      const verification = verifyClaim(message);
      if ('refused' in verification) return verification;
      const { name } = verification.member;
      const { term, seq } = verification.message;
      if (isReplayed(name, term, seq)) return refuse('replayed');
      lastHeartbeats.set(name, { term, seq });
      if (term >= context.term) return leaderEvent(name, term, { isAnnouncement: false });
      return isLeader(context, identity.name) ? { type: 'staleLeader.seen', name, term } : refuse('stale_term');
    },
    'election.coordinator': (message, { context }) => {
      const verification = verifyClaim(message);
      if ('refused' in verification) return verification;
      const { term } = verification.message;
      if (term > context.term) return leaderEvent(verification.member.name, term, { isAnnouncement: true });
      return refuse(term < context.term ? 'stale_term' : 'replayed');
    },
    'election.election': (message, { context }) => {
      const verification = verifyClaim(message);
      if ('refused' in verification) return verification;
      const { term } = verification.message;
      // A candidate for an old term has not seen this leader yet. It needs no reply, because the next heartbeat informs
      // it.
      if (term <= context.term && isLeader(context, identity.name)) return refuse('stale_term');
      if (!canClaimNextTerm(world, term)) return refuse('implausible_term');
      return {
        type: 'candidacy.received',
        name: verification.member.name,
        term,
        hasHigherPriority: outranksSelf(verification),
      };
    },
    'election.answer': (message, { context }) => {
      const verification = verifyBusMessage(world, message);
      if ('refused' in verification) return verification;
      const { name, role } = verification.member;
      const { term } = verification.message;
      if (role !== 'validator') return refuse('not_a_validator');
      if (term !== nextTerm(context)) return refuse('unasked');
      if (!outranksSelf(verification)) return refuse('weaker');
      return { type: 'candidacy.answered', name, term };
    },
  };
};

type ClaimTopic = 'election.heartbeat' | 'election.coordinator' | 'election.election';
type TermClaim = Heartbeat | CoordinatorMessage | ElectionMessage;

const isLeader = ({ leader }: ElectionContext, self: string): boolean => leader?.name === self;

// ── Definition ──────────────────────────────────────────────────────────────

export const election = defineNodeActor({
  name: 'election',
  machine: electionMachine,
  input: (world) => {
    const { parameters } = world.config;
    const { heartbeatIntervalMs, electionTimeoutMs, answerTimeoutMs, coordinatorTimeoutMs, holdDownMs } = parameters;
    return {
      self: world.identity.name,
      rank: world.identity.rank ?? Number.NaN,
      timing: { heartbeatIntervalMs, electionTimeoutMs, answerTimeoutMs, coordinatorTimeoutMs, holdDownMs },
      term: knownTerm(world),
      jitter: world.random.fraction(),
    };
  },
  effects: electionEffects,
  receives: electionReceivers,
  hears: (world) => [
    hears(membersFact, (members) =>
      members === null
        ? undefined
        : { type: 'membership.updated', higherPriorityPeers: higherPriorityCandidates(world, members) },
    ),
    hears(clockFact, ({ synchronized }) => ({ type: 'clock.updated', synchronized })),
  ],
  states: (state) => [
    state(leaderFact, (snapshot): LeaderFact | null => {
      const { leader } = snapshot.context;
      return leader === null ? null : { ...leader, self: snapshot.hasTag('leading') };
    }),
  ],
  answers: ({ clock, config }): AnswersOf<typeof electionMachine> => ({
    'election.get': ({ value, context }, _request, { stateMs }): ElectionReply => {
      const { fitness, leader, term, hadLeader, leaderSeenAtMs, self } = context;
      const state: string = typeof value === 'string' ? value : (Object.keys(value)[0] ?? '');
      const silentMs = isLeader(context, self) ? 0 : Math.round(clock.elapsed() - leaderSeenAtMs);
      const headSilentMs = leader === null ? null : silentMs;
      const clusterHead = leader?.name ?? null;
      const uptimeMs = Math.round(clock.elapsed() - config.startedAtMs);
      return { clusterHead, term, state, sinceMs: stateMs, hadHead: hadLeader, headSilentMs, fitness, uptimeMs };
    },
  }),
  operable: ['operator.stepDown'],
});
