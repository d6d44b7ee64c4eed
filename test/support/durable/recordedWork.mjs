/**
 * The side effect of the tasks and jobs in `shipments.mjs`, and the job itself, which worker threads load from here.
 * Each run is recorded in a file, because the record must survive a killed process. `shipmentRuns.ts` reads it.
 */
import { appendFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

const { SERVICE_ROOT: root, SERVICE_NAME: service, SERVICE_RUNS: directory } = process.env;
const { defineJob } = await import(pathToFileURL(`${root}/dist/actor.js`));

const pollMs = 20;
/** Held work continues for this long after its release, so it is still running when a graceful stop begins. */
const remainingMs = 500;

const isHeld = (kind) => existsSync(join(directory, `${service}.${kind}.hold`));

/** Records the start of a run, and returns the shipment's id unless the run is aborted. */
export const runRecorded = async (run, signal) => {
  const wasHeld = isHeld(run.kind);
  appendFileSync(join(directory, 'runs.jsonl'), `${JSON.stringify({ ...run, service, wasHeld })}\n`);
  if (wasHeld) {
    while (isHeld(run.kind)) await pause(pollMs, undefined, { signal });
    await pause(remainingMs, undefined, { signal });
  }
  return run.id;
};

export const dispatch = defineJob({
  name: 'dispatch',
  module: import.meta.url,
  run: ({ id }, signal) => runRecorded({ kind: 'job', id }, signal),
});
