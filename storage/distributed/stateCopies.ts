/**
 * Incremental copies of the stored states of one kind of keyed actor, or of one singleton. A backup keeps updating them
 * until they form a point-in-time snapshot.
 */

import { encodeCbor } from '../../bus/codec.ts';
import { compareBytes } from '../../protocol/bytes.ts';
import type { Clock } from '../../timing/clock.ts';
import type { SingletonItem, StoredItem } from '../actorStorage.ts';
import { type Broker, messageIdHeader } from '../broker.ts';
import { findTokensDueAtOnce } from '../commitLog/dueAtOnce.ts';
import { LogReader } from '../commitLog/logReader.ts';
import { encodeEntry } from '../entries.ts';
import { isPageToken, pageToken } from '../tokens.ts';
import { Bucket, type BucketEntry } from './bucket.ts';
import { type ActorAddress, actorsBucket, withoutNamespace } from './layout.ts';
import { inParallel, readMessages } from './readAll.ts';
import { decodeSingleton, inboxStream, type SingletonRecord, stateKey } from './singleton/singletonRecord.ts';
import { Watermarks } from './watermarks.ts';

/** Stores data temporarily, for example in a file, and returns a function that reads it back. */
export type Spool = (data: Uint8Array) => () => Uint8Array;

interface CopyContext {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
}

export interface StateCopy {
  readonly address: ActorAddress;
  /** Reads what has changed since the last successful call, and returns whether there was anything. */
  update(): Promise<boolean>;
  /**
   * Reads a singleton's queued events. Senders need not pause, because no event is removed while the state is
   * unchanged.
   */
  readInbox?(): Promise<void>;
  /** Yields the copied states. An item's `actor` is the name of the kind of actor, and its `name` is the token. */
  items(): Iterable<StoredItem>;
}

/** Discards failure reports. Readers report only the failures of watchers, which a backup does not use. */
const reporter = { failed: () => {}, succeeded: () => {} };

const concurrentReads = 16;

/**
 * Creates the copy of keyed actors' records. They are indexed by token, which is an actor's encoded key.
 * @param needsOnlyDueActors whether the records that are not due at once may be left out
 */
export const createKeyedCopy = (context: CopyContext, spool: Spool, needsOnlyDueActors = false): StateCopy => {
  const { address } = context;
  const watermarks = new Watermarks(context);
  const reader = new LogReader({ ...context, reporter, watermarks });
  // Closing releases only the resources for watching records. The reader can still scan.
  reader.close();
  const records = new Map<string, { readonly read: () => Uint8Array; readonly dueMs: number | undefined }>();
  let isChanged = true;
  let commitCount: number | undefined;
  const set = (token: string, data: Uint8Array, dueMs?: number): void => {
    const previousCopy = records.get(token);
    // Identical bytes do not count as a change, because a checkpoint stores a logged version a second time.
    if (previousCopy !== undefined && compareBytes(previousCopy.read(), data) === 0) return;
    records.set(token, { read: spool(data), dueMs });
    isChanged = true;
  };
  const remove = (token: string): void => {
    if (records.delete(token)) isChanged = true;
  };
  const copyDueRecord = async (token: string): Promise<void> => {
    const data = await reader.get(token);
    if (data !== undefined) set(token, data, 0);
  };
  return {
    address,
    update: async () => {
      const tokens = needsOnlyDueActors ? await findTokensDueAtOnce({ ...context, watermarks }) : undefined;
      await (tokens === undefined ? reader.scan({ set, remove }) : inParallel(tokens, concurrentReads, copyDueRecord));
      const hasChanged = isChanged || commitCount !== reader.commitCount;
      isChanged = false;
      commitCount = reader.commitCount;
      return hasChanged;
    },
    *items() {
      // A page is a separately stored part of a record, so it is not an item of its own.
      for (const [name, { read, dueMs }] of records) {
        const readPage = (slot: number) => records.get(pageToken(name, slot))?.read();
        if (!isPageToken(name)) yield { kind: 'record', actor: address.name, name, data: read(), dueMs, readPage };
      }
    },
  };
};

/**
 * Decodes a singleton's record. A damaged record is wrapped as an unreadable state, so that the backup can continue.
 */
const decodeOrWrapDamaged = ({ name }: ActorAddress, entry: BucketEntry | undefined): SingletonRecord => {
  try {
    return decodeSingleton(entry) ?? { handled: 0, entries: {} };
  } catch {
    const key = `actor.${withoutNamespace(name)}`;
    return { handled: 0, entries: { [key]: encodeEntry(name, key, { damaged: entry?.value ?? null }) } };
  }
};

/** Creates the copy of a singleton's record, and of the events in its inbox that it has not handled yet. */
export const createSingletonCopy = ({ broker, address, clock }: CopyContext): StateCopy => {
  let entry: BucketEntry | undefined;
  let inbox: SingletonItem['inbox'] | undefined;
  return {
    address,
    update: async () => {
      const previous = entry;
      entry = await new Bucket(broker, actorsBucket(address.cluster)).getCurrent(stateKey(address), clock);
      return inbox === undefined || entry?.revision !== previous?.revision;
    },
    readInbox: async () => {
      const { handled } = decodeOrWrapDamaged(address, entry);
      const queuedEvents = (await readMessages(broker.stream(inboxStream(address)), { clock })).filter(
        ({ seq }) => seq > handled,
      );
      inbox = queuedEvents.map((message) => ({ data: message.data, id: message.header(messageIdHeader) ?? '' }));
    },
    *items() {
      const item: SingletonItem = { entries: decodeOrWrapDamaged(address, entry).entries, inbox: inbox ?? [] };
      yield { kind: 'singleton', actor: address.name, name: '', data: encodeCbor(item) };
    },
  };
};
