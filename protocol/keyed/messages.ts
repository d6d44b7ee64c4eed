/**
 * The public messages of keyed (virtual) actors, as HTTP and NATS clients see them. The AsyncAPI document is generated
 * from them. A view is the part of an actor's state that clients can read. An event is operable if the actor's
 * definition lets external clients send it.
 */
import * as z from '../lazyZod.ts';
import { subscriptionsPerStreamMax } from './sharedStream.ts';

const requestIdLengthMax = 1_000;

const actorKeySchema = z.string().min(1).max(128).describe('The actor key, such as an order number.');

export const eventSchema = z
  .looseObject({ type: z.string() })
  .describe('An event whose type is listed in the `operable` field of the definition.');

export const requestIdSchema = z
  .string()
  .min(1)
  .max(requestIdLengthMax)
  .describe('An idempotency key. A retry with the same id gets the first outcome, and is not handled again.');

export const viewSchema = z.object({
  status: z.enum(['active', 'done']),
  value: z.unknown().describe('The XState state value: a state name, or an object for nested and parallel states.'),
  context: z.unknown().describe('What the `project` option exposes. Without that option, it is an empty object.'),
  tags: z.array(z.string()),
  output: z.unknown().optional().describe('The output of the machine, once its status is `done`.'),
  version: z.int().optional().describe('Increases with each stored state. It restarts if the actor is deleted.'),
});
export type WireView = z.infer<typeof viewSchema>;

export const outcomeSchema = z.object({
  outcome: z.enum(['handled', 'refused', 'failed', 'unknown']),
  view: viewSchema.optional(),
  reply: z.unknown().optional().describe('The value from `replies` in the definition, if the event was handled.'),
  error: z
    .looseObject({ code: z.string(), message: z.string().optional(), status: z.int().optional() })
    .optional()
    .describe(
      'The business error, if the event was refused with one, or `STATE_TOO_LARGE` if it failed for that reason.',
    ),
  reason: z.string().optional().describe('Why the event failed.'),
});
export type WireOutcome = z.infer<typeof outcomeSchema>;

export const sendSchema = z.strictObject({ key: actorKeySchema, event: eventSchema, id: requestIdSchema.optional() });
/** The body of a `PUT`, which creates an actor. */
export const creationSchema = z.strictObject({
  input: z.unknown().optional().describe('The input of the machine, which the `acceptsInput` option validates.'),
});
export const createSchema = creationSchema.extend({ key: actorKeySchema });
export const getSchema = z.strictObject({ key: actorKeySchema });
export const stateSchema = z.object({
  key: actorKeySchema,
  view: viewSchema.nullable().describe('The stored state, or null if the key has none.'),
});

/**
 * The request that opens a shared event stream. Actor keys are validated later, so that one invalid key does not fail
 * the other subscriptions.
 */
export const subscribeSchema = z.object({
  subscriptions: z
    .array(z.unknown())
    .min(1)
    .max(subscriptionsPerStreamMax)
    // Check the length before the items, because reporting a validation issue for each item of a huge list is
    // expensive.
    .pipe(z.array(z.object({ actor: z.string(), key: z.string(), lastId: z.string().optional() }))),
});

/** Descriptions of a keyed actor's NATS endpoints, for service discovery and the AsyncAPI document. */
export const keyedMethodSummaries = {
  send: 'Sends an operable event to a keyed actor, and replies once the resulting state is stored.',
  create: 'Creates a keyed actor without an event unless it exists, and replies once its state is stored.',
  get: 'Reads the stored state of a keyed actor, without creating or activating it.',
  changed: 'The new state of a keyed actor, published at most once after it is stored.',
} as const;
