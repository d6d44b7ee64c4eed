/** The RPC methods for inspecting and controlling a node's actors (docs/supervision.md). */

import {
  callerSchema,
  emptySchema,
  nodeRoles,
  observerRoles,
  operatorRoles,
  type RpcMethodSpec,
  type RpcMethodTable,
  supervisingRoles,
} from '../declaration.ts';
import { healthCheckSchema } from '../health.ts';
import * as z from '../lazyZod.ts';
import { actorsWithWorkMax, deadLettersMax } from './withoutSchemas.ts';

const actorIdSchema = z
  .string()
  .min(1)
  .max(400)
  .describe('A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).');
const actorKeySchema = z.string().min(1).max(128).optional().describe('The key of a keyed actor (docs/keyed.md).');
const laneSchema = z.string().min(1).max(128).describe("The exact name of a pool's lane (docs/lanes.md).");
const laneFields = {
  lane: laneSchema.optional().describe('For a job in a lane: the name of the lane.'),
  id: z.string().optional().describe('For a job in a lane: its ID within the lane.'),
};
const appliedLaneSchema = laneSchema.optional().describe('The `lane` of the request, which release 0.10 ignores.');
const eventSchema = z.looseObject({ type: z.string().max(128) });
const doneReplySchema = z.object({ done: z.literal(true) });

const stackSchema = z
  .string()
  .optional()
  .describe("The error's name and message, the application's stack frames and the error's causes.");

export const exitReasonSchema = z.object({
  type: z.enum(['normal', 'shutdown', 'killed', 'error', 'timeout', 'hung', 'outOfMemory']),
  detail: z
    .string()
    .optional()
    .describe(
      'The signal, the error code and message, the operation that timed out, or the code that blocked the event loop.',
    ),
  stack: stackSchema,
});

const supervisionSchema = z.object({
  strategy: z.enum(['one_for_one', 'one_for_all', 'rest_for_one', 'dynamic']),
  budget: z
    .object({
      intensity: z.int().describe('Maximum number of restarts within the period.'),
      periodMs: z.number(),
      remaining: z.int().describe('Number of restarts left before the supervisor escalates.'),
    })
    .optional()
    .describe('The restart budget. Absent if the supervisor has no restart limit.'),
});
export type Supervision = z.infer<typeof supervisionSchema>;

const detachedCrashSchema = z.object({
  id: z.string(),
  actor: z.string(),
  supervisorId: z.string(),
  position: z.int().optional().describe("The child's index in its supervisor's definition. Absent for an added child."),
  exit: exitReasonSchema,
  agoMs: z.number(),
});
export type DetachedCrash = z.infer<typeof detachedCrashSchema>;

const processUsageSchema = z.object({
  memoryBytes: z.number().describe('Resident set size.'),
  cpuMs: z.number().describe('CPU time since the process started.'),
  cpuPercent: z
    .number()
    .optional()
    .describe('CPU use since an earlier request, where 100 is one core. Absent if there was no recent request.'),
});
export type ProcessUsage = z.infer<typeof processUsageSchema>;

const treeNodeFieldsSchema = z.object({
  id: z.string(),
  actor: z.string(),
  label: z.string().optional().describe('For a nats-server: its name in `isochron servers`, if that differs.'),
  state: z.string(),
  value: z
    .unknown()
    .optional()
    .describe('The state value that `state` describes, if it has nested or parallel states.'),
  status: z.enum(['starting', 'running', 'restarting', 'stopping', 'stopped', 'failed']),
  restarts: z.int(),
  incarnation: z.int(),
  mailbox: z.int(),
  oldestMs: z.number().optional().describe('Age of the oldest message in the mailbox. Absent if the mailbox is empty.'),
  messages: z.int().optional().describe('Number of messages delivered to the child since it was added.'),
  loopLagMs: z
    .number()
    .optional()
    .describe(
      'For a node: the 99th percentile of event-loop lag over the last few minutes. Lag is measured only while clients are requesting it.',
    ),
  nowMs: z.number().optional().describe("For a node or the host: the machine's clock, in Unix ms."),
  checks: z.array(healthCheckSchema).optional().describe('For a node or the host: its health checks.'),
  uptimeMs: z.number(),
  isolation: z.enum(['inline', 'thread', 'process']),
  pid: z.int().nullable(),
  lastExit: exitReasonSchema.optional(),
  crashLoop: z
    .object({
      count: z.int().describe('Number of crashes in the series.'),
      durationMs: z.number().describe('Time since the first of them.'),
      detail: z.string().describe('The reason for the last one.'),
      key: z.string().optional().describe('The keyed actor that crashes.'),
    })
    .optional()
    .describe('Present while the child keeps crashing (docs/health.md).'),
  escalation: z
    .object({
      count: z.int().describe('Number of escalations so far.'),
      detail: z.string().describe('The child whose failure caused the last one, and its exit reason.'),
      agoMs: z.number(),
    })
    .optional()
    .describe('For a supervisor that has escalated a failure.'),
  dataLoss: z
    .string()
    .optional()
    .describe('Present while the child refuses events because acknowledged data is missing (docs/disasters.md).'),
  postponedMove: z
    .string()
    .optional()
    .describe('Present while running work keeps shards from moving to another process (docs/scaling.md).'),
  killedBy: z.string().optional().describe('Who requested the kill, if the last exit was a deliberate kill.'),
  lastState: z
    .string()
    .optional()
    .describe('The state the child was in when it failed. Present until the child is running again.'),
  startsInMs: z.number().optional().describe('Time until the child is restarted.'),
  hasKeys: z.boolean().optional().describe('Whether the child is a group of keyed actors, which `actor.keys` lists.'),
  storageId: z
    .string()
    .optional()
    .describe('For keyed actors that have started: an opaque ID that is equal in the processes that share them.'),
  isSingleton: z.boolean().optional().describe('Whether the child is a singleton.'),
  isPool: z.boolean().optional().describe('Whether the child is a job pool.'),
  stalledMs: z
    .number()
    .optional()
    .describe('For a pool whose jobs are waiting for a worker: the time since an attempt last started or ended.'),
  supervision: supervisionSchema.optional().describe('For a running supervisor: its strategy and restart budget.'),
  detachedCrashes: z
    .array(detachedCrashSchema)
    .optional()
    .describe('For the root: those of the last 20 crashes that are not shown as a last exit in the tree.'),
  usage: processUsageSchema.optional().describe('For a process: its memory and CPU use, if they were requested.'),
});

/** State of one child in a supervision tree. */
export interface TreeNode extends Readonly<z.infer<typeof treeNodeFieldsSchema>> {
  /** A supervisor's children. The list is empty for an actor. */
  readonly children: readonly TreeNode[];
}
export const treeNodeSchema: z.ZodType<TreeNode> = z.lazy(() =>
  treeNodeFieldsSchema.extend({ children: z.array(treeNodeSchema) }),
);

const workItemSchema = z.object({
  kind: z.string().describe('`timer`, `schedule`, `task`, `activity`, `machine` or `job`.'),
  name: z.string().describe("The event type of a timer or schedule, the name of a child's logic, or a job's ID."),
  id: z.string().optional().describe('The path of the child, or of the child machine that receives a timer.'),
  state: z
    .string()
    .describe(
      '`waiting`, `delayed`, `running`, `retrying`, `done`, `failed` or `cancelled`. A job is `working` if its process does not say whether it is waiting or running.',
    ),
  dueMs: z.number().optional().describe('When the next run or attempt is due, in Unix ms.'),
  startedMs: z.number().optional().describe("When a running job's attempt started, in Unix ms."),
  failedAttempts: z.int().optional(),
  lastError: z.string().optional(),
  pattern: z.string().optional().describe("A schedule's cron pattern or date."),
  timeZone: z.string().optional(),
  lastRunMs: z.number().optional().describe('When a schedule last sent its event, in Unix ms.'),
  value: z.unknown().optional().describe('State value of a child machine.'),
});
/** One timer, schedule, task, activity, child machine or job. */
export type WorkItem = Readonly<z.infer<typeof workItemSchema>>;

const pendingWorkSchema = z.object({
  work: z.array(workItemSchema).describe('All pending work. `timers` and `children` repeat a part of it.'),
  timers: z.array(
    z.object({
      event: z.string().describe('The type of the delayed event.'),
      child: z.string().describe("The child that receives the event, or '' for the root machine."),
      dueMs: z.number().describe('Unix ms.'),
    }),
  ),
  children: z.array(
    z.object({
      id: z.string().describe('The ids that lead from the root machine to the child, joined with slashes.'),
      source: z.string().describe('The name of its logic.'),
      status: z.string().describe('`running`, `retrying` or `failed`.'),
      value: z.unknown().optional().describe('State value of a child machine.'),
      retry: z
        .object({ failures: z.int(), atMs: z.number() })
        .optional()
        .describe('The failures so far, and the time of the next attempt in Unix ms.'),
    }),
  ),
  omitted: z.int().describe('Number of timers, schedules and children beyond the first 100 of each.'),
});
export type PendingWork = z.infer<typeof pendingWorkSchema>;

const keyStatusSchema = z.enum(['active', 'done', 'unreadable']);

const actorSnapshotSchema = z.object({
  id: z.string(),
  actor: z.string(),
  value: z.unknown().describe('State value of the statechart.'),
  tags: z.array(z.string()),
  context: z.unknown(),
  operable: z.array(z.string()).describe('Events that `actor.send` accepts in any state.'),
  status: z
    .enum(['active', 'done'])
    .optional()
    .describe(
      'Present only for the stored state of a keyed actor. `done` means that the actor has reached a final state.',
    ),
  pending: pendingWorkSchema.optional().describe('The pending work of a durable actor or job.'),
  unreadable: z.string().optional().describe('Why the responding process cannot resume this keyed actor.'),
});

/** The length of a cursor that holds a time and a key of 128 characters, each of three bytes. */
const cursorLengthMax = 528;

const listedActorSchema = z.object({
  key: z.string(),
  ...laneFields,
  value: z.unknown().describe('State value of the statechart.'),
  status: keyStatusSchema.optional(),
  abandoned: z.literal(true).optional().describe('Set if the actor has an abandoned task, timer or schedule.'),
  work: z.array(workItemSchema).optional().describe('The first three items of its pending work, if requested.'),
  fields: z.record(z.string(), z.unknown()).describe('The fields listed in `durable.index`.'),
  atMs: z.number().optional().describe('When the actor last handled an external event, in Unix ms.'),
});

/** Default number of dead letters per reply. This many fit in one message, even with the largest events. */
const defaultDeadLetterLimit = 100;

const deadLetterSchema = z.object({
  atMs: z.number().describe('When the message became a dead letter, Unix ms.'),
  to: z.string().describe('The child that the message was sent to.'),
  key: z.string().optional().describe('The key of a keyed actor, or the job ID.'),
  incarnation: z.int().describe('The incarnation that should have handled the message, or that was handling it.'),
  event: z.unknown().describe('The event as plain data, truncated if it is large.'),
  reason: z.string().describe('Why the message was not handled: `crashed`, `stopped`, `overflow`, …'),
  stack: stackSchema,
});
export type DeadLetter = z.infer<typeof deadLetterSchema>;

const deadLettersReplySchema = z.object({
  total: z.int().describe('Number of dead letters since startup, including evicted ones.'),
  dropped: z.int().describe('Number of evicted dead letters.'),
  letters: z.array(deadLetterSchema).describe('The newest matching dead letters, oldest first.'),
});

const storedDeadLetterSchema = z.object({
  number: z.int().describe('A sequence number that identifies the dead letter within its actor definition.'),
  atMs: z.number().describe('Unix ms.'),
  key: z.string().describe('The key of the target actor, or the job ID.'),
  ...laneFields,
  event: z.unknown().describe("The event as plain data. If `cut` is true, `'…'` replaces the truncated parts."),
  cut: z.literal(true).optional(),
  reason: z.string().describe('`crashed`, `hung`, `deadly` (a poison message) or `invalid`; `failed` for a job.'),
  error: z.string().optional().describe('The error that the actor or job threw.'),
  stack: stackSchema,
  isInternal: z.boolean().optional().describe("Whether the event came from the actor's own task or timer."),
});

const eventReportSchema = z.object({
  effect: z
    .enum(['transition', 'rejected', 'unhandled', 'deferred', 'rerun', 'failed', 'queued'])
    .describe(
      '`transition`: one was taken. `rejected`: every guard rejected the event. `unhandled`: the state has no transition for it. `deferred`: it waits for a later state. `rerun`: a failed task was started again. `failed`: it became a dead letter. `queued`: it has not been handled yet.',
    ),
  from: z.unknown().optional().describe('The state value before the event.'),
  to: z.unknown().optional().describe('The state value after the event.'),
  reason: z.string().optional().describe('The reason for the dead letter, or `interrupted` for `actor.interrupt`.'),
  error: z.string().optional().describe('The error that the actor threw.'),
});
/** What one event did to its actor. */
export type EventReport = Readonly<z.infer<typeof eventReportSchema>>;

const reportFieldSchema = eventReportSchema
  .optional()
  .describe('What the event did. Absent if that is unknown, for example after a failover.');

const interruptionSchema = doneReplySchema.extend({
  report: reportFieldSchema,
  result: z
    .enum(['handled', 'retried', 'abandoned'])
    .optional()
    .describe("For a durable actor: whether it handled the task's error, or else what became of the task."),
});
export type Interruption = Readonly<z.infer<typeof interruptionSchema>>;

const rerunSchema = z.object({
  status: z.enum(['finished', 'failed', 'running']),
  value: z.unknown().optional().describe("The actor's state value after the task or job has finished."),
  letter: z.int().optional().describe('The number of the new dead letter.'),
  error: z.string().optional().describe('The new error.'),
});
/** What became of a task or job that a resent dead letter has started again. */
export type Rerun = Readonly<z.infer<typeof rerunSchema>>;

const deadLetterNumberSchema = z.int().describe('The `number` of the dead letter.');
const resendReplySchema = z.object({
  outcome: z
    .enum(['handled', 'refused', 'failed', 'unknown'])
    .describe(
      '`handled`: the dead letter was processed and removed. `refused`: it cannot be resent now. `unknown`: there is no reply yet.',
    ),
  reason: z.string().optional().describe('Why the event failed.'),
  report: reportFieldSchema,
  rerun: rerunSchema.optional().describe('For a task or job that was started again: its result within `waitMs`.'),
  ignoredFields: z
    .array(z.string())
    .optional()
    .describe('The edited fields that had no effect, such as `type` or those that `accepts` strips or derives.'),
});

const explainReplySchema = z.object({
  id: z.string(),
  restarts: z
    .array(z.string())
    .describe('The children that would be restarted, in order. The child itself is omitted if it would stay down.'),
  stops: z.array(z.string()).describe('The children that would be stopped and stay down.'),
  escalates: z.boolean().describe('Whether the supervisor would escalate the failure to its parent.'),
  remaining: z.int().describe('Number of restarts left in the current period before the supervisor escalates.'),
  text: z.string().describe('A human-readable explanation.'),
});

// ── The inspection stream ───────────────────────────────────────────────────

const truncatedFlagSchema = z
  .literal(true)
  .optional()
  .describe(
    'Whether data was omitted because of size or rate limits. If so, the context follows in an `@xstate.actor` message.',
  );

const takenTransitionSchema = z.object({
  from: z
    .string()
    .describe("Path of the state that defines the transition, such as `following.heartbeat`. The root is ''."),
  to: z.array(z.string()).describe('Paths of the target states. Empty for a targetless transition.'),
  event: z
    .string()
    .describe(
      "The event type or wildcard from the definition, '' for `always`, or XState's generated event name for a delay or result.",
    ),
  branch: z.int().optional().describe("Zero-based index among the state's transitions for this event."),
});

const liveEventSchema = z.looseObject({ type: z.string(), cut: truncatedFlagSchema });

const snapshotSchema = z.looseObject({
  value: z.unknown().describe('State value of the statechart.'),
  tags: z.array(z.string()).optional(),
  status: z.string().optional().describe('`active`, `done`, `error` or `stopped`.'),
  context: z.unknown().optional().describe("The context as plain data. '…' replaces omitted parts."),
  types: z.record(z.string(), z.string()).optional().describe('The original type of each converted value, by path.'),
  stack: stackSchema,
  cut: truncatedFlagSchema,
});

/** One message of an actor's inspection stream. Unknown fields from later versions are passed through unchanged. */
export const liveEnvelopeSchema = z.looseObject({
  v: z.int().optional(),
  type: z
    .string()
    .describe(
      "`@xstate.actor`: the actor's current state. `@xstate.event`: an event that it is handling. `@xstate.snapshot`: the resulting state.",
    ),
  actor: z.string().describe('The actor ID, such as `validator-1/election`.'),
  key: z.string().optional().describe('The key of a keyed actor.'),
  atMs: z.number().describe('Unix ms.'),
  event: liveEventSchema.optional(),
  source: z
    .string()
    .optional()
    .describe(
      'For `@xstate.event`, the sender: an actor on this node (`epoch`) or on another node (`validator-1/beacon`).',
    ),
  snapshot: snapshotSchema.optional(),
  taken: z
    .array(takenTransitionSchema)
    .optional()
    .describe('The transitions taken for this event, including `always` transitions and those for raised events.'),
});

/** One step in a keyed actor's history, in the format of the inspection stream. */
const historyStepSchema = z.object({
  type: z.enum(['@xstate.actor', '@xstate.snapshot']).describe('`@xstate.actor` marks the initial state.'),
  number: z.int().describe("The step's sequence number for this actor."),
  atMs: z.number().describe('Unix ms.'),
  event: liveEventSchema.optional(),
  taken: z
    .array(takenTransitionSchema)
    .describe('The transitions taken. The list is empty in steps from the flight recorder.'),
  snapshot: snapshotSchema.extend({
    error: z.string().optional().describe('Why the event failed. In that case, the state is unchanged.'),
  }),
});
export type HistoryStep = z.infer<typeof historyStepSchema>;

/** What an event would do to an actor in its current state. */
export const previewSchema = z.object({
  value: z.unknown().describe('The resulting state value.'),
  tags: z.array(z.string()),
  status: z
    .enum(['active', 'done', 'error', 'stopped'])
    .describe('`done` means that the actor would reach a final state.'),
  changed: z.boolean().describe('Whether any transition would be taken. If not, the actor ignores the event.'),
  taken: z
    .array(takenTransitionSchema)
    .describe('The transitions that would be taken, including `always` transitions and those for raised events.'),
  actions: z
    .array(z.object({ type: z.string(), params: z.unknown().optional() }))
    .describe('The actions that would run, in order.'),
  needsPayload: z.boolean().optional().describe('Set if the event has no payload, although the machine uses one.'),
});

const keysPerReplyMax = 5_000;
const keysPerReplyDefault = 1_000;
const stepsPerReplyMax = 2_000;

// ── RPC methods ──

const controlMethod = (summary: string) =>
  ({
    summary,
    request: z.object({
      id: actorIdSchema,
      by: callerSchema,
    }),
    reply: doneReplySchema,
    askedBy: operatorRoles,
    answeredBy: supervisingRoles,
    any: false,
    audited: true,
  }) as const satisfies RpcMethodSpec;

/** Settings for read-only methods, which viewers may also call. */
const readOnlyMethodOptions = { askedBy: observerRoles, answeredBy: supervisingRoles, any: false } as const;

const rateLimitSchema = z.object({ max: z.number(), perMs: z.number() });
const laneRequestSchema = z.object({ id: actorIdSchema, lane: laneSchema, by: callerSchema });

export const supervisorMethods = {
  'supervisor.tree': {
    summary: 'Returns the supervision tree.',
    request: z.object({
      usage: z.boolean().optional().describe('Whether to measure the memory and CPU use of each process.'),
      background: z
        .boolean()
        .optional()
        .describe('Omits the health checks and the event loop lag, whose measurement would keep an idle node awake.'),
      stackOf: actorIdSchema.optional().describe('The child whose last exit should include its `stack`.'),
    }),
    reply: treeNodeSchema,
    ...readOnlyMethodOptions,
  },
  'health.get': {
    summary:
      'Returns the root of the supervision tree with its health checks. `children` lists only stopped or failed children. Operators get the same checks from `supervisor.tree`.',
    request: emptySchema,
    reply: treeNodeSchema,
    askedBy: ['validator', 'device'],
    answeredBy: supervisingRoles,
    any: false,
  },
  'supervisor.restart': controlMethod('Stops and starts a child.'),
  'supervisor.stop': controlMethod('Stops a child until it is started again.'),
  'supervisor.start': controlMethod('Starts a stopped child.'),
  'supervisor.kill': controlMethod('Kills a child immediately. Its supervisor then restarts it.'),
  'supervisor.deadLetters': {
    summary: 'Returns unhandled messages and the reason for each.',
    request: z.object({
      limit: z
        .int()
        .min(1)
        .max(deadLettersMax)
        .optional()
        .describe(`Maximum number of dead letters to return. Default: ${defaultDeadLetterLimit}.`),
      id: actorIdSchema.optional().describe('Returns only dead letters addressed to this child.'),
      unstored: z
        .boolean()
        .optional()
        .describe('Omits the dead letters that were stored. `actor.letters` lists those until they are resolved.'),
    }),
    reply: deadLettersReplySchema,
    ...readOnlyMethodOptions,
  },
  'supervisor.explain': {
    summary: 'Explains which children would restart and which would stop if a child crashed now.',
    request: z.object({ id: actorIdSchema }),
    reply: explainReplySchema,
    ...readOnlyMethodOptions,
  },
  'log.read': {
    summary: "Returns the latest lines of a node's log. The node retains about 1,000 lines.",
    request: z.object({
      from: z.int().min(0).describe('0 for the first request, then the `next` value from the previous reply.'),
    }),
    reply: z.object({ lines: z.array(z.string()), next: z.int().describe('Number of the next line.') }),
    askedBy: operatorRoles,
    answeredBy: nodeRoles,
    any: false,
  },
  'actor.send': {
    ...controlMethod('Sends an actor one of the events that it accepts from operators.'),
    request: z.object({
      id: actorIdSchema,
      key: actorKeySchema,
      event: eventSchema,
      waitMs: z
        .int()
        .min(0)
        .max(5_000)
        .optional()
        .describe('How long to wait for the report of an event in a mailbox or inbox. Default: 800.'),
      requestId: z.string().min(1).max(200).optional().describe('A repeated ID delivers no second event.'),
      creates: z.boolean().optional().describe('If false, a key without an actor is an error. Default: true.'),
      by: callerSchema,
    }),
    reply: doneReplySchema.extend({
      ignored: z.literal(true).optional().describe('Set if the actor dropped the event without taking a transition.'),
      created: z.literal(true).optional().describe('Set if the key had no actor before this event.'),
      report: reportFieldSchema,
    }),
  },
  'actor.interrupt': {
    ...controlMethod("Aborts one of an actor's running tasks, which then fails with the code `INTERRUPTED`."),
    request: z.object({
      id: actorIdSchema,
      key: actorKeySchema,
      task: z.string().min(1).max(1_000).describe("The task's `name` or `id` in the actor's pending work."),
      by: callerSchema,
    }),
    reply: interruptionSchema,
  },
  'actor.delete': {
    ...controlMethod('Permanently deletes a keyed actor, with its state, timers, history and dead letters.'),
    request: z.object({ id: actorIdSchema, key: actorKeySchema.unwrap(), by: callerSchema }),
    reply: z.object({
      deleted: z.boolean().describe('False if the key had no state.'),
      deadLetters: z.int().describe('Number of dead letters that were deleted. A key without state can have some.'),
    }),
  },
  'actor.snapshot': {
    summary: "Returns an actor's state, tags and context. By default, it neither creates nor activates a keyed actor.",
    request: z.object({
      id: actorIdSchema,
      key: actorKeySchema,
      wakes: z
        .boolean()
        .optional()
        .describe(
          'For a keyed actor, `true` activates it, unless the caller is a viewer. Otherwise its stored state is read. If there is none, `false` fails with `NO_STATE`, and the default returns the state in which the actor would start.',
        ),
    }),
    reply: actorSnapshotSchema,
    ...readOnlyMethodOptions,
  },
  'actor.keys': {
    summary:
      'Lists the keys of the keyed actors that have state, whether active or passivated. It activates none of them.',
    request: z.object({
      id: actorIdSchema,
      after: z
        .string()
        .max(cursorLengthMax)
        .optional()
        .describe('The `next` of the previous page, or the key of the actor after which the page starts.'),
      order: z
        .enum(['oldest', 'newest'])
        .optional()
        .describe('Sorts by the time of the last change. Default: sorted by key.'),
      limit: z.int().min(1).max(keysPerReplyMax).optional().describe(`Default: ${keysPerReplyDefault}.`),
      state: z
        .string()
        .max(400)
        .optional()
        .describe(
          'Returns only actors in this state or in one of its substates, such as `paying.card`. For a pool, it can also be `waiting`, `delayed`, `running` or `retrying`.',
        ),
      status: keyStatusSchema.optional().describe('Returns only actors with this status.'),
      abandoned: z
        .boolean()
        .optional()
        .describe('Returns only actors that have, or do not have, an abandoned task, timer or schedule.'),
      where: z
        .record(z.string(), z.unknown())
        .optional()
        .describe('For each field of `durable.index`, a value or [operators](keyed.md#query-actors), such as `gt`.'),
      search: z.string().max(128).optional().describe('Returns only keys that contain this text, ignoring case.'),
      lane: laneSchema.optional(),
      work: z
        .boolean()
        .optional()
        .describe(
          `With \`details\`: whether to include the pending work of the first ${actorsWithWorkMax} actors, or of all listed jobs.`,
        ),
      details: z.boolean().optional().describe('Whether to include `actors`, `states`, `statuses` and `abandoned`.'),
      waitMs: z
        .int()
        .min(0)
        .max(60_000)
        .optional()
        .describe('If the stored actors are still being read after this time, the reply only reports `scanning`.'),
    }),
    reply: z.object({
      total: z.int().describe('Number of matching actors across all pages.'),
      keys: z.array(z.string()),
      lane: appliedLaneSchema,
      hasOperators: z.boolean().optional().describe('Confirms a `where`. Release 0.10 has no operators, and omits it.'),
      next: z.string().optional().describe('An opaque cursor for `after`. It is missing on the last page.'),
      scanning: z
        .object({ read: z.int().describe('Number of records read so far.') })
        .optional()
        .describe('Set only with `waitMs`, if the reply has no result yet. Repeat the request.'),
      actors: z.array(listedActorSchema).optional().describe('The listed actors with their states.'),
      states: z.record(z.string(), z.int()).optional().describe('Number of actors in each state, ignoring filters.'),
      statuses: z
        .record(z.string(), z.int())
        .optional()
        .describe('Number of actors with each status, ignoring filters.'),
      jobStates: z
        .record(z.string(), z.int())
        .optional()
        .describe('For a pool, with `work`: the number of jobs in each state, ignoring filters.'),
      abandoned: z.int().optional().describe('Number of actors with abandoned work, ignoring filters.'),
    }),
    ...readOnlyMethodOptions,
  },
  'actor.history': {
    summary:
      "Returns an actor's recent state changes from its flight recorder, or a keyed actor's stored history without activating it.",
    request: z.object({
      id: actorIdSchema,
      key: actorKeySchema,
      before: z.int().optional().describe('Returns only steps before this step number.'),
      limit: z
        .int()
        .min(1)
        .max(stepsPerReplyMax)
        .optional()
        .describe('Maximum number of steps, counting back from the newest. Default: 200, or as many as fit.'),
    }),
    reply: z.object({
      isKept: z.boolean().describe('False if no history is recorded for this actor.'),
      steps: z.array(historyStepSchema).describe('The steps, oldest first.'),
    }),
    ...readOnlyMethodOptions,
  },
  'actor.letters': {
    summary:
      'Returns the dead letters of keyed actors, or of jobs with an ID. They are retained until they are resent or discarded.',
    request: z.object({
      id: actorIdSchema,
      key: actorKeySchema,
      lane: laneSchema.optional(),
      after: z.int().min(0).optional().describe('Returns only dead letters with a higher number.'),
      limit: z.int().min(1).max(deadLettersMax).optional().describe(`Default: ${defaultDeadLetterLimit}.`),
    }),
    reply: z.object({
      total: z.int().describe('Number of dead letters for this key or lane, or for all actors of the definition.'),
      lane: appliedLaneSchema,
      letters: z
        .array(storedDeadLetterSchema)
        .describe('The dead letters, oldest first. A lower limit leaves room for more of each event.'),
    }),
    ...readOnlyMethodOptions,
  },
  'actor.resend': {
    ...controlMethod('Resends a dead letter to its actor. It is handled only once, even if it is resent repeatedly.'),
    request: z.object({
      id: actorIdSchema,
      letter: deadLetterNumberSchema,
      following: z.array(deadLetterNumberSchema).optional().describe('Further dead letters to resend, in this order.'),
      event: z
        .record(z.string(), z.unknown())
        .optional()
        .describe('Fields to replace in the event. The event type cannot be changed.'),
      waitMs: z
        .int()
        .min(0)
        .max(10_000)
        .optional()
        .describe('How long to wait for a task or job that is started again. Default: 0.'),
      by: callerSchema,
    }),
    reply: resendReplySchema.extend({
      following: z
        .array(resendReplySchema)
        .optional()
        .describe('Results for a prefix of `following`. The rest was not resent.'),
    }),
  },
  'actor.discard': {
    ...controlMethod('Permanently deletes a dead letter.'),
    request: z.object({ id: actorIdSchema, letter: deadLetterNumberSchema, by: callerSchema }),
  },
  'lane.status': {
    summary: "Returns the status of a pool's lane. A name that has never been used has no jobs, and is not paused.",
    request: z.object({ id: actorIdSchema, lane: laneSchema }),
    reply: z.object({
      waiting: z.int().describe('Number of jobs that are waiting for their turn. Delayed jobs are not counted.'),
      running: z.int(),
      isPaused: z.boolean(),
      limits: z
        .object({ concurrency: z.int().optional(), rateLimit: rateLimitSchema.optional() })
        .describe("The effective limits, which are the lane's own or else the pool's."),
    }),
    ...readOnlyMethodOptions,
  },
  'lane.pause': { ...controlMethod('Pauses a lane. Its running attempts finish.'), request: laneRequestSchema },
  'lane.resume': { ...controlMethod('Resumes a paused lane.'), request: laneRequestSchema },
  'lane.cancelAll': {
    ...controlMethod('Cancels up to 1,000 unfinished jobs of a paused lane. Repeat it while the reply has `next`.'),
    request: laneRequestSchema.extend({
      after: z.string().max(cursorLengthMax).optional().describe('The last `next`.'),
    }),
    reply: z.object({ cancelled: z.int().describe('Counts only this request.'), next: z.string().optional() }),
  },
  'actor.definition': {
    summary: "Returns an actor's statechart as data.",
    request: z.object({ id: actorIdSchema }),
    reply: z.object({ id: z.string(), actor: z.string(), definition: z.unknown(), replay: z.unknown().optional() }),
    ...readOnlyMethodOptions,
  },
  'actor.preview': {
    summary:
      'Previews the effect of an event on an actor without sending it. Also works for events that operators cannot send.',
    request: z.object({ id: actorIdSchema, event: eventSchema }),
    reply: previewSchema,
    ...readOnlyMethodOptions,
  },
  'live.watch': {
    summary: "Starts an actor's inspection stream for a limited time. Repeat the request to keep it running.",
    request: z.object({
      actor: actorIdSchema.describe(
        'An actor on the receiving node, by name (`election`) or by ID (`validator-1/election`).',
      ),
      key: actorKeySchema,
      ttlMs: z.int().min(100).max(10_000),
      joins: z
        .boolean()
        .optional()
        .describe('Requests that the stream resend the current state. New subscribers set this.'),
    }),
    reply: z.object({ subject: z.string(), ttlMs: z.int() }),
    ...readOnlyMethodOptions,
  },
} as const satisfies RpcMethodTable;
