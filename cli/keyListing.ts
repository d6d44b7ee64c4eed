/** Lists keyed actors for a command, and reports on stderr while their process is still reading them. */
import { type ActorAddress, type Connection, requestForActor } from '../cluster/actorRouting.ts';
import { listKeysAfterScan } from '../protocol/supervisor/keyListing.ts';
import type { VerbReply, VerbRequest } from '../protocol/verbs.ts';
import type { Context } from './context.ts';

/** Each report is a line of its own, so a long scan is reported less often than its process replies. */
const reportIntervalMs = 3_000;

export type ProgressContext = Pick<Context, 'output' | 'clock' | 'signal'>;

/** Returns a listener for the progress of one scan. It ends the wait once the command has been interrupted. */
export const reportScanOf = ({ output, clock, signal }: ProgressContext, id: string): ((readCount: number) => void) => {
  let nextReportMs = 0;
  return (readCount) => {
    signal.throwIfAborted();
    // With `--json`, stderr has only JSON.
    if (output.json || clock.elapsed() < nextReportMs) return;
    nextReportMs = clock.elapsed() + reportIntervalMs;
    output.message(`indexing the stored actors of ${id}: ${readCount.toLocaleString('en-US')} read so far`);
  };
};

export const requestKeys = (
  context: ProgressContext,
  connection: Connection,
  address: ActorAddress,
  query: Omit<VerbRequest<'actor.keys'>, 'id'>,
): Promise<VerbReply<'actor.keys'>> =>
  listKeysAfterScan(
    (request, options) => requestForActor(connection, address, 'actor.keys', request, options),
    { ...query, id: address.id },
    reportScanOf(context, address.id),
  );
