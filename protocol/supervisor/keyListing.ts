/** How the CLI and the web UI call `actor.keys`. */
import { IsochronError } from '../errors.ts';
import type { VerbReply, VerbRequest } from '../verbs.ts';
import { checkLaneFilter } from './lanes.ts';
import { looksLikeOperators } from './withoutSchemas.ts';

type Request = VerbRequest<'actor.keys'>;
type Reply = VerbReply<'actor.keys'>;

/** How often a process reports the progress of a scan. */
const progressIntervalMs = 1_000;
/** The timeout is long because a reply with details reads the records of a whole page. */
const requestOptions = { timeoutMs: 15_000 };

/** @throws if the process has found nothing because it took operators for a value */
const checkOperators = ({ where = {} }: Request, reply: Reply): Reply => {
  if (reply.hasOperators || reply.total > 0 || !Object.values(where).some(looksLikeOperators)) return reply;
  throw new IsochronError('REPLY_INVALID', 502, 'the process runs a release without query operators: upgrade it first');
};

/**
 * Lists keyed actors. A process reads all its records to answer its first query, so the request is repeated for as long
 * as the process reports that it is still reading.
 * @param onProgress receives the number of records read so far. It may throw to stop waiting.
 */
export const listKeysAfterScan = async (
  send: (request: Request, options: typeof requestOptions) => Promise<Reply>,
  request: Request,
  onProgress: (readCount: number) => void,
): Promise<Reply> => {
  for (;;) {
    const reply = await send({ ...request, waitMs: progressIntervalMs }, requestOptions);
    if (reply.scanning === undefined) return checkOperators(request, checkLaneFilter(request, reply));
    onProgress(reply.scanning.read);
  }
};
