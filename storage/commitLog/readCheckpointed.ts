/** The head of a shard's log names its last checkpoint, so a record is current if its replica has that checkpoint. */
import { type StoredMessage, undefinedIfMissing } from '../broker.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { currentLast, readProven } from '../distributed/provenRead.ts';
import type { LogEntry } from './logEntry.ts';
import type { ShardNames } from './names.ts';

type ReadContext = Pick<LayoutContext, 'broker' | 'clock' | 'watermarks'>;

/** Makes later reads require the checkpoint that a head relies on. If release 0.5 wrote the head, the leader has to tell. */
export const adoptCheckpoint = async (
  { broker, clock, watermarks }: ReadContext,
  { records, saved, savedSource }: ShardNames,
  { checkpoint, changedIndex }: LogEntry,
): Promise<void> => {
  if (checkpoint !== undefined || changedIndex === 0) return watermarks.adopt(savedSource, checkpoint);
  const generation = watermarks.generationOf(savedSource);
  const marker = await currentLast(broker.stream(records.name), clock, saved).catch(undefinedIfMissing);
  watermarks.adopt(savedSource, [generation, marker?.seq ?? 0]);
};

/** @param fallback reads the subject from a server that cannot give a proof */
export const readCheckpointed = async (
  { broker, clock, watermarks }: ReadContext,
  { records, saved, savedSource }: ShardNames,
  subject: string,
  fallback: () => Promise<StoredMessage | undefined>,
): Promise<StoredMessage | undefined> => {
  const checkpointSeq = watermarks.markOf(savedSource);
  const provenMessages = await readProven(broker.stream(records.name), clock, {
    subjects: [subject, saved],
    isCurrent: ({ messages }) => (messages.get(saved)?.seq ?? 0) >= checkpointSeq,
    onOutdated: () => watermarks.verify(savedSource),
  });
  return provenMessages === undefined ? fallback() : provenMessages.get(subject);
};
