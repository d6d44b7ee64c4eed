/**
 * Reads an actor's record from the record stream without accepting stale data. A checkpoint copies changes from a
 * shard's log to that stream and ends with a marker message, so a replica that has the marker also has the current
 * records. The checkpoint watermark is the sequence number of the newest known marker, which the newest log entry
 * holds.
 */
import { type StoredMessage, undefinedIfMissing } from '../broker.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { readConsistent, readLatestMessage } from '../distributed/provenRead.ts';
import type { LogEntry } from './logEntry.ts';
import type { ShardNames } from './names.ts';

type ReadContext = Pick<LayoutContext, 'broker' | 'clock' | 'watermarks'>;

/**
 * Raises the shard's checkpoint watermark to the checkpoint named in a log entry, so that later reads reject replicas
 * without it. Entries of release 0.5 name no checkpoint, so the marker is then read from the stream's leader.
 */
export const raiseCheckpointWatermark = async (
  { broker, clock, watermarks }: ReadContext,
  { records, checkpointMarker, checkpointSource }: ShardNames,
  { checkpoint, changedIndex }: LogEntry,
): Promise<void> => {
  if (checkpoint !== undefined || changedIndex === 0) return watermarks.adopt(checkpointSource, checkpoint);
  const generation = watermarks.generationOf(checkpointSource);
  const marker = await readLatestMessage(broker.stream(records.name), clock, checkpointMarker).catch(
    undefinedIfMissing,
  );
  watermarks.adopt(checkpointSource, [generation, marker?.seq ?? 0]);
};

/**
 * Reads a subject from a replica that has the shard's last checkpoint.
 * @param fallback used instead if the server does not support consistent reads
 */
export const readCheckpointed = async (
  { broker, clock, watermarks }: ReadContext,
  { records, checkpointMarker, checkpointSource }: ShardNames,
  subject: string,
  fallback: () => Promise<StoredMessage | undefined>,
): Promise<StoredMessage | undefined> => {
  const checkpointSeq = watermarks.acknowledgedSeq(checkpointSource);
  const consistentMessages = await readConsistent(broker.stream(records.name), clock, {
    subjects: [subject, checkpointMarker],
    isCurrent: ({ messages }) => (messages.get(checkpointMarker)?.seq ?? 0) >= checkpointSeq,
    onOutdated: () => watermarks.verify(checkpointSource),
  });
  return consistentMessages === undefined ? fallback() : consistentMessages.get(subject);
};
