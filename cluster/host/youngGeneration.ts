/**
 * Keeps V8's young generation small while a node starts. Almost everything that loading allocates survives, so V8 would
 * grow the young generation to its maximum, and an idle node would hold 15 to 25 MB that it never needs again. After
 * the start, it may grow as usual under load.
 */
import { setFlagsFromString } from 'node:v8';

/** V8 reports an unknown flag on standard error, so the flags are set only on the version they were tested with. */
const isSupported = process.versions.node.startsWith('20.');

export const holdYoungGeneration = (): void => {
  if (!isSupported) return;
  setFlagsFromString('--semi-space-growth-factor=1');
  // A small young generation is collected more often, and each parallel collection would wake four more threads.
  setFlagsFromString('--no-parallel-scavenge');
};

export const releaseYoungGeneration = (): void => {
  if (isSupported) setFlagsFromString('--semi-space-growth-factor=2');
};
