/**
 * The messages that applications using `isochron/inspect` send to the web UI server, and that the server forwards to
 * the browser (docs/health.md#your-own-programs). Their actors use the same envelopes as cluster actors.
 *
 * A program is one run of such an application, and an envelope is one inspection event of one of its actors.
 */
import { z } from 'zod';
import { liveEnvelopeSchema, previewSchema } from '../supervisor/verbs.ts';

const idSchema = z.string().min(1).max(128);

export const programSchema = z.object({
  id: idSchema,
  name: z.string().max(256),
  /** Where the application runs: `node`, `browser`, or `file` for a machine that is simulated from its source file. */
  runtime: z.string().max(32),
  pid: z.int().optional(),
  startedAtMs: z.number(),
  /** Whether the application reports its own exit, unless it is killed. */
  tellsEnd: z.boolean().optional(),
});
/** One run of an inspected application. */
export type Program = z.infer<typeof programSchema>;

export const programExitSchema = z.object({
  /** The process exit code. */
  code: z.int(),
  /** The last uncaught error. */
  error: z.unknown().optional(),
});
/** How an application exited, as reported by the application itself. */
export type ProgramExitReport = z.infer<typeof programExitSchema>;

export const programEnvelopeSchema = liveEnvelopeSchema.extend({
  /** The actor ID, as `<program>/<number>`. */
  actor: idSchema,
  /** Number of this actor's preceding steps that were dropped by rate limiting. */
  dropped: z.int().optional(),
  /** For `@xstate.event`: the sending actor, or `page` for the web UI. Absent if other application code sent it. */
  source: idSchema.optional(),
  /** For `@xstate.snapshot`: the names of the actions that ran. */
  actions: z.array(z.string()).optional(),
  /**
   * For a machine simulated from a file: the error that the event would have caused. The event was therefore not
   * delivered.
   */
  refusal: z.string().optional(),
  /** For `@xstate.actor`: its name, its parent actor, and the key of its statechart definition if it has one. */
  name: z.string().optional(),
  parent: idSchema.optional(),
  definition: z.string().optional(),
  /** Added by the web UI server: the step's sequence number for this actor, and the name of the event's sender. */
  number: z.int().optional(),
  sender: z.string().optional(),
});
export type ProgramEnvelope = z.infer<typeof programEnvelopeSchema>;

export const reportSchema = z.object({
  program: programSchema,
  /** Serialised machines, each sent once. The keys start with the program ID. */
  definitions: z.record(z.string(), z.unknown()).default({}),
  envelopes: z.array(programEnvelopeSchema),
  /** A sequence number for deduplication, because the final reports may be sent twice. */
  number: z.int().optional(),
  /** How the application exited. Only the final report has this field. */
  end: programExitSchema.optional(),
});
export type Report = z.infer<typeof reportSchema>;

/** A run as shown in the web UI. */
export interface ProgramView extends Program {
  readonly isConnected: boolean;
  /** The end time on the web UI server's clock. */
  readonly endedAtMs?: number | undefined;
  readonly end?: ProgramExitReport | undefined;
  /** The web UI server exited first, so the outcome of the run is unknown. */
  readonly isCutOff?: boolean | undefined;
  /** The run ended before the web UI server started. */
  readonly isRestored?: boolean | undefined;
}

/** An update for the browser. The first update has the full state, and later ones have only changes. */
export interface ProgramUpdate {
  readonly programs: readonly ProgramView[];
  readonly definitions: Readonly<Record<string, unknown>>;
  readonly envelopes: readonly ProgramEnvelope[];
  /** IDs of evicted applications and actors. */
  readonly forgotten: readonly string[];
}

/** An event that the web UI sends to an application's actor. */
export const programEventSchema = z.object({
  actor: idSchema,
  event: z.looseObject({ type: z.string().min(1).max(256) }),
});
export type ProgramEvent = z.infer<typeof programEventSchema>;

/**
 * A message to an application. If `preview` is set, the event is not delivered. Instead, the application replies with
 * the event's effect and the same `preview` number.
 */
export interface ProgramMessage extends ProgramEvent {
  readonly preview?: number;
}

export const previewReplySchema = z.object({
  preview: z.int(),
  /** What the event would do, or the error that it would cause. */
  found: z.union([previewSchema, z.object({ error: z.string() })]),
});
export type PreviewReply = z.infer<typeof previewReplySchema>;

/** What keeps a machine's recorded steps from being replayed in a test. */
export interface ReplayLimits {
  /** Whether the machine has history states or sends to its children, neither of which a recorded state includes. */
  readonly needsStart?: boolean;
  /** Why no recording of the machine can be replayed. */
  readonly obstacle?: string | undefined;
}
