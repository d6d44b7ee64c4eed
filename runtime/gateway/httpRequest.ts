/** Parses and validates the path, the headers and the JSON body of a request to `httpHandler`. */
import { decodeFrameExactly } from '../../bus/codec.ts';
import { BadRequestError } from '../../bus/errors.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { requestIdSchema } from '../../protocol/keyed/messages.ts';
import type { Clock } from '../../timing/clock.ts';
import { DeadlineError, settlesWithin } from '../../timing/waiting.ts';

/** The time allowed for receiving a request body, so that a slow client cannot hold memory indefinitely. */
const bodyTimeoutMs = 10_000;
const encodingHeaders = ['transfer-encoding', 'content-encoding'];
const bodyAlreadyReadMessage =
  'a middleware such as express.json() has already read the request body: exclude this route from it, or pass the body on';

/**
 * Returns the actor and the key of a path. Without `basePath`, they are its last two segments, because frameworks differ
 * in whether they remove the mount path. The actor is empty if the path is outside `basePath`.
 * @throws BadRequestError
 */
export const parseActorAddress = (
  { url }: Request,
  basePath: string | undefined,
): { readonly actor: string; readonly key: string } => {
  const { pathname, searchParams } = new URL(url);
  const [actor = '', ...keyParts] = actorPathSegments(pathname, basePath).map(decodeSegment);
  const key = keyParts.join('/');
  // The client may repeat the key in the query. A mismatch means that a proxy has decoded and normalised the path,
  // which could redirect a key with slashes to another actor.
  if ((searchParams.get('actor-key') ?? key) !== key)
    throw new BadRequestError('path', 'was changed by a proxy: forward it without decoding, or set `basePath`');
  return { actor, key };
};

const actorPathSegments = (pathname: string, basePath: string | undefined): readonly string[] => {
  if (basePath === undefined) return pathname.split('/').slice(-2);
  const prefix = basePath.endsWith('/') ? basePath : `${basePath}/`;
  return pathname.startsWith(prefix) ? pathname.slice(prefix.length).split('/') : [];
};

const decodeSegment = (segment: string): string => {
  try {
    return decodeURIComponent(segment);
  } catch (cause) {
    throw new BadRequestError('path', 'is not valid percent-encoded UTF-8', cause);
  }
};

export const wantsEventStream = ({ headers }: Request): boolean =>
  headers.get('accept')?.includes('text/event-stream') === true;

/** @throws BadRequestError */
export const parseRequestId = ({ headers }: Request): string | undefined => {
  const id = headers.get('idempotency-key') ?? undefined;
  if (id === undefined || requestIdSchema.safeParse(id).success) return id;
  throw new BadRequestError('Idempotency-Key', `must have 1 to ${requestIdSchema.maxLength} characters`);
};

/** @throws IsochronError with the status 400, 408, 413 or 415 */
export const readJson = async (request: Request, bytesMax: number, clock: Clock): Promise<unknown> => {
  // Requiring the JSON content type prevents cross-site request forgery, because it forces a CORS preflight.
  if (!/^application\/json\s*(;|$)/i.test(request.headers.get('content-type') ?? ''))
    throw new IsochronError('FORMAT_UNSUPPORTED', 415, 'send the body with `Content-Type: application/json`');
  const declaredBytes = Number(request.headers.get('content-length'));
  if (declaredBytes > bytesMax) throw payloadTooLargeError(bytesMax);
  if (request.bodyUsed) throw new TypeError(bodyAlreadyReadMessage);
  // A server passes on no more than the declared length, unless it has to decode the body first.
  const isBounded = declaredBytes > 0 && !encodingHeaders.some((name) => request.headers.has(name));
  const data = await (isBounded ? readAtOnce(request, clock) : readCounting(request, bytesMax, clock));
  if (data.length > bytesMax) throw payloadTooLargeError(bytesMax);
  if (data.length > 0) return decodeFrameExactly({ data }, 'json');
  // The body is empty although `Content-Length` is not 0, so a middleware has already consumed the underlying Node
  // stream. `bodyUsed` does not detect that case.
  if (declaredBytes > 0) throw new TypeError(bodyAlreadyReadMessage);
  throw new BadRequestError('body', 'is empty, or a middleware has already read it');
};

const payloadTooLargeError = (limit: number): IsochronError =>
  new IsochronError('PAYLOAD_TOO_LARGE', 413, `the body exceeds the limit of ${limit} bytes`, { details: { limit } });

/** Avoids `request.body`, for which adapters such as Hono's build a web stream at the cost of a fifth of the request. */
const readAtOnce = async (request: Request, clock: Clock): Promise<Uint8Array> =>
  new Uint8Array(await awaitBody(request.arrayBuffer(), clock));

/** Stops reading as soon as the body has exceeded the limit. */
const readCounting = async ({ body }: Request, bytesMax: number, clock: Clock): Promise<Uint8Array> => {
  if (body === null) return new Uint8Array();
  const reader = body.getReader();
  const readAll = async (): Promise<Uint8Array> => {
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for (let readResult = await reader.read(); !readResult.done; readResult = await reader.read()) {
      chunks.push(readResult.value);
      bytes += readResult.value.length;
      if (bytes > bytesMax) break;
    }
    return Buffer.concat(chunks);
  };
  try {
    return await awaitBody(readAll(), clock);
  } finally {
    // Only release the body. Cancelling it would make some servers close the connection before the error response is
    // sent.
    reader.releaseLock();
  }
};

const awaitBody = async <T>(body: Promise<T>, clock: Clock): Promise<T> => {
  try {
    if (await settlesWithin(clock, bodyTimeoutMs, body)) return await body;
    throw new DeadlineError('reading the body', bodyTimeoutMs);
  } catch (cause) {
    throw new IsochronError('BODY_INCOMPLETE', 408, `the body did not arrive within ${bodyTimeoutMs} ms`, { cause });
  }
};
