/** Deletes expired history segments. The server cannot, because each definition in the stream has its own retention. */
import { type StoredMessage, undefinedIfMissing } from '../broker.ts';
import { originalStoredMs } from '../distributed/secureErasure.ts';
import type { LayoutContext } from '../distributed/shardStore.ts';
import { historyOf } from './names.ts';

/** A segment outlives its retention by at most a tenth, within these limits. */
const intervalMs = { min: 1_000, max: 3_600_000 };

const expire = async ({ broker, address, clock }: LayoutContext, maxAgeMs: number): Promise<void> => {
  const { config, prefix } = historyOf(address);
  const [stream, filter] = [broker.stream(config.name), `${prefix}>`];
  const oldestMs = clock.now() - maxAgeMs;
  const isExpired = (segment?: StoredMessage): segment is StoredMessage =>
    segment !== undefined && originalStoredMs(segment) < oldestMs;
  const first = await stream.next(0, filter).catch(undefinedIfMissing);
  if (!isExpired(first)) return;
  let [expired, high] = [first.seq, (await stream.state()).lastSeq];
  // Segments are in the order of their age, so a binary search finds the last expired one.
  while (expired < high) {
    const middle = Math.floor((expired + high) / 2);
    const next = await stream.next(middle, filter);
    if (isExpired(next)) expired = next.seq;
    else high = middle;
  }
  await stream.purge(filter, expired);
};

/** Returns a function that stops the expiry. The clock must follow the server's time. */
export const startHistoryExpiry = (context: LayoutContext, maxAgeMs: number): (() => void) => {
  const { clock, reporter } = context;
  let timer: object | undefined;
  const run = async (): Promise<void> => {
    await expire(context, maxAgeMs).then(
      () => reporter.succeeded('history'),
      (error: unknown) => timer && reporter.failed('history', error),
    );
    timer &&= clock.after(Math.min(intervalMs.max, Math.max(intervalMs.min, maxAgeMs / 10)), run);
  };
  timer = clock.after(intervalMs.min, run);
  return () => {
    if (timer !== undefined) clock.cancel(timer);
    timer = undefined;
  };
};
