/** Model of the statechart that detects changes in a synced folder. */
import { type FolderContext, folderMachine } from '../../../replication/statecharts/folder.ts';
import { model, type Step } from './model.ts';
import { failsOrReturns, matchesPrediction, type Prediction } from './predictions.ts';

const input = { rescanMinMs: 5_000, rescanMaxMs: 600_000, debounceMs: 50 };
const rescanDelayByScanDuration = new Map([
  [1, input.rescanMinMs],
  [1_000, 50_000],
  [60_000, input.rescanMaxMs],
]);
const debouncing = { state: 'debouncing', delayMs: input.debounceMs };

const predictAfterScan = (state: string, { before, event }: Step<FolderContext>): Prediction<FolderContext> => {
  const context: FolderContext = { ...before.context, ...event.output };
  const watching = { state: 'watching', delayMs: rescanDelayByScanDuration.get(context.scanDurationMs) ?? 0 };
  return {
    ...(context.isDirty ? debouncing : watching),
    context,
    effects: state === 'scanning' ? ['notifyScanned'] : [],
  };
};

export const folder = model<typeof folderMachine>({
  machine: folderMachine,
  inputs: [input],
  events: () => [{ type: 'disk.changed' }, { type: 'operator.rescan' }],
  outcomes: () => ({
    scan: failsOrReturns(...Array.from(rescanDelayByScanDuration.keys(), (scanDurationMs) => ({ scanDurationMs }))),
    scanChanges: failsOrReturns(undefined),
  }),
  equivalenceClass: ({ isDirty, scanDurationMs }) => `${isDirty} ${scanDurationMs}`,
  tags: { available: ['present'] },
  invariants: [
    matchesPrediction('every change is followed by a scan, and a failed scan is retried', (state, trigger, step) => {
      if (trigger === 'disk.changed') return { ...(state === 'watching' && debouncing), context: { isDirty: true } };
      if (trigger === 'error') return { state: 'unavailable', effects: ['reportFailure'], delayMs: 2_000 };
      if (trigger === 'done') return predictAfterScan(state, step);
      const context = { isDirty: false };
      if (state === 'debouncing' && trigger === 'after')
        return { state: 'scanningChanges', context, effects: ['scanChanges'] };
      return { state: 'scanning', context, effects: state === 'unavailable' ? ['watchDisk', 'scan'] : ['scan'] };
    }),
  ],
});
