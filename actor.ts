/**
 * The `isochron/actor` entry point, for modules that define isolated actors. Each thread or process loads such a module
 * again on every start, so this entry point omits the bus, the store and the logger that `isochron` loads.
 */

export { IsochronError } from './protocol/errors.ts';
export { deadline, delay, every } from './runtime/clock/timing.ts';
export { now } from './runtime/core/attribution.ts';
export { callerOf } from './runtime/core/caller.ts';
export {
  type ActorDefinition,
  type ActorWorld,
  anyDefinition,
  defineActor,
  type EffectsOf,
  hears,
  noticesOf,
  type Refusal,
  refuse,
  type Send,
} from './runtime/core/define.ts';
export { StartDeclinedError } from './runtime/core/errors.ts';
export { type Fact, fact } from './runtime/core/facts.ts';
export { action, activity, task } from './runtime/core/placeholder.ts';
export type { Recipient } from './runtime/core/recipient.ts';
export { transfer } from './runtime/isolation/transfer.ts';
export { defineJob, type JobOptions, type JobRun } from './runtime/jobs/defineJob.ts';
export type { JobDefinition } from './runtime/jobs/job.ts';
export type { Notice } from './runtime/system/notices.ts';
export { ask, defineMessage, defineVerb, type OwnMessage, type OwnVerb, say } from './runtime/system/userVerbs.ts';
