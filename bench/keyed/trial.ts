/**
 * The child process of one trial. It generates the load for the system under test, and sends the results to its parent.
 */
import { catchUpTrial, passTrial } from './feed.ts';
import { followedTrial } from './followedRate.ts';
import { backlogTrial, lanesTrial } from './lanes.ts';
import { neighbourTrial } from './neighbour.ts';
import { overloadTrial, serviceQueueCapacity } from './overload.ts';
import type { TrialResults, WorkloadSize } from './plan.ts';
import { realisticTrial } from './realistic.ts';
import { contestants } from './rivals.ts';
import { scaleTrial } from './scale.ts';
import { smallHeapTrial } from './smallHeap.ts';
import { flushesTrial, sustainedTrial } from './sustained.ts';
import type { Storage } from './systems/isochron.ts';
import type { Trial } from './trials.ts';
import { workflowContestants } from './workflows.ts';

const { part, system, directory, size, filledStore } = JSON.parse(process.argv[2] ?? '') as Trial & {
  readonly directory: string;
  readonly size: WorkloadSize;
};

// Exiting in an orderly way runs the handlers that kill this trial's servers.
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.once(event, () => process.exit(1));

const run = (): Promise<TrialResults> => {
  if (part === 'rivals') return contestants[system]!.run(directory, size);
  if (part === 'realistic') return realisticTrial(directory, system, size);
  if (part === 'workflows') return workflowContestants[system]!.run(directory, size);
  if (part === 'sustained') return sustainedTrial(directory, system, size);
  if (part === 'flushes') return flushesTrial(directory, system, size);
  if (part === 'neighbour') return neighbourTrial(directory, system, size);
  if (part === 'heap') return smallHeapTrial(directory, system, size);
  if (part === 'lanes') return lanesTrial(directory, system as Storage, size);
  if (part === 'backlog') return backlogTrial(directory, system as Storage, size);
  if (part === 'catchUp') return catchUpTrial(filledStore!);
  if (part === 'pass') return passTrial(filledStore!);
  if (part === 'followed') return followedTrial(directory, system as Storage, size);
  if (part === 'scale') return scaleTrial(directory, system as Storage, size);
  return overloadTrial(directory, system as Storage, size, part === 'capacity' ? serviceQueueCapacity : undefined);
};

process.send?.(await run(), undefined, {}, () => process.exit());
