/**
 * The RPC between a process that uses a keyed actor (the *caller*) and the process that runs it (the *owner*). The
 * caller's side is `forwardRequest`, and the owner's side is `serveForwarded`.
 *
 * The caller sends a `Request`, whose field `do` selects the operation: `handle` dispatches a batch of events, `look`
 * reads the state, and `forget` deletes the actor. The operation's return value is its *result*. The owner sends a
 * `WireResponse` back, which carries either that result or an error. Its field names are fixed, because different
 * releases exchange it.
 */
import type { AnyEventObject } from 'xstate';
import { z } from 'zod';
import { decodeCborKeepingBigints } from '../../../bus/codec.ts';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import type { CommitWaiter, Placement } from '../../../storage/actorStorage.ts';
import { encodePlain } from '../../../storage/cborWriter.ts';
import { MachineStartError, StateTooLargeError } from '../../core/errors.ts';
import type { EventOutcome } from '../../core/messaging/envelope.ts';
import type { EventResult } from '../../core/messaging/keyedActors.ts';
import type { Batch } from '../activation/batch.ts';
import { type Fences, StaleFenceError } from '../activation/deduplication.ts';
import { decodeOutcomes, type EncodedOutcomes, encodeOutcomes } from '../activation/outcomes.ts';
import { recordBytesMax, UnreadableRecordError } from '../record.ts';
import type { Attempts, Forwarder } from './forwarder.ts';

/** The result of the operation `handle`. */
export interface BatchResult {
  readonly outcomes: readonly EventOutcome[];
  /** For each event, the actor's own `reply` and the resulting state (`view`), if the batch has `wantsResults`. */
  readonly results?: readonly EventResult[] | undefined;
  /** Whether the request id was already used for a different event. If so, the outcome is that of the earlier event. */
  readonly isReused?: boolean | undefined;
  /** What the event did, if the batch has `wantsReport` and is not a retry. */
  readonly report?: EventReport | undefined;
}

interface Address {
  /** The key, escaped for use in subjects and store keys. */
  readonly token: string;
  readonly key: string;
}
export type BatchRequest = Address & Batch & { readonly do: 'handle' };
export type ExpediteRequest = Address & { readonly do: 'expedite'; readonly depth: number };
/** `running` lists the running jobs of the token's owner. `sender` identifies one call of `forget`. */
export type Request =
  | BatchRequest
  | ExpediteRequest
  | (Address & { readonly do: 'look' | 'forget' | 'running'; readonly sender?: string | undefined });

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
    resent: z
      .object({
        originalId: z.string().optional(),
        receiver: z.array(z.string()).optional(),
        life: z.number().optional(),
      })
      .optional(),
    fences: z.record(z.string(), z.number()).optional(),
    wantsResults: z.boolean().optional(),
    wantsReport: z.boolean().optional(),
    fingerprint: z.number().optional(),
    scope: z.string().optional(),
    input: z.unknown().optional(),
    needsActor: z.boolean().optional(),
    traces: z.array(z.string()).optional(),
  }),
  z.object({ do: z.literal('expedite'), ...addressFields, depth: z.int().nonnegative() }),
  z.object({ do: z.enum(['look', 'forget', 'running']), ...addressFields, sender: z.string().optional() }),
]);

interface Caller {
  /** The caller's process id, to which the server sends the acknowledgement of the commit. */
  readonly hearer?: string;
}

type WireResponse =
  | {
      /** For `handle`, whether each event was handled. For `look`, the state. For `forget`, whether it existed. */
      readonly result: unknown;
      /** The reasons for events that became dead letters, by event index. */
      readonly why?: EncodedOutcomes['why'];
      readonly results?: BatchResult['results'];
      readonly isReused?: BatchResult['isReused'];
      readonly report?: BatchResult['report'];
      /**
       * The id of a write that is still in flight. The caller must wait for its acknowledgement before using the
       * result.
       */
      readonly storedAs?: string;
    }
  /** The owner cannot read the stored state, so the actor waits for a process that can. The value is the reason. */
  | { readonly waits: string }
  /** A read had to start the machine, which crashed. The value is the reason. */
  | { readonly startFailure: string }
  /** The batch made the record too large, and `bytes` is the size that it reached. Smaller batches may succeed. */
  | { readonly bytes: number }
  /** The batch's sender has been replaced by a newer process. The value holds the newer fencing tokens. */
  | { readonly overtaken: Fences };

/**
 * Creates the `CommitWaiter` that sends a result while its write is still in flight. The remote caller then awaits the
 * commit itself.
 */
export type WaiterFactory = (result: BatchResult) => CommitWaiter;

/**
 * Forwards a request to the owner of an actor, and resolves with the operation's result once that is committed.
 * @param id the actor's id
 * @throws if there is no response, or the response is an error
 */
export const forwardRequest = async (
  { placement, forwarder }: { readonly placement: Placement; readonly forwarder: Forwarder },
  id: string,
  request: Request,
  attempts?: Attempts,
): Promise<unknown> => {
  // Release 0.10 sends the responses `waits` and `startFailure` only to a caller that sets `takesReasons`.
  const data = encodePlain({ takesReasons: true, hearer: placement.processId, ...request });
  const response = decodeCborKeepingBigints(await forwarder.forward(request.token, data, attempts)) as WireResponse;
  if ('waits' in response) throw new UnreadableRecordError(id, response.waits, { isTemporary: true });
  if ('startFailure' in response) throw new MachineStartError(id, response.startFailure);
  if ('bytes' in response) throw new StateTooLargeError(request.key, { bytes: response.bytes, limit: recordBytesMax });
  if ('overtaken' in response) throw new StaleFenceError(response.overtaken);
  const { result, why, results, isReused, report, storedAs: pendingWriteId } = response;
  if (pendingWriteId !== undefined) await placement.committed(pendingWriteId);
  if (request.do !== 'handle') return result;
  return {
    outcomes: decodeOutcomes({ answer: result as readonly boolean[], why }),
    results,
    isReused,
    report,
  } satisfies BatchResult;
};

/** Encodes the response that says why this process cannot use an actor's stored state. */
export const encodeRefusal = (reason: string): Uint8Array => encodePlain({ waits: reason } satisfies WireResponse);

/** Decodes a forwarded request, executes it with `run`, and responds once. An empty response makes the caller retry. */
export const serveForwarded = async (
  data: Uint8Array,
  respond: (response?: Uint8Array) => void,
  run: (request: Request, waiter?: WaiterFactory) => Promise<unknown>,
): Promise<void> => {
  // An empty message only checks whether this process is still connected.
  if (data.length === 0) return;
  const send = (response: WireResponse): void => respond(encodeWithinLimit(response));
  let receivedRequest: (Request & Caller) | undefined;
  let hasResponded = false;
  try {
    receivedRequest = decodeCborKeepingBigints(data) as Request & Caller;
    const { hearer: processId } = receivedRequest;
    const waiter: WaiterFactory = (batchResult) => ({
      processId: processId ?? '',
      onSent: (storedAs) => {
        hasResponded = true;
        send({ ...toBatchResponse(batchResult), storedAs });
      },
    });
    const result = await run(
      requestSchema.parse(receivedRequest) as Request,
      processId === undefined ? undefined : waiter,
    );
    if (!hasResponded) send(receivedRequest.do === 'handle' ? toBatchResponse(result as BatchResult) : { result });
  } catch (error) {
    if (hasResponded) return;
    const errorResponse = receivedRequest && toErrorResponse(receivedRequest, error);
    if (errorResponse === undefined) respond();
    else send(errorResponse);
  }
};

/** Builds the response to a batch. Views are nested CBOR, so that a caller need not decode those that it ignores. */
const toBatchResponse = ({ outcomes, results, isReused, report }: BatchResult): WireResponse => {
  const { answer: result, why } = encodeOutcomes(outcomes);
  if ((why ?? results ?? isReused ?? report) === undefined) return { result };
  const encodedResults = results?.map(({ reply, view }) => ({
    reply,
    view: view === undefined ? view : encodePlain(view),
  }));
  const response = { result, why, results: encodedResults, isReused };
  return report === undefined ? response : { ...response, report };
};

/**
 * Encodes a response, and drops views until it fits into one message. A caller whose view was dropped reads the state
 * separately.
 */
const encodeWithinLimit = (response: WireResponse): Uint8Array => {
  const data = encodePlain(response);
  if (data.length <= recordBytesMax || !('results' in response)) return data;
  const results = response.results ?? [];
  const firstViewIndex = results.findIndex(({ view }) => view !== undefined);
  if (firstViewIndex < 0) return data;
  return encodeWithinLimit({
    ...response,
    results: results.with(firstViewIndex, { ...results[firstViewIndex], view: undefined }),
  });
};

/** Returns the response for an error that the caller can act on, and undefined if the caller should simply retry. */
const toErrorResponse = (receivedRequest: Request, error: unknown): WireResponse | undefined => {
  if (error instanceof UnreadableRecordError) return { waits: String(error.details.why) };
  if (error instanceof MachineStartError && receivedRequest.do === 'look') return { startFailure: error.why };
  if (error instanceof StateTooLargeError && receivedRequest.do === 'handle' && receivedRequest.isDivisible === true)
    return { bytes: Number(error.details.bytes) };
  return error instanceof StaleFenceError ? { overtaken: error.fences } : undefined;
};
