/** The `folder` and `replication` statecharts of a replica. Its third is `machines/conflictResolver.ts`. */
import { assign, setup } from 'xstate';
import { action, activity, task } from '../runtime/core/definition/placeholder.ts';
import { backoffMs } from '../timing/backoff.ts';

type Failure = { readonly error: unknown };
const reportFailure = {
  type: 'reportFailure',
  params: ({ event }: { event: Failure }): Failure => ({ error: event.error }),
} as const;

/**
 * Folder: detects local changes in the synced folder.
 *
 *   scanning ──▶ watching ──disk.changed──▶ debouncing ──▶ scanningChanges ──▶ watching
 *     ▲  │          └──rescanDelay──▶ scanning
 *     └──┴─▶ unavailable (after a failed scan, until the retry)
 */
type FolderInput = {
  /** Bounds of the interval between full scans, in ms. Full scans find changes that the file watcher missed. */
  readonly rescanMinMs: number;
  readonly rescanMaxMs: number;
  /** Debounce delay for file system events, in ms. */
  readonly debounceMs: number;
};
type ScanResult = { readonly scanDurationMs: number };
export type FolderContext = FolderInput & ScanResult & { readonly isDirty: boolean };
type FolderEvent =
  /** The file watcher reported a change. */
  | { readonly type: 'disk.changed' }
  /** An operator starts a full scan. */
  | { readonly type: 'operator.rescan' };

/** The delay between full scans as a multiple of their duration, so that scanning takes about 2 % of the time. */
const rescanDelayFactor = 50;

const folderSetup = setup({
  types: { input: {} as FolderInput, context: {} as FolderContext, events: {} as FolderEvent, tags: {} as 'present' },
  actors: { watchDisk: activity(), scan: task<ScanResult>(), scanChanges: task() },
  actions: {
    notifyScanned: action(),
    reportFailure: action<Failure>(),
    markDirty: assign({ isDirty: true }),
    clearDirty: assign({ isDirty: false }),
    recordScanDuration: assign((_, { scanDurationMs }: ScanResult) => ({ scanDurationMs })),
  },
  guards: { isDirty: ({ context }) => context.isDirty },
  delays: {
    rescanDelay: ({ context: { scanDurationMs, rescanMinMs, rescanMaxMs } }) =>
      Math.min(rescanMaxMs, Math.max(rescanMinMs, rescanDelayFactor * scanDurationMs)),
    debounceDelay: ({ context }) => context.debounceMs,
    retryDelay: 2_000,
  },
});

const toUnavailable = { target: '#folder.unavailable', actions: [reportFailure] } as const;

export const folderMachine = folderSetup.createMachine({
  id: 'folder',
  description:
    'Detects local changes in a synced folder. It scans the paths that the file watcher reports, and periodically scans everything to find changes that the watcher missed.',
  context: ({ input }) => ({ ...input, scanDurationMs: 0, isDirty: false }),
  initial: 'available',
  on: { 'disk.changed': { actions: 'markDirty' } },
  states: {
    available: {
      tags: 'present',
      // The watcher starts before the first scan, so that no change is missed.
      invoke: { id: 'watchDisk', src: 'watchDisk' },
      initial: 'scanning',
      on: { 'operator.rescan': '.scanning' },
      states: {
        scanning: {
          description: 'Scans every file.',
          entry: 'clearDirty',
          invoke: {
            id: 'scan',
            src: 'scan',
            onDone: {
              target: 'watching',
              actions: [{ type: 'recordScanDuration', params: ({ event }) => event.output }, 'notifyScanned'],
            },
            onError: toUnavailable,
          },
        },
        watching: {
          description: 'Waits for file system events.',
          always: { guard: 'isDirty', target: 'debouncing' },
          after: { rescanDelay: 'scanning' },
        },
        debouncing: {
          description: 'Waits briefly, so that a burst of changes is scanned together.',
          after: { debounceDelay: 'scanningChanges' },
        },
        scanningChanges: {
          description: 'Scans the paths that have changed.',
          entry: 'clearDirty',
          invoke: { id: 'scanChanges', src: 'scanChanges', onDone: 'watching', onError: toUnavailable },
        },
      },
    },
    unavailable: {
      description: 'The folder is missing or unreadable; its disk may be unmounted. No files are treated as deleted.',
      after: { retryDelay: 'available' },
      on: { 'operator.rescan': 'available' },
    },
  },
});

/**
 * Replication: syncs a replica with the server, in rounds. Local changes are stored and queued before this machine
 * learns of them, so none of its states blocks the user.
 *
 *   connecting ──▶ fetching ▶ awaitingScan ▶ detecting ▶ resolving ▶ applying ▶ pushing ──▶ inSync
 *     ▲  │              ▲                                                                     │
 *     │  └─▶ offline    └────────────────────── local or remote change ───────────────────────┘
 *     └──retryDelay──┘◀── any state, when the connection is lost or a step fails
 */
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
export type DetectResult = StepResult & { readonly conflicts: number };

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
    detect: task<DetectResult>(),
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
    hasConflicts: (_, { conflicts }: DetectResult) => conflicts > 0,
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
          tags: 'equal',
          always: { guard: 'needsRound', target: 'fetching' },
          after: { pollDelay: 'fetching' },
        },
      },
    },
  },
});
