/**
 * Model of the election statechart. The validator under test has rank 1, between a higher-priority peer (rank 2) and a
 * lower-priority peer (rank 0). Each peer can become a candidate, lead, stop responding and return, with an older,
 * equal or newer term.
 */
import {
  type ElectionContext,
  type ElectionEvent,
  electionMachine,
  type PollResult,
} from '../../../machines/election.ts';
import { nextTerm, rankOf, roundOf, termOf } from '../../../protocol/messages.ts';
import { fitnessLevels } from '../../../protocol/time/verbs.ts';
import { isIn, model, type Step } from './model.ts';

const self = 'validator-1';
const higherPeer = 'validator-2';
const lowerPeer = 'validator-0';
const rank = 1;
const others = [
  { name: lowerPeer, rank: 0 },
  { name: higherPeer, rank: 2 },
] as const;

const timing = {
  heartbeatIntervalMs: 400,
  electionTimeoutMs: 1_200,
  answerTimeoutMs: 300,
  coordinatorTimeoutMs: 450,
  holdDownMs: 3_600,
};
const input = { self, rank, timing, term: 0, jitter: 0.5 };

/** The expected length of each delay in milliseconds. */
const waitsMs: Readonly<Record<string, number>> = {
  discoveryTimeout: 2_400,
  pollInterval: 300,
  heartbeatOverdue: 440,
  electionTimeout: 1_200,
  answerTimeout: 300,
  coordinatorTimeout: 450,
  // A jitter of 0.5 adds half of the 25 % spread.
  holdDown: 4_050,
  stablePeriod: 115_200,
  isolationTimeout: 14_400,
};
const holdDownFactors = [1, 2, 8, 32];

// ── Events ──

/** Messages from a leader with a later term (heartbeat or announcement), the current leader, and an older leader. */
const leaderMessages = ({ term, leader, leaderSeenAtMs }: ElectionContext): ElectionEvent[] => {
  const heard = (name: string, of: number, isAnnouncement = false): ElectionEvent => ({
    type: 'leader.seen',
    name,
    term: of,
    atMs: leaderSeenAtMs + 1,
    isAnnouncement,
  });
  const known = others.find((other) => rankOf(term) === other.rank && leader?.name !== self);
  const round = roundOf(term);
  return [
    ...others.flatMap((other) => [
      heard(other.name, termOf(round + 1, other.rank)),
      heard(other.name, termOf(round + 1, other.rank), true),
    ]),
    ...(known === undefined ? [] : [heard(known.name, term)]),
    ...(round === 0
      ? []
      : [false, true].map((isAnnouncement) => heard(higherPeer, termOf(round - 1, 2), isAnnouncement))),
  ];
};

/** Candidates for the next round and the one after it. The effects compute `hasHigherPriority` from MAC, uptime or latency. */
const candidates = ({ term }: ElectionContext): ElectionEvent[] => {
  const round = roundOf(term);
  return others.flatMap(({ name, rank: of }) =>
    [1, 2].map((further): ElectionEvent => {
      const candidacy = termOf(round + further, of);
      return { type: 'candidacy.received', name, term: candidacy, hasHigherPriority: name === higherPeer };
    }),
  );
};

const emptyPoll: PollResult = { isLeaderAlive: false, isColdStart: false, isIsolated: false, term: 0 };
const polls = ({ term }: ElectionContext): PollResult[] => {
  const later = termOf(roundOf(term) + 1, 2);
  return [
    emptyPoll,
    { ...emptyPoll, isColdStart: true },
    { ...emptyPoll, isColdStart: true, term: later },
    { ...emptyPoll, isLeaderAlive: true, term: later },
    { ...emptyPoll, term: later },
    { ...emptyPoll, isIsolated: true },
    { ...emptyPoll, isIsolated: true, term: later },
  ];
};

// ── Invariants ──

/** The timeout of each state, and the states that it can lead to. */
const timeouts: readonly { readonly state: string; readonly delay: string; readonly to: readonly string[] }[] = [
  { state: 'starting', delay: 'discoveryTimeout', to: ['checking'] },
  { state: 'starting.waitingToRetry', delay: 'pollInterval', to: ['starting.polling'] },
  { state: 'following.heartbeat', delay: 'electionTimeout', to: ['checking'] },
  { state: 'following.takeover', delay: 'holdDown', to: ['electing', 'claiming', 'following'] },
  { state: 'isolated', delay: 'isolationTimeout', to: ['electing', 'claiming'] },
  { state: 'isolated.waitingToRetry', delay: 'pollInterval', to: ['isolated.polling'] },
  { state: 'electing', delay: 'answerTimeout', to: ['claiming'] },
  { state: 'waiting', delay: 'coordinatorTimeout', to: ['checking'] },
  { state: 'abstaining', delay: 'electionTimeout', to: ['starting'] },
];

type ElectionStep = Step<ElectionContext>;
const waits = (step: ElectionStep, delay: string): boolean => step.waits.some((wait) => wait.delay === delay);
const termsPassedTo = ({ acts }: ElectionStep, effect: string): readonly number[] =>
  acts.filter((act) => act.effect === effect).map(({ params }) => (params as { term: number }).term);
const receivedTerm = ({ event }: ElectionStep): number => (event.type === 'leader.seen' ? event.term : Number.NaN);
const enters = ({ before, after }: ElectionStep, state: string): boolean => isIn(after, state) && !isIn(before, state);
const passiveStates = ['unconfigured', 'starting', 'abstaining'];
const same = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);

export const election = model<typeof electionMachine>({
  machine: electionMachine,
  inputs: [input],
  events: (context) => [
    { type: 'membership.updated', higherPriorityPeers: [] },
    { type: 'membership.updated', higherPriorityPeers: [higherPeer] },
    { type: 'clock.updated', synchronized: true },
    { type: 'clock.updated', synchronized: false },
    ...leaderMessages(context),
    { type: 'staleLeader.seen', name: higherPeer, term: termOf(Math.max(roundOf(context.term) - 1, 0), 2) },
    ...[context.leaderSeenAtMs, -1].flatMap((leaderSeenAtMs) =>
      [[lowerPeer], [higherPeer]].map(
        (absentPeers) => ({ type: 'leader.gone', leaderSeenAtMs, term: context.term, absentPeers }) as const,
      ),
    ),
    ...candidates(context),
    { type: 'candidacy.answered', name: higherPeer, term: nextTerm(context) },
    { type: 'term.seen', term: context.term },
    { type: 'term.seen', term: termOf(roundOf(context.term) + 1, 2) },
    { type: 'epoch.ahead' },
    { type: 'clock.behind' },
    { type: 'successor.found' },
    ...fitnessLevels.map((fitness) => ({ type: 'fitness.changed', fitness }) as const),
    { type: 'operator.stepDown' },
  ],
  outcomes: (context) => ({
    pollValidators: { done: polls(context), failed: [new Error('no answer')] },
    storeClaim: { done: [undefined], failed: [new Error('the disk is full')] },
  }),
  equivalenceClass: ({ leader, hadLeader, synchronized, higherPriorityPeers, term, flaps, fitness, hasAbstained }) =>
    // A faulty validator behaves the same whatever its flaps, clock and peers are.
    fitness !== 'full'
      ? [fitness, hasAbstained, leader?.name === self].join()
      : [
          leader?.name,
          leader?.term === term,
          hadLeader,
          synchronized,
          higherPriorityPeers.length,
          Math.min(roundOf(term), 1),
          Math.min(flaps, 1),
        ].join(),
  tags: {
    starting: ['seeking'],
    following: ['settled'],
    checking: ['seeking'],
    isolated: ['seeking'],
    electing: ['seeking'],
    waiting: ['seeking'],
    claiming: ['seeking'],
    abstaining: ['seeking'],
    leading: ['leading', 'settled'],
  },
  invariants: [
    {
      description: 'the term never decreases, and hadHead is never reset',
      holds: ({ before, after }) =>
        after.context.term >= before.context.term &&
        (after.context.hadLeader || !(before.context.hadLeader || after.context.leader !== null)),
    },
    {
      description: 'leadership begins only after a later term with its own rank was persisted',
      holds: (step) => {
        const { before, event, after } = step;
        if (!enters(step, 'leading'))
          return isIn(after, 'leading') || termsPassedTo(step, 'reportElected').length === 0;
        const { term } = after.context;
        const isStored = event.type === 'xstate.done.actor.claim' && term === nextTerm(before.context);
        return isStored && rankOf(term) === rank && same(termsPassedTo(step, 'reportElected'), [term]);
      },
    },
    {
      description: 'the persisted term is the one that is then claimed',
      holds: (step) => {
        const stored = termsPassedTo(step, 'storeClaim');
        return same(stored, enters(step, 'claiming') ? [nextTerm(step.after.context)] : []);
      },
    },
    {
      description: 'only a leader sends leader messages, and only in its own term',
      holds: (step) =>
        ['broadcastCoordinator', 'sendHeartbeats', 'watchTerms'].every((effect) =>
          termsPassedTo(step, effect).every((term) => isIn(step.after, 'leading') && term === step.after.context.term),
        ) &&
        (!enters(step, 'leading') ||
          ['broadcastCoordinator', 'sendHeartbeats', 'watchTerms'].every(
            (effect) => termsPassedTo(step, effect).length === 1,
          )),
    },
    {
      description: 'it reports itself as the leader only while leading or claiming a later term',
      holds: ({ after }) =>
        after.context.leader?.name === self
          ? isIn(after, 'leading') || isIn(after, 'claiming')
          : !isIn(after, 'leading'),
    },
    {
      description: 'a follower follows another validator in the latest known term',
      holds: ({ after: { at, context } }) =>
        !isIn({ at }, 'following') || (context.leader?.term === context.term && context.leader.name !== self),
    },
    {
      description: 'a leader with a later term is followed from any state, and its term is persisted',
      holds: (step) =>
        !(receivedTerm(step) > step.before.context.term) ||
        (isIn(step.after, 'following') &&
          step.after.context.leader?.term === receivedTerm(step) &&
          same(termsPassedTo(step, 'storeTerm'), [receivedTerm(step)])),
    },
    {
      description: 'a leader with an older term is ignored',
      holds: (step) =>
        !(receivedTerm(step) < step.before.context.term) ||
        (same(step.before.at, step.after.at) && same(step.before.context, step.after.context)),
    },
    {
      description: 'heartbeats from the current leader do not stop an election, and are followed in every other state',
      holds: (step) => {
        const { before, after } = step;
        const { leader, term } = before.context;
        if (receivedTerm(step) !== term) return true;
        // A leader that was presumed dead has sent a message again.
        if (leader === null) return isIn(after, 'following');
        if (isIn(before, 'electing') || isIn(before, 'claiming')) return same(before, after);
        return (
          isIn(after, 'following') &&
          after.context.leaderSeenAtMs === step.event.atMs &&
          termsPassedTo(step, 'storeTerm').length === 0
        );
      },
    },
    {
      description: 'every heartbeat restarts the election timeout, but only a new leader restarts the hold-down',
      holds: (step) => {
        const { before, after, event } = step;
        if (event.type !== 'leader.seen' || !isIn(after, 'following')) return true;
        const isOlder = receivedTerm(step) < before.context.term;
        const isHead = !isIn(before, 'following') || receivedTerm(step) > before.context.term;
        const due = isOlder ? [] : ['electionTimeout', 'heartbeatOverdue', ...(isHead ? ['holdDown'] : [])];
        return same(step.waits.map(({ delay }) => delay).sort(), due);
      },
    },
    {
      description: 'every delay matches the configured timing',
      holds: ({ waits, after }) =>
        waits.every(({ delay, ms }) => {
          const factor = delay === 'holdDown' ? holdDownFactors[after.context.flaps]! : 1;
          return ms === waitsMs[delay]! * factor;
        }),
    },
    {
      description: 'leadership lost without a handover counts as a flap, and only a stable period resets the count',
      holds: ({ before, event, after }) => {
        const { flaps, higherPriorityPeers } = before.context;
        const isDeposed = isIn(before, 'leading') && event.type === 'leader.seen' && isIn(after, 'following');
        if (isDeposed)
          return (
            after.context.flaps === flaps + (event.isAnnouncement && higherPriorityPeers.includes(event.name) ? 0 : 1)
          );
        const isStable =
          event.type.startsWith('xstate.after.stablePeriod.') ||
          (event.type.startsWith('xstate.after.holdDown.') && isIn(after, 'following'));
        return after.context.flaps === (isStable ? 0 : flaps);
      },
    },
    {
      description: 'an isolated validator checks for a leader as soon as any member replies',
      holds: ({ before, event, after }) => {
        if (!isIn(before, 'isolated') || !event.type.endsWith('.actor.poll')) return true;
        const isReached = event.type.startsWith('xstate.done.') && !(event.output as PollResult).isIsolated;
        return isIn(after, isReached ? 'checking' : 'isolated.waitingToRetry');
      },
    },
    {
      description:
        'a validator that could lead replies to lower-priority candidates, and never to higher-priority ones',
      holds: ({ before, event, acts }) => {
        const isDue =
          event.type === 'candidacy.received' &&
          !event.hasHigherPriority &&
          (before.context.fitness === 'full' || isIn(before, 'leading')) &&
          !passiveStates.some((state) => isIn(before, state));
        return acts.filter(({ effect }) => effect === 'replyToCandidate').length === (isDue ? 1 : 0);
      },
    },
    {
      description: 'a leader announces itself to a lower-priority candidate, unless its own term has been overtaken',
      holds: (step) => {
        const { before, event, after } = step;
        if (!isIn(before, 'leading') || event.type !== 'candidacy.received') return true;
        if (event.hasHigherPriority) return isIn(after, 'leading') && step.acts.length === 0;
        const isPassed = roundOf(event.term) > roundOf(before.context.term) + 1;
        return isPassed
          ? isIn(after, 'claiming') && after.context.term === event.term
          : isIn(after, 'leading') && termsPassedTo(step, 'broadcastCoordinator').length === 1;
      },
    },
    {
      description: 'a leader claims a later term if and only if members have seen a later one',
      holds: ({ before, event, after }) =>
        !isIn(before, 'leading') ||
        event.type !== 'term.seen' ||
        (event.term > before.context.term
          ? isIn(after, 'claiming') && after.context.term === event.term
          : isIn(after, 'leading')),
    },
    {
      description: 'a leader steps down for a successor, and claims a new term to step its clock',
      holds: ({ before, event, after }) =>
        !isIn(before, 'leading') ||
        ((event.type !== 'successor.found' || (isIn(after, 'abstaining') && after.context.leader === null)) &&
          (event.type !== 'clock.behind' || isIn(after, 'claiming'))),
    },
    {
      description: 'a faulty validator never takes over from a live leader because of its priority',
      holds: ({ before, event, after }) =>
        !event.type.startsWith('xstate.after.holdDown.') ||
        before.context.fitness === 'full' ||
        isIn(after, 'following'),
    },
    {
      description: 'two concurrent leaders are counted as split brain, but a handover is not',
      holds: ({ before, event, acts }) => {
        const isSplit =
          isIn(before, 'leading') &&
          (event.type === 'staleLeader.seen' ||
            (event.type === 'leader.seen' && !event.isAnnouncement && event.term > before.context.term));
        return acts.filter(({ effect }) => effect === 'countSplitBrain').length === (isSplit ? 1 : 0);
      },
    },
    {
      description: 'it becomes a candidate only after polling the others or waiting out a timeout',
      holds: (step) => {
        const stands = step.acts.filter(({ effect }) => effect === 'sendCandidacy').length > 0;
        if (!stands) return !enters(step, 'electing');
        const { type } = step.event;
        return (
          type.endsWith('.actor.poll') ||
          type === 'leader.gone' ||
          /^xstate\.after\.(holdDown|isolationTimeout)\./.test(type)
        );
      },
    },
    {
      description: 'it announces its next term to higher-priority validators, and waits for them if there are any',
      holds: ({ acts, after, event }) =>
        acts
          .filter(({ effect }) => effect === 'sendCandidacy')
          .every(({ params }) => {
            const { term, higherPriorityPeers } = params as { term: number; higherPriorityPeers: readonly string[] };
            const isRight =
              term === nextTerm(after.context) && same(higherPriorityPeers, after.context.higherPriorityPeers);
            const rivals = higherPriorityPeers.filter((name) => !event.absentPeers?.includes(name));
            return isRight && isIn(after, rivals.length === 0 ? 'claiming' : 'electing');
          }),
    },
    {
      description: 'it replaces a live lower-priority leader only once its clock is synchronised',
      holds: ({ before, event, acts }) => {
        if (!event.type.startsWith('xstate.after.holdDown.')) return true;
        const { synchronized, leader, higherPriorityPeers } = before.context;
        const mayStand = synchronized && leader !== null && !higherPriorityPeers.includes(leader.name);
        return acts.some(({ effect }) => effect === 'sendCandidacy') === mayStand;
      },
    },
    {
      description: 'a follower watches its epoch for each new leader, and claims a term if the epoch is ahead',
      holds: (step) => {
        const { before, event, after } = step;
        if (event.type === 'epoch.ahead')
          return isIn(before, 'following') ? isIn(after, 'claiming') : same(before, after);
        const hasNewLeader =
          isIn(after, 'following') && (enters(step, 'following') || after.context.term > before.context.term);
        return same(termsPassedTo(step, 'watchEpoch'), hasNewLeader ? [after.context.term] : []);
      },
    },
    {
      description: 'it keeps a leader that others can still reach, and drops one that no validator can reach',
      holds: ({ before, event, after }) => {
        if (!isIn(before, 'checking') || !event.type.endsWith('.actor.poll')) return true;
        const isAlive = event.type.startsWith('xstate.done.') && (event.output as PollResult).isLeaderAlive;
        const { fitness, hasAbstained } = before.context;
        const mustAbstain = fitness === 'none' || (fitness === 'time' && !hasAbstained);
        if (event.type.startsWith('xstate.done.') && !isAlive && mustAbstain)
          return isIn(after, 'abstaining') && after.context.leader === null && after.context.hasAbstained;
        if (
          event.type.startsWith('xstate.done.') &&
          (event.output as PollResult).isIsolated &&
          before.context.flaps > 0
        )
          return isIn(after, 'isolated') && after.context.leader === null;
        return isAlive
          ? isIn(after, 'starting') && same(after.context.leader, before.context.leader)
          : after.context.leader === null && (isIn(after, 'electing') || isIn(after, 'claiming'));
      },
    },
    {
      description: 'after a start it elects immediately only on a cold start, and otherwise checks for a leader first',
      holds: ({ before, event, after }) => {
        if (!isIn(before, 'starting')) return true;
        if (event.type.startsWith('xstate.after.discoveryTimeout.')) return isIn(after, 'checking');
        const mayElect = event.type === 'xstate.done.actor.poll' && (event.output as PollResult).isColdStart;
        return (isIn(after, 'electing') || isIn(after, 'claiming')) === mayElect;
      },
    },
    {
      description: 'it adopts the highest term from every poll',
      holds: ({ event, after }) =>
        event.type !== 'xstate.done.actor.poll' || after.context.term >= (event.output as PollResult).term,
    },
    {
      description: 'it does not lead if it cannot persist a term, and looks for a leader before retrying',
      holds: ({ before, event, after }) =>
        (event.type !== 'xstate.error.actor.claim' || isIn(after, 'abstaining')) &&
        (!isIn(before, 'abstaining') || event.type.startsWith('leader.') || isIn(after, 'abstaining')
          ? true
          : isIn(after, 'starting')),
    },
    {
      description: 'a leader that steps down clears the leader and looks for a new one',
      holds: ({ before, event, after }) =>
        !isIn(before, 'leading') ||
        event.type !== 'operator.stepDown' ||
        (isIn(after, 'starting') && after.context.leader === null),
    },
    {
      description: 'every transient state starts a timeout on entry, and the timeout leads to the expected state',
      holds: (step) =>
        timeouts.every(({ state, delay, to }) => {
          if (enters(step, state)) return waits(step, delay);
          const isOver = isIn(step.before, state) && step.event.type.startsWith(`xstate.after.${delay}.`);
          if (!isOver) return true;
          return to.some((next) => isIn(step.after, next)) && (!isIn(step.after, state) || waits(step, delay));
        }),
    },
    {
      description: 'it polls the other validators on entering a polling state, and at no other time',
      holds: (step) => {
        const asks = step.acts.filter(({ effect }) => effect === 'pollValidators').length;
        return (
          asks === (['starting.polling', 'isolated.polling', 'checking'].some((state) => enters(step, state)) ? 1 : 0)
        );
      },
    },
    {
      description: 'after a start it waits to retry if the poll does not allow an election',
      holds: ({ before, event, after }) =>
        !isIn(before, 'starting') ||
        !event.type.endsWith('.actor.poll') ||
        isIn(after, 'starting.waitingToRetry') ||
        isIn(after, 'electing') ||
        isIn(after, 'claiming'),
    },
    {
      description: 'a leader announces itself to a leader with an older term',
      holds: (step) =>
        !isIn(step.before, 'leading') ||
        step.event.type !== 'staleLeader.seen' ||
        (isIn(step.after, 'leading') && termsPassedTo(step, 'broadcastCoordinator').length === 1),
    },
    {
      description: 'it stays unconfigured until the validators are known, and retains membership and clock updates',
      holds: ({ before, event, after }) => {
        const { higherPriorityPeers, synchronized } = after.context;
        if (event.type === 'membership.updated')
          return !isIn(after, 'unconfigured') && same(higherPriorityPeers, event.higherPriorityPeers);
        if (event.type === 'clock.updated') return synchronized === event.synchronized && same(before.at, after.at);
        return (
          same(higherPriorityPeers, before.context.higherPriorityPeers) && synchronized === before.context.synchronized
        );
      },
    },
    {
      description: 'a follower probes its leader when a heartbeat is overdue, and at no other time',
      holds: ({ before: { context }, event, acts }) =>
        same(
          acts.filter(({ effect }) => effect === 'probeLeader').map(({ params }) => params),
          event.type.startsWith('xstate.after.heartbeatOverdue.')
            ? [{ ...context.leader, leaderSeenAtMs: context.leaderSeenAtMs }]
            : [],
        ),
    },
    {
      description: 'only a fit and stable follower acts on evidence, and only if no heartbeat has arrived since',
      holds: ({ before, event, after }) => {
        if (event.type !== 'leader.gone') return true;
        const { fitness, flaps, leaderSeenAtMs } = before.context;
        const isCurrent = isIn(before, 'following') && event.leaderSeenAtMs === leaderSeenAtMs;
        return isCurrent && fitness === 'full' && flaps === 0
          ? after.context.leader === null && (isIn(after, 'electing') || isIn(after, 'claiming'))
          : same(before, after);
      },
    },
    {
      description: 'a validator counts as absent for one election only',
      holds: ({ after }) => isIn(after, 'electing') || after.context.absentPeers.length === 0,
    },
    {
      description: 'a new leader starts its stable period',
      holds: (step) => waits(step, 'stablePeriod') === enters(step, 'leading'),
    },
  ],
});
