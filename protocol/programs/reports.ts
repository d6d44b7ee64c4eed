/**
 * What programs with `isochron/inspect` report to the page's server, and what that passes on to the page
 * (docs/health.md#your-own-programs). An actor is told in the same envelopes as one of a cluster.
 */
import { z } from 'zod';
import { liveEnvelopeSchema, previewSchema } from '../supervisor/verbs.ts';

const id = z.string().min(1).max(128);

export const programSchema = z.object({
  id,
  name: z.string().max(256),
  /** `node`, `browser` or `file`. */
  runtime: z.string().max(32),
  pid: z.int().optional(),
  startedAtMs: z.number(),
  /** It says so when it ends, unless it is killed. */
  tellsEnd: z.boolean().optional(),
});
/** One run of a program. */
export type Program = z.infer<typeof programSchema>;

export const programEndSchema = z.object({
  /** Exit code of its process. */
  code: z.int(),
  /** The last error that nobody caught. */
  error: z.unknown().optional(),
});
/** How a program ended, in its own last words. */
export type ProgramEndReport = z.infer<typeof programEndSchema>;

export const programEnvelopeSchema = liveEnvelopeSchema.extend({
  /** `<program>/<number>` */
  actor: id,
  /** Steps of this actor that were left out before this one, because they came too fast. */
  dropped: z.int().optional(),
  /** Of an `@xstate.event`: the actor that sent the event, or `page`. Missing when other code of the program did. */
  source: id.optional(),
  /** Of an `@xstate.snapshot`: actions that ran, by name. */
  actions: z.array(z.string()).optional(),
  /** Of a played machine: why the event did not reach it. The machine would have thrown this. */
  refusal: z.string().optional(),
  /** Of an `@xstate.actor`: its name, the actor that started it, and the key of its definition if it has a statechart. */
  name: z.string().optional(),
  parent: id.optional(),
  definition: z.string().optional(),
  /** Added by the page's server to each step: it counts those of the actor, and names who sent the event. */
  number: z.int().optional(),
  sender: z.string().optional(),
});
export type ProgramEnvelope = z.infer<typeof programEnvelopeSchema>;

export const reportSchema = z.object({
  program: programSchema,
  /** Machines as plain data, each sent once, by keys that begin with the id of the program. */
  definitions: z.record(z.string(), z.unknown()).default({}),
  envelopes: z.array(programEnvelopeSchema),
  /** Counts the reports of a run: its last ones may come twice. */
  number: z.int().optional(),
  /** It ends with this report. */
  end: programEndSchema.optional(),
});
export type Report = z.infer<typeof reportSchema>;

/** A run as the page sees it. */
export interface ShownProgram extends Program {
  readonly isConnected: boolean;
  /** By the clock of the page's server. */
  readonly endedAtMs?: number | undefined;
  readonly end?: ProgramEndReport | undefined;
  /** The page's server ended before it, so that nobody knows how it went on. */
  readonly isCutOff?: boolean | undefined;
  /** It ended before the page's server started. */
  readonly isRestored?: boolean | undefined;
}

/** What the page gets: first everything that is known, then every change. */
export interface ProgramNews {
  readonly programs: readonly ShownProgram[];
  readonly definitions: Readonly<Record<string, unknown>>;
  readonly envelopes: readonly ProgramEnvelope[];
  /** Ids of programs and actors that are no longer kept. */
  readonly forgotten: readonly string[];
}

/** An event that the page sends to an actor of a program. */
export const programEventSchema = z.object({ actor: id, event: z.looseObject({ type: z.string().min(1).max(256) }) });
export type ProgramEvent = z.infer<typeof programEventSchema>;

/** What a program hears. With `preview`, it only answers what the event would do, under that number. */
export interface ProgramMessage extends ProgramEvent {
  readonly preview?: number;
}

export const programAnswerSchema = z.object({
  preview: z.int(),
  /** What the event would do, or the error that it would cause. */
  found: z.union([previewSchema, z.object({ error: z.string() })]),
});
export type ProgramAnswer = z.infer<typeof programAnswerSchema>;
