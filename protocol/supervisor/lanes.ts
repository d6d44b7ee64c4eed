/** How the CLI and the web UI make requests about a lane, and describe its limits. */
import { IsochronError } from '../errors.ts';
import type { VerbReply } from '../verbs.ts';

/** The application retries a command for 20 seconds during a failover, and its first listing reads all dead letters. */
export const laneRequestOptions = { timeoutMs: 30_000 };

/** Repeats `lane.cancelAll`, because a large lane takes longer than a request may. Returns the number of jobs. */
export const cancelAllPages = async (
  send: (after?: string) => Promise<VerbReply<'lane.cancelAll'>>,
): Promise<number> => {
  for (let total = 0, after: string | undefined; ; ) {
    const { cancelled, next } = await send(after);
    total += cancelled;
    if (next === undefined) return total;
    after = next;
  }
};

type LaneFilter = { readonly lane?: string | undefined };

/**
 * Returns the reply to `actor.keys` or `actor.letters`.
 * @throws if the process has ignored the request's `lane`, and has listed the items of all tenants
 */
export const checkLaneFilter = <Reply extends LaneFilter>({ lane }: LaneFilter, reply: Reply): Reply => {
  if (lane === undefined || reply.lane === lane) return reply;
  throw new IsochronError('REPLY_INVALID', 502, 'the process runs a release without lanes: upgrade it first');
};

export const laneLimitsText = ({ limits: { concurrency, rateLimit } }: VerbReply<'lane.status'>): string => {
  const concurrencyText = concurrency && `${concurrency} job${concurrency === 1 ? '' : 's'} at once`;
  const rateText = rateLimit && `${rateLimit.max} start${rateLimit.max === 1 ? '' : 's'} per ${rateLimit.perMs} ms`;
  return [concurrencyText, rateText].filter(Boolean).join(', ') || 'none';
};
