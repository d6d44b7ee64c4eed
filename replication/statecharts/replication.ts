/**
 * The `replication` statechart, which syncs a replica with the server in rounds. Local changes are stored and queued
 * before this machine learns of them, so none of its states blocks the user. Its effects are in replica/actors.ts.
 *
 *   connecting ──▶ fetching ▶ awaitingScan ▶ detecting ▶ resolving ▶ applying ▶ pushing ──▶ inSync
 *     ▲  │              ▲                                                                     │
 *     │  └─▶ offline    └────────────────────── local or remote change ───────────────────────┘
 *     └──retryDelay──┘◀── any state, when the connection is lost or a step fails
 */
import { assign, setup } from 'xstate';
import { action, activity, task } from '../../runtime/core/definition/placeholder.ts';
import { backoffMs } from '../../timing/backoff.ts';
import { type Failure, reportFailure } from './failure.ts';

type ReplicationInput = {
  readonly retryMinMs: number;
  readonly retryMaxMs: number;
  /** Polling interval when no events arrive, in ms. */
  readonly pollIntervalMs: number;
  /** Whether the initial scan is complete, or unnecessary because there is no folder. */
  readonly isScanned: boolean;
};
export type ReplicationContext = ReplicationInput & {
  /** Number of failures since the last complete round. */
  readonly failures: number;
  /** Whether something changed during this round, so that another one is needed. */
  readonly needsRound: boolean;
};
type ReplicationEvent =
  /** The connection to the server was lost. */
  | { readonly type: 'connection.lost' }
  /** Another replica has published something. */
  | { readonly type: 'remote.changed' }
  /** A local change has been queued. */
  | { readonly type: 'changes.queued' }
  /** The `folder` actor has completed a full scan. */
  | { readonly type: 'folder.scanned' }
  /** The conflict resolver has no more work. */
  | { readonly type: 'conflicts.resolved' }
  /** An operator starts a round, or a connection attempt while offline. */
  | { readonly type: 'operator.sync' };
/** The result of a step: whether work remains for the next round. */
export type StepResult = { readonly hasMoreWork: boolean };
export type ConflictDetectionResult = StepResult & { readonly conflicts: number };

const replicationSetup = setup({
  types: {
    input: {} as ReplicationInput,
    context: {} as ReplicationContext,
    events: {} as ReplicationEvent,
    tags: {} as 'online' | 'equal',
  },
  actors: {
    watchConnection: activity(),
    connect: task(),
    fetch: task<StepResult>(),
    detect: task<ConflictDetectionResult>(),
    apply: task<StepResult>(),
    push: task<StepResult>(),
  },
  actions: {
    notifyResolver: action(),
    reportFailure: action<Failure>(),
    reportRound: action(),
    countFailure: assign(({ context }) => ({ failures: context.failures + 1 })),
    resetFailures: assign({ failures: 0 }),
    markScanned: assign({ isScanned: true, needsRound: true }),
    requestRound: assign({ needsRound: true }),
    startRound: assign({ needsRound: false }),
    requestRoundIfUnfinished: assign(({ context }, { hasMoreWork }: StepResult) => ({
      needsRound: context.needsRound || hasMoreWork,
    })),
  },
  guards: {
    isScanned: ({ context }) => context.isScanned,
    needsRound: ({ context }) => context.needsRound,
    hasConflicts: (_, { conflicts }: ConflictDetectionResult) => conflicts > 0,
  },
  delays: {
    retryDelay: ({ context: { failures, retryMinMs, retryMaxMs } }) =>
      backoffMs(failures, { minMs: retryMinMs, maxMs: retryMaxMs }),
    pollDelay: ({ context }) => context.pollIntervalMs,
    /** Timeout for the conflict resolver, longer than any resolution takes. */
    resolveTimeout: 10_000,
  },
});

const toOffline = { target: '#replication.offline', actions: [reportFailure] } as const;

const trackUnfinished = {
  type: 'requestRoundIfUnfinished',
  params: ({ event }: { event: { readonly output: StepResult } }) => event.output,
} as const;

export const replicationMachine = replicationSetup.createMachine({
  id: 'replication',
  description:
    'Syncs a replica with the server in rounds: it fetches remote changes, has conflicts resolved, writes the results to the folder and sends local changes.',
  context: ({ input }) => ({ ...input, failures: 0, needsRound: false }),
  initial: 'connecting',
  on: {
    'folder.scanned': { actions: 'markScanned' },
    'changes.queued': { actions: 'requestRound' },
    'remote.changed': { actions: 'requestRound' },
    'operator.sync': { actions: 'requestRound' },
  },
  states: {
    connecting: {
      description: 'Connects to the server and joins the sync group.',
      invoke: { id: 'connect', src: 'connect', onDone: 'online', onError: toOffline },
    },
    offline: {
      description: 'The server is unreachable. Local changes are queued and sent after reconnecting.',
      entry: 'countFailure',
      after: { retryDelay: 'connecting' },
      on: { 'operator.sync': 'connecting' },
    },
    online: {
      tags: 'online',
      invoke: { id: 'watchConnection', src: 'watchConnection' },
      initial: 'fetching',
      on: { 'connection.lost': 'offline' },
      states: {
        fetching: {
          description: '1. Fetches new changes from other replicas.',
          entry: 'startRound',
          invoke: {
            id: 'fetch',
            src: 'fetch',
            onDone: { target: 'awaitingScan', actions: trackUnfinished },
            onError: toOffline,
          },
        },
        awaitingScan: {
          description: '2. Waits until the initial scan has queued the local changes.',
          always: { guard: 'isScanned', target: 'detecting' },
        },
        detecting: {
          description: '3. Compares vector clocks to detect conflicts.',
          invoke: {
            id: 'detect',
            src: 'detect',
            onDone: [
              {
                guard: { type: 'hasConflicts', params: ({ event }) => event.output },
                target: 'resolving',
                actions: trackUnfinished,
              },
              { target: 'applying', actions: trackUnfinished },
            ],
            onError: toOffline,
          },
        },
        resolving: {
          description: '4. Waits for the conflict resolver.',
          entry: 'notifyResolver',
          on: { 'conflicts.resolved': 'applying' },
          after: { resolveTimeout: 'applying' },
        },
        applying: {
          description: '5. Writes remote changes to the folder.',
          invoke: {
            id: 'apply',
            src: 'apply',
            onDone: { target: 'pushing', actions: trackUnfinished },
            onError: toOffline,
          },
        },
        pushing: {
          description: '6. Sends local changes.',
          invoke: {
            id: 'push',
            src: 'push',
            onDone: { target: 'inSync', actions: [trackUnfinished, 'resetFailures', 'reportRound'] },
            onError: toOffline,
          },
        },
        inSync: {
          description: 'In sync. Waits for local or remote changes.',
          // The tag `equal` means that the replica is in sync with the server.
          tags: 'equal',
          always: { guard: 'needsRound', target: 'fetching' },
          after: { pollDelay: 'fetching' },
        },
      },
    },
  },
});
