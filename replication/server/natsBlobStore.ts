/**
 * Content-addressed blob storage in a JetStream object store (NATS ADR-20). Blobs with identical parts share them.
 *
 * Trade-off: other NATS clients can read only the objects that share no parts.
 *
 * A blob is stored as one *object*: a message for each 128 kB *part*, and a metadata message. The stream sequence of
 * the metadata message is the blob's *revision*.
 */

import {
  type JetStreamClient,
  type JetStreamManager,
  JsHeaders,
  type StoredMsg,
  type StreamInfo,
} from '@nats-io/jetstream';
import type { KV } from '@nats-io/kv';
import { headers, type NatsConnection, nuid } from 'nats';
import { BusUnavailableError } from '../../bus/errors.ts';
import { durableDeletionVersionMin, isAtLeast } from '../../bus/nats/versions.ts';
import { concatBytes } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import { deleteMessages, ignoreMissing, isWriteConflict } from '../../storage/jetstream/jetStream.ts';
import type { fetchLeaderInfo } from '../../storage/jetstream/leaderInfo.ts';
import { acquirePieceBuffer, partBytes, pieceBytes } from '../messages/content.ts';
import type { AdaptiveLink } from './adaptiveLink.ts';
import {
  abandonedAfterMs,
  type BlobTransfer,
  PartialTransfers,
  PartProgress,
  TransferPausedError,
} from './partialTransfers.ts';

/** Maximum number of concurrent requests for one blob or listing. The link's windows may allow fewer. */
const partConcurrency = 4;
/** Space for the compare-and-set header of a small part, which counts towards the server's `max_payload`. */
const partHeaderBytes = 128;

export interface BlobStoreHandles {
  readonly connection: NatsConnection;
  readonly js: JetStreamClient;
  readonly manager: JetStreamManager;
  readonly entries: KV;
}

export type InfoOptions = Parameters<typeof fetchLeaderInfo>[3];

/** An object's metadata record (NATS ADR-20). */
interface ObjectInfo {
  readonly name: string;
  readonly bucket: string;
  /** The object's parts are stored under the subject `C.<nuid>`. */
  readonly nuid: string;
  readonly size: number;
  readonly chunks: number;
  readonly digest: string;
  readonly options: { readonly max_chunk_size: number };
  readonly deleted?: boolean;
  /** Isochron's extensions, absent from objects written by other clients. */
  readonly metadata?: {
    /** The stream sequences of the parts. */
    readonly parts?: string;
    /** Replaces `parts` if the parts are smaller than the standard size. Deleting them then needs no download. */
    readonly smallParts?: string;
    /** A truncated hash of each part. */
    readonly sums?: string;
    /** The `nuid` of each object whose parts this one reuses. */
    readonly from?: string;
    /** Set if another object reuses parts of this one. */
    readonly isShared?: string;
  };
}

interface StoredObject {
  readonly info: ObjectInfo;
  /** The raw stored form of `info`. */
  readonly data: Uint8Array;
  readonly revision: number;
  readonly writtenMs: number;
  readonly exists: boolean;
}

interface PartialUpload {
  readonly id: string;
  readonly messageBytes: number;
  /** Wall-clock time, because the monotonic clock may stop while the computer sleeps. */
  readonly startedMs: number;
  /** The stream sequences of the acknowledged parts, by index. */
  readonly parts: Map<number, number>;
}

interface PartialDownload {
  /** The received messages, by index. */
  readonly parts: Map<number, Pick<StoredMsg, 'data' | 'seq'>>;
}

/**
 * Maps items with bounded concurrency. After a failure it starts no more work, waits for the running tasks and rejects.
 */
export const mapConcurrently = async <T, R>(
  items: readonly T[],
  work: (item: T, index: number) => Promise<R>,
  concurrency = partConcurrency,
): Promise<readonly R[]> => {
  const results: R[] = [];
  // All workers share this generator, so a failure in one closes it for all.
  const remainingItems = (function* () {
    yield* items.entries();
  })();
  const runWorker = async (): Promise<void> => {
    for (const [index, item] of remainingItems) results[index] = await work(item, index);
  };
  const outcomes = await Promise.allSettled(Array.from({ length: concurrency }, runWorker));
  const errors = outcomes.flatMap((outcome): unknown[] => (outcome.status === 'rejected' ? [outcome.reason] : []));
  // A pause must not hide a real failure.
  if (errors.length > 0) throw errors.find((error) => !(error instanceof TransferPausedError)) ?? errors[0];
  return results;
};

export const partOffsets = (size: number, step = partBytes): readonly number[] =>
  Array.from({ length: Math.ceil(size / step) }, (_, i) => i * step);

/** Length of a part hash, enough to avoid collisions. The hash of the whole blob is verified as well. */
const partHashBytes = 16;
const partHashChars = 22;
export const hashPart = (content: Uint8Array, offset: number): string =>
  Buffer.from(sha256(content.subarray(offset, offset + partBytes)).subarray(0, partHashBytes)).toString('base64url');

const lostPartError = (): Error => new BusUnavailableError('the NATS server has lost part of an upload');

const splitWords = (text = ''): readonly string[] => text.match(/[^ ]+/g) ?? [];

/** Returns the sequences of an object's parts, by part hash. */
const partsByHash = ({ metadata: { parts, sums: partHashes = '' } = {} }: ObjectInfo): ReadonlyMap<string, string> =>
  new Map(splitWords(parts).map((seq, i) => [partHashes.slice(i * partHashChars, (i + 1) * partHashChars), seq]));

/** The blob store of one sync group, with deduplication of parts. */
export abstract class NatsBlobStore {
  /** The name of the change stream, from which the bucket names are derived. */
  protected readonly stream: string;
  /** Deleted objects whose parts may still be used by others. */
  readonly #deletedObjects: ObjectInfo[] = [];
  /** The abandoned upload that was found last, whose deletion may take several attempts. */
  #abandonedId: string | undefined;
  protected readonly link: AdaptiveLink;
  /** Interrupted uploads, by blob name. */
  readonly #uploads = new PartialTransfers<PartialUpload>();
  /** Interrupted downloads, by the object's `nuid`. */
  readonly #downloads = new PartialTransfers<PartialDownload>();

  constructor(stream: string, link: AdaptiveLink) {
    this.link = link;
    this.stream = stream;
  }

  protected abstract getHandles(): Promise<BlobStoreHandles>;
  /** Returns a stream's information, and rejects unless it comes from a leader that has a quorum. */
  protected abstract fetchStreamInfo(stream: string, options?: InfoOptions): Promise<StreamInfo>;
  /** Rethrows an error with advice for the user. */
  protected abstract rethrowExplained(error: unknown): Promise<never>;

  async touchBlob(hash: string): Promise<boolean> {
    const object = await this.#findObject(hash);
    if (object?.exists !== true) return false;
    try {
      await this.#writeMetadata(hash, object.data, object.revision);
      return true;
    } catch (error) {
      // Retry if another replica has updated or deleted the blob's metadata in the meantime.
      if (isWriteConflict(error)) return this.touchBlob(hash);
      return this.rethrowExplained(error);
    }
  }

  async listBlobs(): Promise<readonly string[]> {
    const names = await this.listSubjectSuffixes(this.contentStream, `$O.${this.stream}.M.`);
    return names.map((name) => Buffer.from(name, 'base64url').toString());
  }

  async blobRevision(hash: string, writtenBeforeMs = Number.POSITIVE_INFINITY): Promise<number | undefined> {
    const object = await this.#findObject(hash);
    return object !== undefined && object.writtenMs < writtenBeforeMs ? object.revision : undefined;
  }

  async removeBlob(hash: string, revision: number): Promise<void> {
    const { connection, manager } = await this.getHandles();
    const object = await this.#findObject(hash);
    if (object?.revision !== revision) return;
    // Older nats-server versions make a deletion durable only with a secure erase. That is slow, so only the metadata
    // message is erased. If data chunks reappear after a crash, garbage collection removes them as orphans.
    const mustErase = !isAtLeast(connection.info?.version ?? '0', durableDeletionVersionMin);
    // Deleting by sequence affects only this revision, and works on a full server.
    const isDeleted = await manager.streams.deleteMessage(this.contentStream, revision, mustErase).catch(ignoreMissing);
    // Keep the parts if a concurrent `touchBlob` has written a new revision, because the blob is then still in use.
    if (!isDeleted || (await this.#findObject(hash)) !== undefined) return;
    const { metadata, nuid } = object.info;
    const sequences = metadata?.parts ?? metadata?.smallParts;
    if (metadata?.from !== undefined || metadata?.isShared !== undefined) this.#deletedObjects.push(object.info);
    else if (sequences === undefined) await this.#removeParts(nuid);
    else await deleteMessages(manager, this.contentStream, splitWords(sequences).map(Number));
  }

  /**
   * Deletes an object's parts one by one. A purge by subject is avoided, because some server versions count purged
   * messages against the storage limit until they restart.
   */
  async #removeParts(id: string): Promise<void> {
    const { manager } = await this.getHandles();
    for (let seq = 1; ; seq++) {
      const nextPart = await this.link.receiving.run(partBytes, () => this.#fetchNextPart(id, seq));
      if (nextPart === null) break;
      seq = nextPart.seq;
      // Each part is deleted at once, so that a link which keeps breaking still makes progress.
      await deleteMessages(manager, this.contentStream, [seq]);
    }
  }

  /**
   * Lists the stream's subjects that start with `start + prefix`, without `start`. The listing functions of nats.js are
   * avoided, because they hang if a message is replaced while they run.
   */
  protected async listSubjectSuffixes(stream: string, start: string, prefix = ''): Promise<readonly string[]> {
    const { state } = await this.fetchStreamInfo(stream, { subjects_filter: `${start}${prefix}>` });
    return Object.keys(state.subjects ?? {})
      .map((subject) => subject.slice(start.length))
      .sort();
  }

  protected get contentStream(): string {
    return `OBJ_${this.stream}`;
  }

  /** Returns the subject of a blob's metadata. */
  #metadataSubjectOf(hash: string): string {
    const name = Buffer.from(hash).toString('base64').replaceAll('+', '-').replaceAll('/', '_');
    return `$O.${this.stream}.M.${name}`;
  }

  #partsSubjectOf(id: string): string {
    return `$O.${this.stream}.C.${id}`;
  }

  async #findObject(hash: string): Promise<StoredObject | undefined> {
    const { manager } = await this.getHandles();
    const message = await manager.streams.getMessage(this.contentStream, {
      last_by_subj: this.#metadataSubjectOf(hash),
    });
    if (message === null) return undefined;
    const info = message.json<ObjectInfo>();
    const { data, seq: revision, time } = message;
    return { info, data, revision, writtenMs: time.getTime(), exists: info.deleted !== true };
  }

  /** Writes a blob's metadata, with compare-and-set on `revision`. */
  async #writeMetadata(hash: string, info: Uint8Array | string, revision: number): Promise<void> {
    const rollupHeaders = headers();
    rollupHeaders.set(JsHeaders.RollupHdr, JsHeaders.RollupValueSubject);
    const { js } = await this.getHandles();
    await js.publish(this.#metadataSubjectOf(hash), info, {
      headers: rollupHeaders,
      expect: { lastSubjectSequence: revision },
    });
  }

  /**
   * Stores an object in the same format as nats.js. The nats.js object store is not used, because it hashes in
   * JavaScript and sends parts serially. It also deletes the parts of an identical object while other clients are
   * reading them, which makes their `get` hang.
   */
  async storeBlob(hash: string, content: Uint8Array, deltaBase?: string, transfer: BlobTransfer = {}): Promise<void> {
    const isComplete = await this.#uploads.attempt(hash, async (slot) => {
      const existingObject = await this.#findObject(hash);
      if (existingObject?.exists === true) return true;
      const upload = await this.#resumeUpload(slot.state);
      slot.state = upload;
      const isPlainObject = upload.messageBytes < partBytes;
      const base = deltaBase === undefined || isPlainObject ? undefined : await this.#markShared(deltaBase);
      try {
        const info = await this.#storeParts(hash, content, upload, base, new PartProgress(transfer));
        if (await this.#wasRemovedAsAbandoned(upload)) {
          slot.state = undefined;
          throw lostPartError();
        }
        await this.#writeMetadata(hash, JSON.stringify(info), existingObject?.revision ?? 0);
      } catch (error) {
        if (!isWriteConflict(error)) return this.rethrowExplained(error);
        // A write conflict is not a failure, because it means that the same blob has been stored in the meantime.
        await this.#discardUpload(hash, upload);
        return true;
      }
      // A collector deletes an object before it looks for the users of its parts. If the base still exists, any
      // collector will therefore see the new object.
      return base === undefined || (await this.#findObject(base.name))?.info.nuid === base.nuid;
    });
    if (isComplete) return;
    await this.removeBlob(hash, (await this.blobRevision(hash)) ?? 0);
    await this.storeBlob(hash, content, undefined, transfer);
  }

  /** Continues an upload if the link can carry its parts and the server still has them. Otherwise starts a new one. */
  async #resumeUpload(upload: PartialUpload | undefined): Promise<PartialUpload> {
    const { connection } = await this.getHandles();
    const linkBytesMax = this.link.messageBytesMax(upload?.parts.size);
    const payloadBytes = Math.min(linkBytesMax, connection.info?.max_payload ?? partBytes);
    const messageBytes = payloadBytes < partBytes ? payloadBytes - partHeaderBytes : partBytes;
    if (upload !== undefined && upload.messageBytes <= messageBytes && (await this.#isIntact(upload))) return upload;
    return { id: nuid.next(), messageBytes, startedMs: this.link.clock.now(), parts: new Map() };
  }

  /** Parts are deleted in stream order. Counting them would prove nothing, because retries leave duplicates. */
  async #wasRemovedAsAbandoned({ parts, startedMs }: PartialUpload): Promise<boolean> {
    if (parts.size === 0 || this.link.clock.now() < startedMs + abandonedAfterMs) return false;
    return (await this.link.receiving.run(partBytes, () => this.#fetchPart(Math.min(...parts.values())))) === null;
  }

  async #isIntact({ id, parts }: PartialUpload): Promise<boolean> {
    const subject = this.#partsSubjectOf(id);
    const { state } = await this.fetchStreamInfo(this.contentStream, { subjects_filter: subject });
    return (state.subjects?.[subject] ?? 0) >= parts.size && state.last_seq >= Math.max(...parts.values());
  }

  /** Sends the parts that the server lacks, and returns the object's metadata. */
  async #storeParts(
    hash: string,
    content: Uint8Array,
    upload: PartialUpload,
    base: ObjectInfo | undefined,
    progress: PartProgress,
  ): Promise<ObjectInfo> {
    const { id, messageBytes } = upload;
    // Parts can be shared only if they have the standard size. Smaller parts make a plain NATS object, without
    // part hashes.
    const isPlainObject = messageBytes < partBytes;
    const reusableParts = base === undefined ? new Map<string, string>() : partsByHash(base);
    const offsets = partOffsets(content.length, messageBytes);
    const partHashes = isPlainObject ? [] : offsets.map((offset) => hashPart(content, offset));
    const baseIds = base === undefined ? '' : [...new Set([base.nuid, ...splitWords(base.metadata?.from)])].join(' ');
    const storePart = async (offset: number, index: number): Promise<number | string> => {
      const part = content.subarray(offset, offset + messageBytes);
      const storedSeq = upload.parts.get(index) ?? reusableParts.get(partHashes[index] ?? '');
      if (storedSeq !== undefined) {
        progress.skip(part.length);
        return storedSeq;
      }
      const publish = () => this.#publishPart(upload, index, part).catch(progress.fail);
      const seq = await this.link.send(part.length, publish, progress.checkPause);
      upload.parts.set(index, seq);
      progress.finish(part.length);
      return seq;
    };
    // Publish the parts of a plain object one at a time, because readers assemble them in stream order.
    const parts = await mapConcurrently(offsets, storePart, isPlainObject ? 1 : partConcurrency);
    const sequences = parts.join(' ');
    return {
      name: hash,
      bucket: this.stream,
      nuid: id,
      size: content.length,
      chunks: offsets.length,
      digest: `SHA-256=${Buffer.from(hash, 'hex').toString('base64url')}=`,
      options: { max_chunk_size: messageBytes },
      // The metadata must fit in one message too.
      ...(isPlainObject && sequences.length < messageBytes / 2 && { metadata: { smallParts: sequences } }),
      ...(!isPlainObject && {
        metadata: { parts: sequences, sums: partHashes.join(''), ...(baseIds === '' ? {} : { from: baseIds }) },
      }),
    };
  }

  async #publishPart({ id, messageBytes, parts }: PartialUpload, index: number, part: Uint8Array): Promise<number> {
    const { js } = await this.getHandles();
    const subject = this.#partsSubjectOf(id);
    if (messageBytes === partBytes) return (await js.publish(subject, part)).seq;
    // A duplicate would corrupt a plain object, so compare-and-set detects a part whose acknowledgement was lost.
    const lastSubjectSequence = parts.get(index - 1) ?? 0;
    try {
      return (await js.publish(subject, part, { expect: { lastSubjectSequence } })).seq;
    } catch (error) {
      if (!isWriteConflict(error)) throw error;
      const storedPart = await this.#fetchNextPart(id, lastSubjectSequence + 1);
      if (storedPart === null) throw lostPartError();
      return storedPart.seq;
    }
  }

  async countNewBytes(_hash: string, content: Uint8Array, deltaBase: string): Promise<number> {
    const base = await this.#findObject(deltaBase);
    if (base?.exists !== true) return content.length;
    const reusableParts = partsByHash(base.info);
    return partOffsets(content.length)
      .filter((offset) => !reusableParts.has(hashPart(content, offset)))
      .reduce((sum, offset) => sum + Math.min(partBytes, content.length - offset), 0);
  }

  async abandonUploads(): Promise<void> {
    for (const hash of this.#uploads.keys())
      await this.#uploads.attempt(hash, async (slot) => {
        const upload = slot.state;
        slot.state = undefined;
        if (upload !== undefined) await this.#discardUpload(hash, upload);
      });
  }

  /** Parts are found by their subject, because a server that was restored from a backup reuses sequences. */
  async #discardUpload(hash: string, { id }: PartialUpload): Promise<void> {
    // A lost reply may have hidden that the upload succeeded.
    if ((await this.#findObject(hash))?.info.nuid !== id) await this.#removeParts(id);
  }

  /**
   * Marks an object as a delta base. This gives it a new revision, which protects it from a pending deletion. Returns
   * undefined if it does not exist or has no part hashes.
   */
  async #markShared(hash: string): Promise<ObjectInfo | undefined> {
    const object = await this.#findObject(hash);
    if (object?.exists !== true || object.info.metadata?.sums === undefined) return undefined;
    const info = { ...object.info, metadata: { ...object.info.metadata, isShared: 'true' } };
    try {
      await this.#writeMetadata(hash, JSON.stringify(info), object.revision);
      return info;
    } catch (error) {
      if (isWriteConflict(error)) return this.#markShared(hash);
      return this.rethrowExplained(error);
    }
  }

  async listOrphanedUploads(writtenBeforeMs?: number): Promise<readonly string[]> {
    const ids = await this.listSubjectSuffixes(this.contentStream, this.#partsSubjectOf(''));
    // If there are no more uploads than blobs, assume that none is orphaned, and avoid reading the metadata of every
    // blob.
    if (ids.length <= (await this.listBlobs()).length) return [];
    const referencedIds = new Set(
      (await this.#listObjectInfos()).flatMap((info) => [info.nuid, ...splitWords(info.metadata?.from)]),
    );
    const orphanedIds = ids.filter((id) => !referencedIds.has(id));
    return writtenBeforeMs === undefined ? orphanedIds : this.#selectAbandoned(orphanedIds, writtenBeforeMs);
  }

  /** An upload's age costs the download of a part, so the search ends at the first old one. */
  async #selectAbandoned(ids: readonly string[], writtenBeforeMs: number): Promise<readonly string[]> {
    if (this.#abandonedId !== undefined && ids.includes(this.#abandonedId)) return [this.#abandonedId];
    const { manager } = await this.getHandles();
    for (const id of ids) {
      if (this.#uploads.states().some((upload) => upload.id === id)) continue;
      const query = { last_by_subj: this.#partsSubjectOf(id) };
      const fetchLastPart = () => manager.streams.getMessage(this.contentStream, query);
      const part = await this.link.receiving.run(partBytes, fetchLastPart);
      if (part === null || part.time.getTime() >= writtenBeforeMs) continue;
      this.#abandonedId = id;
      return [id];
    }
    return [];
  }

  async #listObjectInfos(): Promise<readonly ObjectInfo[]> {
    const objects = await mapConcurrently(await this.listBlobs(), (name) => this.#findObject(name));
    return objects.flatMap((object) => (object === undefined ? [] : [object.info]));
  }

  async removeOrphanedUploads(ids: readonly string[]): Promise<void> {
    if (ids.length > 0)
      for (const id of await this.listOrphanedUploads()) if (ids.includes(id)) await this.#removeParts(id);
    const deletedObjects = this.#deletedObjects.splice(0);
    if (deletedObjects.length === 0) return;
    const baseIds = new Set(deletedObjects.flatMap((info) => [info.nuid, ...splitWords(info.metadata?.from)]));
    const usedParts = new Set<string>();
    for (const { metadata, nuid } of await this.#listObjectInfos())
      if ([nuid, ...splitWords(metadata?.from)].some((id) => baseIds.has(id)))
        for (const seq of splitWords(metadata?.parts)) usedParts.add(seq);
    const unusedParts = new Set(
      deletedObjects.flatMap(({ metadata }) => splitWords(metadata?.parts)).filter((seq) => !usedParts.has(seq)),
    );
    await deleteMessages((await this.getHandles()).manager, this.contentStream, [...unusedParts].map(Number));
  }

  async loadBlob(hash: string, deltaBase?: Uint8Array, transfer: BlobTransfer = {}): Promise<Uint8Array | undefined> {
    const object = await this.#findObject(hash);
    if (object?.exists !== true) return undefined;
    const { info } = object;
    return this.#downloads.attempt(info.nuid, (slot) => {
      slot.state ??= { parts: new Map() };
      const progress = new PartProgress(transfer);
      return info.metadata?.parts === undefined
        ? this.#readPartsInOrder(info, slot.state, progress)
        : this.#readListedParts(info, slot.state, progress, deltaBase);
    });
  }

  /** Fetches one part, unless an earlier attempt has received it. */
  async #receivePart(
    { parts }: PartialDownload,
    progress: PartProgress,
    { bytes, index }: { readonly bytes: number; readonly index: number },
    fetch: () => Promise<StoredMsg | null>,
  ): Promise<Pick<StoredMsg, 'data' | 'seq'> | undefined> {
    const receivedPart = parts.get(index);
    if (receivedPart !== undefined) {
      progress.skip(receivedPart.data.length);
      return receivedPart;
    }
    const message = await this.link.receiving.run(bytes, fetch, progress.checkPause);
    if (message === null) return undefined;
    const part = { data: message.data, seq: message.seq };
    parts.set(index, part);
    progress.finish(part.data.length);
    return part;
  }

  async #readListedParts(
    { metadata = {}, size }: ObjectInfo,
    download: PartialDownload,
    progress: PartProgress,
    deltaBase: Uint8Array | undefined,
  ): Promise<Uint8Array | undefined> {
    const content = size === pieceBytes ? acquirePieceBuffer() : new Uint8Array(size);
    const localPartOffsets = new Map(
      deltaBase === undefined
        ? []
        : partOffsets(deltaBase.length).map((offset) => [hashPart(deltaBase, offset), offset]),
    );
    const arePartsFound = await mapConcurrently(splitWords(metadata.parts), async (seq, i) => {
      const offset = localPartOffsets.get((metadata.sums ?? '').slice(i * partHashChars, (i + 1) * partHashChars));
      const bytes = Math.min(partBytes, size - i * partBytes);
      if (offset !== undefined) progress.skip(bytes);
      const part =
        offset === undefined
          ? (await this.#receivePart(download, progress, { bytes, index: i }, () => this.#fetchPart(Number(seq))))?.data
          : deltaBase?.subarray(offset, offset + partBytes);
      if (part !== undefined) content.set(part, i * partBytes);
      return part !== undefined;
    });
    return arePartsFound.every((isFound) => isFound) ? content : undefined;
  }

  async #fetchPart(seq: number): Promise<StoredMsg | null> {
    const { manager } = await this.getHandles();
    // A direct get may reach a server that has not replicated the part yet, so fall back to the leader.
    const message = await manager.direct.getMessage(this.contentStream, { seq });
    return message ?? manager.streams.getMessage(this.contentStream, { seq });
  }

  /** Returns an object's first part at or after a sequence. Only the leader can tell that there is none. */
  async #fetchNextPart(id: string, seq: number): Promise<StoredMsg | null> {
    const { manager } = await this.getHandles();
    const query = { seq, next_by_subj: this.#partsSubjectOf(id) };
    return (
      (await manager.direct.getMessage(this.contentStream, query)) ??
      manager.streams.getMessage(this.contentStream, query)
    );
  }

  /** Reads the parts of an object without Isochron's extensions. */
  async #readPartsInOrder(
    { chunks, nuid, size }: ObjectInfo,
    download: PartialDownload,
    progress: PartProgress,
  ): Promise<Uint8Array | undefined> {
    const parts: Uint8Array[] = [];
    for (let seq = 1; parts.length < chunks; seq++) {
      const position = { bytes: Math.ceil(size / chunks), index: parts.length };
      const nextPart = await this.#receivePart(download, progress, position, () => this.#fetchNextPart(nuid, seq));
      if (nextPart === undefined) return undefined;
      parts.push(nextPart.data);
      seq = nextPart.seq;
    }
    return concatBytes(...parts);
  }
}
