/**
 * The `folder` statechart, which detects local changes in a synced folder. Its effects are in replica/actors.ts.
 *
 *   scanning ──▶ watching ──disk.changed──▶ debouncing ──▶ scanningChanges ──▶ watching
 *     ▲  │          └──rescanDelay──▶ scanning
 *     └──┴─▶ unavailable (after a failed scan, until the retry)
 */
import { assign, setup } from 'xstate';
import { action, activity, task } from '../../runtime/core/definition/placeholder.ts';
import { type Failure, reportFailure } from './failure.ts';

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
