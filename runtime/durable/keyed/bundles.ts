/**
 * A bundle is one message with several requests for keyed actors that run in another process, their owner. It is the
 * CBOR map `{bundle}` with a list of encoded requests. Its reply is `{owner, replies}`, with the id of the process that
 * served it.
 */
import { decodeCbor } from '../../../bus/codec.ts';
import { encodePlain } from '../../../storage/cborWriter.ts';
import type { Clock } from '../../../timing/clock.ts';

/**
 * The reply to one request of a bundle. An empty reply asks for a retry. `unfinished` means that the request is still
 * running, and `large` that its reply did not fit.
 */
export type BundledReply = Uint8Array | 'unfinished' | 'large';

export interface BundleReply {
  readonly owner: string;
  readonly replies: readonly BundledReply[];
}

export type BundledRequestHandler = (request: Uint8Array, respond: (reply?: Uint8Array) => void) => void;

/** The first byte of a bundle in CBOR. */
const singleFieldMapHeader = 0xa1;
const bundleReplyBytesMax = 512_000;
/** The owner replies after this time at the latest, so that one blocked actor does not fail its whole bundle. */
export const bundleWaitMs = 1_000;

export const encodeBundle = (requests: readonly Uint8Array[]): Uint8Array => encodePlain({ bundle: requests });

/**
 * Decodes the reply to a bundle. Returns undefined if the receiving partition sent one refusal instead of a list of
 * replies.
 */
export const decodeBundleReply = (response: Uint8Array): BundleReply | undefined => {
  const decoded = decodeCbor(response) as BundleReply;
  return Array.isArray(decoded.replies) ? decoded : undefined;
};

/** Returns the requests of a bundle, or undefined if the message is a single request or is malformed. */
export const decodeBundle = (message: Uint8Array): readonly Uint8Array[] | undefined => {
  // Only a bundle is a map with one field, so the first byte rules out a single request without decoding it.
  if (message[0] !== singleFieldMapHeader) return undefined;
  try {
    const { bundle } = decodeCbor(message) as { readonly bundle?: unknown };
    return Array.isArray(bundle) && bundle.every((request) => request instanceof Uint8Array) ? bundle : undefined;
  } catch {
    // Treat invalid CBOR as a single request, which the caller then rejects as malformed.
    return undefined;
  }
};

/** Serves the requests of a bundle in order, and resolves with the reply to the bundle. */
export const serveBundle = (
  requests: readonly Uint8Array[],
  owner: string,
  clock: Pick<Clock, 'after' | 'cancel'>,
  serve: BundledRequestHandler,
): Promise<Uint8Array> =>
  new Promise((resolve) => {
    const replies = requests.map((): BundledReply => 'unfinished');
    let pendingCount = requests.length;
    let replyBytes = 0;
    const finish = (): void => resolve(encodePlain({ owner, replies } satisfies BundleReply));
    const timer = clock.after(bundleWaitMs, finish);
    for (const [index, request] of requests.entries())
      serve(request, (reply = new Uint8Array()) => {
        const fitsInReply = replyBytes + reply.length <= bundleReplyBytesMax;
        replies[index] = fitsInReply ? reply : 'large';
        if (fitsInReply) replyBytes += reply.length;
        if (--pendingCount > 0) return;
        clock.cancel(timer);
        finish();
      });
  });
