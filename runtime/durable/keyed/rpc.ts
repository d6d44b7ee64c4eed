/**
 * The wire format of the requests that one process forwards to the owner of a keyed actor, and of their replies.
 *
 * The field `do` selects the operation: `handle` dispatches a batch, `look` reads the state, and `forget` deletes the
 * actor.
 */
import type { AnyEventObject } from 'xstate';
import { z } from 'zod';
import { decodeCborKeepingBigints } from '../../../bus/codec.ts';
import type { CommitWaiter, Placement } from '../../../storage/actorStorage.ts';
import { encodePlain } from '../../../storage/cborWriter.ts';
import { MachineStartError } from '../../core/errors.ts';
import type { EventOutcome } from '../../core/messaging/deadLetterQueue.ts';
import type { EventResult } from '../../core/messaging/keyedActors.ts';
import type { Batch } from '../activation/batch.ts';
import { type Fences, StaleFenceError } from '../activation/deduplication.ts';
import { decodeOutcomes, type EncodedOutcomes, encodeOutcomes } from '../activation/outcomes.ts';
import { RecordTooLargeError, recordBytesMax, UnreadableRecordError } from '../record.ts';
import type { Attempts, Forwarder } from './forwarder.ts';

/** The result of a batch. */
export interface BatchResult {
  /** The outcome of each event, in order. */
  readonly outcomes: readonly EventOutcome[];
  /** The results of requests. Releases up to 0.4 omit them. */
  readonly results?: readonly EventResult[] | undefined;
  /** Whether the request id was already used for a different event. If so, the outcome is that of the earlier event. */
  readonly isReused?: boolean | undefined;
  /**
   * Signatures of the owner's handlers for each event, from which the sender detects a different machine version. Set
   * only if an outbox event was ignored. Releases up to 0.5 omit it.
   */
  readonly handlers?: readonly string[] | undefined;
}

interface Address {
  /** The key, escaped for use in subjects and store keys. */
  readonly token: string;
  readonly key: string;
}
export type BatchRequest = Address & Batch & { readonly do: 'handle' };
/** `sender` identifies one call of `forget`. Releases up to 0.6 omit and ignore it. */
export type Request =
  | BatchRequest
  | (Address & { readonly do: 'look' | 'forget'; readonly sender?: string | undefined });

const addressFields = { token: z.string(), key: z.string() };
const originsSchema = z.array(z.object({ from: z.string(), number: z.number() })).optional();
const requestSchema = z.discriminatedUnion('do', [
  z.object({
    do: z.literal('handle'),
    ...addressFields,
    sender: z.string(),
    number: z.number(),
    // A custom check is faster than `looseObject`, which would copy each event.
    events: z.array(z.custom<AnyEventObject>((event) => typeof (event as AnyEventObject | null)?.type === 'string')),
    sequence: z.object({ sender: z.string(), first: z.int(), number: z.int(), after: z.int().optional() }).optional(),
    isRepeated: z.boolean().optional(),
    isDivisible: z.boolean().optional(),
    first: z.number().optional(),
    origins: originsSchema,
    settled: originsSchema,
    handlers: z.array(z.string()).optional(),
    fences: z.record(z.string(), z.number()).optional(),
    wantsResults: z.boolean().optional(),
    fingerprint: z.number().optional(),
    scope: z.string().optional(),
    input: z.unknown().optional(),
    traces: z.array(z.string()).optional(),
  }),
  z.object({ do: z.enum(['look', 'forget']), ...addressFields, sender: z.string().optional() }),
]);

/** The capabilities of the caller. Release 0.3 omits these fields. */
interface CallerCapabilities {
  /** Whether the caller understands the error replies `waits` and `startFailure`. */
  readonly takesReasons?: boolean;
  /** The caller's process id, to which the server sends the acknowledgement of the commit. */
  readonly hearer?: string;
}

type Reply =
  | {
      readonly result: unknown;
      /** The reasons for events that became dead letters. Release 0.3 omits it. */
      readonly why?: EncodedOutcomes['why'];
      readonly results?: BatchResult['results'];
      readonly isReused?: BatchResult['isReused'];
      readonly handlers?: BatchResult['handlers'];
      /**
       * The id of a write that is still in flight. The caller must wait for its acknowledgement before using the
       * result.
       */
      readonly storedAs?: string;
    }
  /** The owner cannot read the stored state, for this reason. */
  | { readonly waits: string }
  /** A read had to start the machine, which crashed. The value is the reason. */
  | { readonly startFailure: string }
  /** The batch made the record too large, and `bytes` is the size that it reached. Smaller batches may succeed. */
  | { readonly bytes: number }
  /** The batch has a stale fencing token. */
  | { readonly overtaken: Fences };

/**
 * Creates the `CommitWaiter` that sends a result while its write is still in flight. The remote caller then awaits the
 * commit itself.
 */
export type WaiterFactory = (result: BatchResult) => CommitWaiter;

/**
 * Forwards a request to the owner of an actor.
 * @param id the actor's id
 * @throws if there is no reply, or the reply is an error
 */
export const forwardRequest = async (
  { placement, forwarder }: { readonly placement: Placement; readonly forwarder: Forwarder },
  id: string,
  request: Request,
  attempts?: Attempts,
): Promise<unknown> => {
  const data = encodePlain({ takesReasons: true, hearer: placement.processId, ...request });
  const reply = decodeCborKeepingBigints(await forwarder.forward(request.token, data, attempts)) as Reply;
  if ('waits' in reply) throw new UnreadableRecordError(id, reply.waits, { isTemporary: true });
  if ('startFailure' in reply) throw new MachineStartError(id, reply.startFailure);
  if ('bytes' in reply) throw new RecordTooLargeError(request.key, reply.bytes);
  if ('overtaken' in reply) throw new StaleFenceError(reply.overtaken);
  if (reply.storedAs !== undefined) await placement.committed(reply.storedAs);
  const { result, why, results, isReused, handlers } = reply;
  if (request.do !== 'handle') return result;
  return {
    outcomes: decodeOutcomes({ answer: result as readonly boolean[], why }),
    results,
    isReused,
    handlers,
  } satisfies BatchResult;
};

/** Encodes the reply that says why this process cannot use an actor's stored state. */
export const encodeRefusal = (errorReply: string): Uint8Array => encodePlain({ waits: errorReply } satisfies Reply);

/** Serves a forwarded request. An empty reply makes the caller retry. */
export const serveForwarded = async (
  data: Uint8Array,
  respond: (answer?: Uint8Array) => void,
  run: (request: Request, waiter?: WaiterFactory) => Promise<unknown>,
): Promise<void> => {
  // An empty message only checks whether this process is still connected.
  if (data.length === 0) return;
  const reply = (answer: Reply): void => respond(encodeWithinLimit(answer));
  let receivedRequest: (Request & CallerCapabilities) | undefined;
  let hasReplied = false;
  try {
    receivedRequest = decodeCborKeepingBigints(data) as Request & CallerCapabilities;
    const { hearer: processId } = receivedRequest;
    const waiter: WaiterFactory = (batchResult) => ({
      processId: processId ?? '',
      onSent: (storedAs) => {
        hasReplied = true;
        reply({ ...toReply(batchResult), storedAs });
      },
    });
    const result = await run(
      requestSchema.parse(receivedRequest) as Request,
      processId === undefined ? undefined : waiter,
    );
    if (!hasReplied) reply(receivedRequest.do === 'handle' ? toReply(result as BatchResult) : { result });
  } catch (error) {
    if (hasReplied) return;
    const errorReply = receivedRequest && toErrorReply(receivedRequest, error);
    if (errorReply === undefined) respond();
    else reply(errorReply);
  }
};

/** Builds the reply to a batch. Views are nested CBOR, so that a caller that never reads them need not decode them. */
const toReply = ({ outcomes, results, isReused, handlers }: BatchResult): Reply => {
  const { answer: result, why } = encodeOutcomes(outcomes);
  if ((why ?? results ?? isReused ?? handlers) === undefined) return { result };
  const encodedResults = results?.map(({ reply, view }) => ({
    reply,
    view: view === undefined ? view : encodePlain(view),
  }));
  return { result, why, results: encodedResults, isReused, ...(handlers && { handlers }) };
};

/**
 * Encodes a reply, and drops views until it fits into one message. A caller whose view was dropped reads the state
 * separately.
 */
const encodeWithinLimit = (reply: Reply): Uint8Array => {
  const data = encodePlain(reply);
  if (data.length <= recordBytesMax || !('results' in reply)) return data;
  const results = reply.results ?? [];
  const firstViewIndex = results.findIndex(({ view }) => view !== undefined);
  if (firstViewIndex < 0) return data;
  return encodeWithinLimit({
    ...reply,
    results: results.with(firstViewIndex, { reply: results[firstViewIndex]?.reply }),
  });
};

const toErrorReply = (receivedRequest: Request & CallerCapabilities, error: unknown): Reply | undefined => {
  // A caller without `takesReasons` would mistake this reply for a result.
  if (error instanceof UnreadableRecordError && receivedRequest.takesReasons === true)
    return { waits: String(error.details.why) };
  if (error instanceof MachineStartError && receivedRequest.do === 'look' && receivedRequest.takesReasons === true)
    return { startFailure: error.why };
  if (error instanceof RecordTooLargeError && receivedRequest.do === 'handle' && receivedRequest.isDivisible === true)
    return { bytes: Number(error.details.bytes) };
  return error instanceof StaleFenceError ? { overtaken: error.fences } : undefined;
};
