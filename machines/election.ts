/**
 * Statechart of leader election: the bully algorithm with fencing terms. The wire protocol calls the leader `head`.
 *
 * Terms. A term is round · 256 + rank. A validator persists a term before it sends any message that uses it, so two
 * validators never claim the same term, even during a network partition. In every state, a validator that receives a
 * message from a leader with a newer term follows that leader.
 *
 * Failure detection. A follower probes a leader whose heartbeat is overdue. If that shows the leader to be gone, the
 * follower starts an election at once, and does not wait for replies from absent validators. Without such evidence, it
 * waits for `electionTimeoutMs`.
 *
 * Hold-down. The live validator with the highest priority leads. A validator that has just started follows for
 * `holdDownMs` first, so that a crash-looping validator does not take over repeatedly. Only a cold start of the cluster
 * skips this wait. The absence of a leader does not prove a cold start, because a killed leader can restart before the
 * others notice. `election.get` therefore also reports `hadHead`: whether the validator has known any leader since it
 * started.
 *
 * Preemption. A higher-priority validator can replace a live leader. Heartbeats from that leader must not end the
 * candidacy; only a newer term does. Otherwise the handover would fail whenever a validator with an even higher
 * priority is down, because waiting for its reply takes longer than a heartbeat interval.
 *
 * Flap damping. A validator that loses leadership without a handover has probably lost its link, and may lose it again.
 * Each such loss lengthens its hold-down until it has been stable for a long time. If it then cannot reach any member,
 * it also waits in `isolated` before electing itself, because a term claimed during the outage would depose the leader
 * as soon as the link returns. Trade-off: if all other members really are down, it takes over later.
 *
 * Epoch catch-up. A follower that is ahead of the cluster time claims the next term, regardless of its priority, so
 * that the cluster adopts its time. A higher-priority validator then takes over again after its hold-down.
 *
 * Fitness. A validator that cannot do a leader's whole job, for example on a full disk, steps down for a fitter one. It
 * neither answers candidates nor takes over. If it can still send beacons, it leads as a last resort, once it has
 * abstained from one election and still finds no leader. Only such a leader may use a term that it could not persist.
 *
 * Replay protection. Followers remember the sequence number of the last heartbeat in a term, and reject heartbeats with
 * the same or a lower number.
 */
import { assign, setup } from 'xstate';
import { nextTerm, roundOf } from '../protocol/messages.ts';
import type { Fitness } from '../protocol/time/verbs.ts';
import { action, activity, task } from '../runtime/core/definition/placeholder.ts';
import { narrowEvent } from './assertedEvent.ts';

export interface ElectionTiming {
  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  readonly answerTimeoutMs: number;
  readonly coordinatorTimeoutMs: number;
  readonly holdDownMs: number;
}
export type ElectionInput = {
  /** This validator's name. */
  readonly self: string;
  /** This validator's unique number, which is encoded in every term that it claims. */
  readonly rank: number;
  readonly timing: ElectionTiming;
  /** The highest term that this validator has used or seen, read from the store, or 0 if there is none. */
  readonly term: number;
  /** A random number in [0, 1) that staggers the hold-down of validators that started together. */
  readonly jitter: number;
};
export type Leader = { readonly name: string; readonly term: number };
export type ElectionContext = ElectionInput & {
  /** Validators that may have a higher priority. They get a chance to reply before this validator claims a term. */
  readonly higherPriorityPeers: readonly string[];
  /** Validators that are known to be gone during this election, and therefore cannot reply. */
  readonly absentPeers: readonly string[];
  readonly leader: Leader | null;
  /** Monotonic time of the last message from the leader. */
  readonly leaderSeenAtMs: number;
  /**
   * Whether this incarnation has ever known a leader. Reporting it tells a restarted peer that this is not a cold
   * start.
   */
  readonly hadLeader: boolean;
  readonly synchronized: boolean;
  /** How many times this validator has recently lost leadership without a handover. */
  readonly flaps: number;
  /** How much of a leader's job this validator can do: all of it (`full`), only beacons (`time`), or `none`. */
  readonly fitness: Fitness;
  /** Whether this validator has left an election to the others since it last knew a leader. */
  readonly hasAbstained: boolean;
};

/** The combined replies of the other validators to a poll. */
export type PollResult = {
  /** Some validator has recently received a heartbeat from a leader whose term is at least this validator's term. */
  readonly isLeaderAlive: boolean;
  /** Every other validator replied, and none has known a leader since it started. */
  readonly isColdStart: boolean;
  /** The cluster has other validators, but no member replied. */
  readonly isIsolated: boolean;
  /** The highest plausible term that any member reported. A returning validator must not claim an older term. */
  readonly term: number;
};

export type LeaderGoneEvent = {
  readonly type: 'leader.gone';
  /** The time of the heartbeat that was the last one when the probe began. */
  readonly leaderSeenAtMs: number;
  /** The highest plausible term that any member reported. */
  readonly term: number;
  readonly absentPeers: readonly string[];
};

export type ElectionEvent =
  /** A verified membership lists the validators. */
  | { readonly type: 'membership.updated'; readonly higherPriorityPeers: readonly string[] }
  /** The cluster clock has changed. Only a synchronised validator may replace a live leader. */
  | { readonly type: 'clock.updated'; readonly synchronized: boolean }
  /** A heartbeat has arrived from a leader, or a new leader has announced itself (`isAnnouncement`). */
  | {
      readonly type: 'leader.seen';
      readonly name: string;
      readonly term: number;
      readonly atMs: number;
      readonly isAnnouncement: boolean;
    }
  /** A probe has shown that the leader is disconnected or has restarted. */
  | LeaderGoneEvent
  /** Another validator is still sending heartbeats in an older term (split brain). */
  | { readonly type: 'staleLeader.seen'; readonly name: string; readonly term: number }
  /** Another validator has started an election. */
  | {
      readonly type: 'candidacy.received';
      readonly name: string;
      readonly term: number;
      readonly hasHigherPriority: boolean;
    }
  /** A higher-priority validator has replied to this validator's candidacy. */
  | { readonly type: 'candidacy.answered'; readonly name: string; readonly term: number }
  /** Some members have seen this term, so they will not follow a leader with an older one. */
  | { readonly type: 'term.seen'; readonly term: number }
  /** This follower is ahead of the leader, and the cluster time may be stepped forward to it. */
  | { readonly type: 'epoch.ahead' }
  /** The clocks of other members show that this leader's time is behind. Only a new term can step it forward. */
  | { readonly type: 'clock.behind' }
  /** A fault has limited what this validator can do as leader, or has ended. */
  | { readonly type: 'fitness.changed'; readonly fitness: Fitness }
  /** Another validator can do more of the leader's job than this leader. */
  | { readonly type: 'successor.found' }
  /** An operator makes the leader step down. */
  | { readonly type: 'operator.stepDown' };

export type TermParams = { readonly term: number };
export type ClaimParams = TermParams & { readonly fitness: Fitness };
export type PeerParams = { readonly name: string; readonly term: number };
export type ProbeParams = PeerParams & { readonly leaderSeenAtMs: number };
export type ElectionParams = { readonly term: number; readonly higherPriorityPeers: readonly string[] };

/** A heartbeat is overdue after this many heartbeat intervals. The margin allows for network jitter. */
const overdueFactor = 1.1;
/** Jitter lengthens the hold-down by up to this fraction. */
const holdDownJitter = 0.25;
/** The hold-down after zero, one, two, and three or more flaps, in multiples of `holdDownMs`. */
const holdDownFactors = [1, 2, 8, 32] as const;
const flapsMax = holdDownFactors.length - 1;
/** A leader's flap count is reset after this many multiples of `holdDownMs`. */
export const stablePeriodFactor = 32;
/**
 * How long a flapping validator waits in `isolated`, in multiples of `holdDownMs`. In every timing preset, the wait
 * ends before the holdover expires and the node would discard its keys.
 */
const isolationTimeoutFactor = 4;

const peerParams = ({ event }: { event: PeerParams }): PeerParams => ({ name: event.name, term: event.term });
const pollResult = ({ event }: { event: { readonly output: PollResult } }): PollResult => event.output;
const currentTerm = ({ context }: { context: ElectionContext }): TermParams => ({ term: context.term });
const probeParams = ({ context: { leader, term, leaderSeenAtMs } }: { context: ElectionContext }): ProbeParams => ({
  name: leader?.name ?? '',
  term,
  leaderSeenAtMs,
});
const candidacyParams = ({ context }: { context: ElectionContext }): ElectionParams => ({
  term: nextTerm(context),
  higherPriorityPeers: context.higherPriorityPeers,
});

const election = setup({
  types: {
    input: {} as ElectionInput,
    context: {} as ElectionContext,
    events: {} as ElectionEvent,
    tags: {} as 'settled' | 'leading' | 'seeking',
  },
  actors: {
    pollValidators: task<PollResult, TermParams>(),
    /** Persists the term that this validator is about to claim. The task fails if the validator must not lead. */
    storeClaim: task<void, ClaimParams>(),
    /** Periodically checks how much of a leader's job this validator can do. */
    watchFitness: activity(),
    sendHeartbeats: activity<TermParams>(),
    /** Periodically asks members for a later term, a later time, and a successor if this leader needs one. */
    watchTerms: activity<TermParams>(),
    /** Periodically compares this follower's epoch with the time of the leader. */
    watchEpoch: activity<TermParams>(),
  },
  actions: {
    storeTerm: action<TermParams>(),
    probeLeader: action<ProbeParams>(),
    reportElected: action<TermParams>(),
    broadcastCoordinator: action<TermParams>(),
    sendCandidacy: action<ElectionParams>(),
    replyToCandidate: action<PeerParams>(),
    countSplitBrain: action<PeerParams>(),

    updatePeers: assign(({ event }) => ({
      higherPriorityPeers: narrowEvent(event, 'membership.updated').higherPriorityPeers,
    })),
    updateClockStatus: assign(({ event }) => ({
      synchronized: narrowEvent(event, 'clock.updated').synchronized,
    })),
    followLeader: assign(({ event }) => {
      const { name, term, atMs: leaderSeenAtMs } = narrowEvent(event, 'leader.seen');
      return { leader: { name, term }, term, leaderSeenAtMs, hadLeader: true, hasAbstained: false };
    }),
    updateFitness: assign(({ event }) => ({ fitness: narrowEvent(event, 'fitness.changed').fitness })),
    recordAbstention: assign({ hasAbstained: true }),
    updateTerm: assign(({ context }, { term }: TermParams) => ({ term: Math.max(context.term, term) })),
    clearLeader: assign({ leader: null }),
    recordAbsentPeers: assign(({ event }) => ({ absentPeers: narrowEvent(event, 'leader.gone').absentPeers })),
    clearAbsentPeers: assign({ absentPeers: [] }),
    /** Counts a loss of leadership as a flap, unless a higher-priority validator announced a deliberate takeover. */
    countFlap: assign(({ context: { flaps, higherPriorityPeers }, event }) => {
      const { name, isAnnouncement } = narrowEvent(event, 'leader.seen');
      return { flaps: isAnnouncement && higherPriorityPeers.includes(name) ? flaps : Math.min(flaps + 1, flapsMax) };
    }),
    resetFlaps: assign({ flaps: 0 }),
    /** After a failed claim, this validator must not report itself as the leader. Any other known leader is kept. */
    clearOwnLeadership: assign(({ context: { leader, self } }) => ({ leader: leader?.name === self ? null : leader })),
    claimTerm: assign(({ context }) => {
      const term = nextTerm(context);
      return { term, leader: { name: context.self, term }, hadLeader: true };
    }),
  },
  guards: {
    isNewerLeader: ({ context, event }) => {
      const { term } = narrowEvent(event, 'leader.seen');
      return term > context.term || (term === context.term && context.leader === null);
    },
    /**
     * Checks whether the message has the current term. That never happens in `leading`, because a term encodes the rank
     * of its owner.
     */
    isCurrentLeader: ({ context, event }) => narrowEvent(event, 'leader.seen').term === context.term,
    /**
     * Checks for an orderly handover, in which the new leader announces itself. If a heartbeat arrives first instead,
     * both validators were leading at the same time.
     */
    isHandOver: ({ context, event }) => {
      const { term, isAnnouncement } = narrowEvent(event, 'leader.seen');
      return isAnnouncement && term > context.term;
    },
    isLaterTerm: ({ context, event }) => narrowEvent(event, 'term.seen').term > context.term,
    /**
     * Checks whether a lower-priority candidate has seen a later term than this leader's. If so, the leader must claim
     * a new term, or the members that saw the later term will not follow it. The `+ 1` allows for the round that every
     * candidate adds when it starts an election.
     */
    isCandidateAhead: ({ context, event }) => {
      const { term, hasHigherPriority } = narrowEvent(event, 'candidacy.received');
      return !hasHigherPriority && roundOf(term) > roundOf(context.term) + 1;
    },
    isLowerPriority: ({ event }) => !narrowEvent(event, 'candidacy.received').hasHigherPriority,
    outranksCandidate: ({ context, event }) =>
      context.fitness === 'full' && !narrowEvent(event, 'candidacy.received').hasHigherPriority,
    mustAbstain: ({ context: { fitness, hasAbstained } }) =>
      fitness === 'none' || (fitness === 'time' && !hasAbstained),
    hasHighestPriority: ({ context }) =>
      context.higherPriorityPeers.every((name) => context.absentPeers.includes(name)),
    /** No heartbeat has arrived since the probe began, and this validator has neither a fault nor an unstable link. */
    mayElectAtOnce: ({ context: { fitness, flaps, leaderSeenAtMs }, event }) =>
      narrowEvent(event, 'leader.gone').leaderSeenAtMs === leaderSeenAtMs && fitness === 'full' && flaps === 0,
    mayTakeOver: ({ context: { fitness, higherPriorityPeers, leader, synchronized } }) =>
      fitness === 'full' && synchronized && leader !== null && !higherPriorityPeers.includes(leader.name),
    isLeaderAlive: (_, { isLeaderAlive }: PollResult) => isLeaderAlive,
    hasReachedMember: (_, { isIsolated }: PollResult) => !isIsolated,
    isFlappingAndIsolated: ({ context }, { isIsolated }: PollResult) => isIsolated && context.flaps > 0,
    isColdStart: (_, { isColdStart }: PollResult) => isColdStart,
  },
  delays: {
    discoveryTimeout: ({ context }) => 2 * context.timing.electionTimeoutMs,
    pollInterval: ({ context }) => context.timing.answerTimeoutMs,
    heartbeatOverdue: ({ context }) => Math.round(overdueFactor * context.timing.heartbeatIntervalMs),
    electionTimeout: ({ context }) => context.timing.electionTimeoutMs,
    answerTimeout: ({ context }) => context.timing.answerTimeoutMs,
    coordinatorTimeout: ({ context }) => context.timing.coordinatorTimeoutMs,
    holdDown: ({ context: { timing, flaps, jitter } }) =>
      timing.holdDownMs * (holdDownFactors[flaps] ?? 1) * (1 + holdDownJitter * jitter),
    stablePeriod: ({ context }) => context.timing.holdDownMs * stablePeriodFactor,
    isolationTimeout: ({ context }) => context.timing.holdDownMs * isolationTimeoutFactor,
  },
});

const updateTerm = {
  type: 'updateTerm',
  params: ({ event }: { event: { readonly output: PollResult } }) => ({ term: event.output.term }),
} as const;
const replyToCandidate = { type: 'replyToCandidate', params: peerParams } as const;
const followLeader = ['followLeader', { type: 'storeTerm', params: currentTerm }] as const;
const announceLeadership = { type: 'broadcastCoordinator', params: currentTerm } as const;
const countSplitBrain = { type: 'countSplitBrain', params: peerParams } as const;
const adoptSeenTerm = {
  type: 'updateTerm',
  params: ({ event }: { event: TermParams }): TermParams => ({ term: event.term }),
} as const;

/** Builds the child states that poll the other validators repeatedly, and leave for `target` once `guard` passes. */
const pollingStates = (
  guard: 'isColdStart' | 'hasReachedMember',
  target: '#election.electing' | '#election.checking',
) =>
  ({
    initial: 'polling',
    states: {
      polling: {
        invoke: {
          id: 'poll',
          src: 'pollValidators',
          input: currentTerm,
          onDone: [
            { guard: { type: guard, params: pollResult }, target, actions: updateTerm },
            { target: 'waitingToRetry', actions: updateTerm },
          ],
          onError: 'waitingToRetry',
        },
      },
      waitingToRetry: { after: { pollInterval: 'polling' } },
    },
  }) as const;

export const electionMachine = election.createMachine({
  id: 'election',
  description:
    'Elects the live validator with the highest priority as leader (cluster head), using the bully algorithm. When heartbeats stop, a follower asks its peers whether the leader is alive (`checking`), and announces its candidacy (`electing`). It does so at once if a probe shows that the leader is gone. Unless a higher-priority validator answers, it stores a new term (`claiming`) and leads. A follower also takes over if it outranks the leader after a waiting period (`holdDown`), or at once if its epoch is ahead, because epochs must never decrease. A recently deposed leader that reaches no member waits in `isolated`. A validator with a fault, such as a full disk, leaves the leadership to the others (`abstaining`).',
  context: ({ input }) => ({
    ...input,
    higherPriorityPeers: [],
    absentPeers: [],
    leader: null,
    leaderSeenAtMs: 0,
    hadLeader: false,
    synchronized: false,
    flaps: 0,
    fitness: 'full',
    hasAbstained: false,
  }),
  initial: 'unconfigured',
  invoke: { id: 'fitnessWatch', src: 'watchFitness' },
  on: {
    'fitness.changed': { actions: 'updateFitness' },
    'membership.updated': { actions: 'updatePeers' },
    'clock.updated': { actions: 'updateClockStatus' },
    'leader.seen': [
      { guard: 'isNewerLeader', target: '.following', actions: followLeader },
      { guard: 'isCurrentLeader', target: '.following', actions: 'followLeader' },
    ],
    'candidacy.received': { guard: 'outranksCandidate', actions: replyToCandidate },
  },
  states: {
    unconfigured: {
      description: 'Waits for a membership that lists the validators.',
      on: {
        'membership.updated': { target: 'starting', actions: 'updatePeers' },
        'candidacy.received': {},
      },
    },
    starting: {
      description: 'Looks for an existing leader. Starts an election immediately only on a cold start of the cluster.',
      tags: 'seeking',
      after: { discoveryTimeout: 'checking' },
      on: { 'candidacy.received': {} },
      ...pollingStates('isColdStart', '#election.electing'),
    },
    following: {
      description:
        'Follows the leader until its heartbeats stop. A higher-priority validator takes over after its hold-down period.',
      tags: 'settled',
      type: 'parallel',
      states: {
        heartbeat: {
          initial: 'monitoring',
          states: {
            monitoring: {
              after: {
                heartbeatOverdue: { actions: { type: 'probeLeader', params: probeParams } },
                electionTimeout: '#election.checking',
              },
              on: {
                'leader.gone': {
                  guard: 'mayElectAtOnce',
                  target: '#election.electing',
                  actions: ['clearLeader', 'recordAbsentPeers', adoptSeenTerm],
                },
                'leader.seen': {
                  guard: 'isCurrentLeader',
                  target: 'monitoring',
                  reenter: true,
                  actions: 'followLeader',
                },
              },
            },
          },
        },
        takeover: {
          initial: 'holdDown',
          invoke: { id: 'epochWatch', src: 'watchEpoch', input: currentTerm },
          on: {
            'epoch.ahead': {
              description:
                'Takes over as leader to bring the cluster up to its own time, because cluster time is never reused.',
              target: '#election.claiming',
            },
          },
          states: {
            holdDown: {
              after: {
                holdDown: [
                  { guard: 'mayTakeOver', target: '#election.electing' },
                  { target: 'holdDown', reenter: true, actions: 'resetFlaps' },
                ],
              },
            },
          },
        },
      },
    },
    checking: {
      description: 'Heartbeats have stopped. Asks the other validators whether they can still reach a leader.',
      tags: 'seeking',
      invoke: {
        id: 'poll',
        src: 'pollValidators',
        input: currentTerm,
        onDone: [
          {
            guard: { type: 'isLeaderAlive', params: pollResult },
            target: 'starting',
            actions: updateTerm,
          },
          { guard: 'mustAbstain', target: 'abstaining', actions: ['clearLeader', updateTerm] },
          {
            guard: { type: 'isFlappingAndIsolated', params: pollResult },
            target: 'isolated',
            actions: ['clearLeader', updateTerm],
          },
          { target: 'electing', actions: ['clearLeader', updateTerm] },
        ],
        onError: { target: 'electing', actions: 'clearLeader' },
      },
    },
    isolated: {
      description: 'Recently lost leadership and cannot reach any member. Waits to reconnect before electing itself.',
      tags: 'seeking',
      after: { isolationTimeout: 'electing' },
      ...pollingStates('hasReachedMember', '#election.checking'),
    },
    electing: {
      description: 'Announces its candidacy and waits for a reply from any higher-priority validator.',
      tags: 'seeking',
      entry: { type: 'sendCandidacy', params: candidacyParams },
      exit: 'clearAbsentPeers',
      always: { guard: 'hasHighestPriority', target: 'claiming' },
      after: { answerTimeout: 'claiming' },
      on: {
        'candidacy.answered': 'waiting',
        'leader.seen': [{ guard: 'isNewerLeader', target: 'following', actions: followLeader }, {}],
      },
    },
    waiting: {
      description: 'A higher-priority validator has replied. Waits for it to become the leader.',
      tags: 'seeking',
      after: { coordinatorTimeout: 'checking' },
    },
    claiming: {
      description: 'Persists the new term before announcing itself as leader.',
      tags: 'seeking',
      invoke: {
        id: 'claim',
        src: 'storeClaim',
        input: ({ context }) => ({ term: nextTerm(context), fitness: context.fitness }),
        onDone: 'leading',
        onError: { target: 'abstaining', actions: 'clearOwnLeadership' },
      },
      // As in `electing`, heartbeats from the leader that is being replaced are ignored.
      on: { 'leader.seen': [{ guard: 'isNewerLeader', target: 'following', actions: followLeader }, {}] },
    },
    abstaining: {
      description: 'Has a fault, such as a full disk, so it lets another validator lead. Retries later if none does.',
      tags: 'seeking',
      entry: 'recordAbstention',
      after: { electionTimeout: 'starting' },
      on: { 'candidacy.received': {} },
    },
    leading: {
      description: 'Leads the cluster. Beacons are broadcast only in this state.',
      tags: ['settled', 'leading'],
      entry: ['claimTerm', { type: 'reportElected', params: currentTerm }, announceLeadership],
      invoke: [
        { id: 'heartbeats', src: 'sendHeartbeats', input: currentTerm },
        { id: 'termWatch', src: 'watchTerms', input: currentTerm },
      ],
      after: { stablePeriod: { actions: 'resetFlaps' } },
      on: {
        'leader.seen': [
          { guard: 'isHandOver', target: 'following', actions: ['countFlap', ...followLeader] },
          {
            guard: 'isNewerLeader',
            target: 'following',
            actions: [countSplitBrain, 'countFlap', ...followLeader],
          },
        ],
        'staleLeader.seen': {
          description: 'Announces this term again, so that a leader with an older term steps down.',
          actions: [countSplitBrain, announceLeadership],
        },
        'candidacy.received': [
          {
            guard: 'isCandidateAhead',
            target: 'claiming',
            actions: [replyToCandidate, adoptSeenTerm],
          },
          { guard: 'isLowerPriority', actions: [replyToCandidate, announceLeadership] },
        ],
        'term.seen': {
          description:
            'Claims a higher term, because members saw a later one during a network partition, or because the ledger has used all views of this term.',
          guard: 'isLaterTerm',
          target: 'claiming',
          actions: adoptSeenTerm,
        },
        'clock.behind': 'claiming',
        'successor.found': { target: 'abstaining', actions: 'clearLeader' },
        'operator.stepDown': { target: 'starting', actions: 'clearLeader' },
      },
    },
  },
});
