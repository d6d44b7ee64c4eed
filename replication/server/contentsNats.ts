/**
 * Content-addressed blob storage in a JetStream object store (NATS ADR-20). Blobs with identical parts share them.
 *
 * Trade-off: other NATS clients can read only the objects that share no parts.
 */
import {
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  JsHeaders,
  type StoredMsg,
  type StreamInfo,
} from '@nats-io/jetstream';
import type { KV } from '@nats-io/kv';
import { headers, type NatsConnection, nuid, TimeoutError } from 'nats';
import { durableDeletionVersionMin, isAtLeast } from '../../bus/nats/versions.ts';
import { concatBytes } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import { deleteMessages, ignoreMissing, isWriteConflict } from '../../storage/jetstream/jetStream.ts';
import type { fetchLeaderInfo } from '../../storage/jetstream/leaderInfo.ts';
import { acquirePiece, partBytes, pieceBytes } from '../messages/change.ts';

/**
 * Number of parts or messages in flight. A connection that is unresponsive for six seconds counts as lost, so a slow
 * link must not queue more.
 */
const partConcurrency = 4;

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
  readonly isThere: boolean;
}

/**
 * Maps items with bounded concurrency. After a failure it starts no more work, waits for the running tasks and rejects.
 */
export const mapConcurrently = async <T, R>(
  all: readonly T[],
  work: (one: T, at: number) => Promise<R>,
  concurrency = partConcurrency,
): Promise<readonly R[]> => {
  const results: R[] = [];
  // All workers share this generator, so a failure in one closes it for all.
  const rest = (function* () {
    yield* all.entries();
  })();
  const run = async (): Promise<void> => {
    for (const [at, one] of rest) results[at] = await work(one, at);
  };
  const settled = await Promise.allSettled(Array.from({ length: concurrency }, run));
  for (const one of settled) if (one.status === 'rejected') throw one.reason;
  return results;
};

export const partOffsets = (size: number, step = partBytes): readonly number[] =>
  Array.from({ length: Math.ceil(size / step) }, (_, i) => i * step);

/** Length of a part hash, enough to avoid collisions. The hash of the whole blob is verified as well. */
const partHashBytes = 16;
export const partHashChars = 22;
export const partHashOf = (content: Uint8Array, at: number): string =>
  Buffer.from(sha256(content.subarray(at, at + partBytes)).subarray(0, partHashBytes)).toString('base64url');

const wordsIn = (text = ''): readonly string[] => text.match(/[^ ]+/g) ?? [];

/** Returns the sequences of an object's parts, by part hash. */
const partsByHash = ({ metadata: { parts, sums = '' } = {} }: ObjectInfo): ReadonlyMap<string, string> =>
  new Map(wordsIn(parts).map((seq, i) => [sums.slice(i * partHashChars, (i + 1) * partHashChars), seq]));

/** The blob store of one share, with deduplication of parts. */
export abstract class NatsBlobStore {
  /** The name of the change stream, from which the bucket names are derived. */
  protected readonly stream: string;
  /** Deleted objects whose parts may still be used by others. */
  readonly #removed: ObjectInfo[] = [];

  constructor(stream: string) {
    this.stream = stream;
  }

  protected abstract opened(): Promise<BlobStoreHandles>;
  /** Returns a stream's information, and rejects unless it comes from a leader that has a quorum. */
  protected abstract infoOf(stream: string, options?: InfoOptions): Promise<StreamInfo>;
  /** Rethrows an error with advice for the user. */
  protected abstract explain(error: unknown): Promise<never>;

  async has(hash: string): Promise<boolean> {
    const found = await this.#find(hash);
    if (found?.isThere !== true) return false;
    try {
      await this.#writeInfo(hash, found.data, found.revision);
      return true;
    } catch (error) {
      // Another replica has touched or deleted the blob in the meantime.
      if (isWriteConflict(error)) return this.has(hash);
      return this.explain(error);
    }
  }

  async contents(): Promise<readonly string[]> {
    const names = await this.subjectSuffixes(this.contentStream, `$O.${this.stream}.M.`);
    return names.map((name) => Buffer.from(name, 'base64url').toString());
  }

  async revisionOf(hash: string): Promise<number | undefined> {
    return (await this.#find(hash))?.revision;
  }

  async removeContent(hash: string, revision: number): Promise<void> {
    const { connection, manager } = await this.opened();
    const found = await this.#find(hash);
    if (found?.revision !== revision) return;
    // Erasing is slow. Parts that return after a crash have no metadata, so the next garbage collection removes them.
    const mustErase = !isAtLeast(connection.info?.version ?? '0', durableDeletionVersionMin);
    // Deleting by sequence affects only this revision, and works on a full server.
    const isGone = await manager.streams.deleteMessage(this.contentStream, revision, mustErase).catch(ignoreMissing);
    // A concurrent `has` may have created a new revision.
    if (!isGone || (await this.#find(hash)) !== undefined) return;
    const { metadata, nuid } = found.info;
    if (metadata?.from !== undefined || metadata?.isShared !== undefined) this.#removed.push(found.info);
    else if (metadata?.parts === undefined) await this.#removeParts(nuid);
    else await deleteMessages(manager, this.contentStream, wordsIn(metadata.parts).map(Number));
  }

  /**
   * Deletes parts one by one. After a purge by subject, some server versions count them as stored until they restart.
   */
  async #removeParts(id: string): Promise<void> {
    const { manager } = await this.opened();
    const found: number[] = [];
    for (let seq = 1; ; seq = (found.at(-1) ?? 0) + 1) {
      const next = await this.#fetchNextPart(id, seq);
      if (next === null) break;
      found.push(next.seq);
    }
    await deleteMessages(manager, this.contentStream, found);
  }

  /**
   * Lists the stream's subjects that start with `start + prefix`, without `start`. The listings in nats.js hang if a
   * message is replaced while they are being read.
   */
  protected async subjectSuffixes(stream: string, start: string, prefix = ''): Promise<readonly string[]> {
    const { state } = await this.infoOf(stream, { subjects_filter: `${start}${prefix}>` });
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

  async #find(hash: string): Promise<StoredObject | undefined> {
    const { manager } = await this.opened();
    const found = await manager.streams.getMessage(this.contentStream, { last_by_subj: this.#metadataSubjectOf(hash) });
    if (found === null) return undefined;
    const info = found.json<ObjectInfo>();
    return { info, data: found.data, revision: found.seq, isThere: info.deleted !== true };
  }

  /** Writes a blob's metadata, with compare-and-set on `revision`. */
  async #writeInfo(hash: string, info: Uint8Array | string, revision: number): Promise<void> {
    const rollupHeaders = headers();
    rollupHeaders.set(JsHeaders.RollupHdr, JsHeaders.RollupValueSubject);
    const { js } = await this.opened();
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
  async store(hash: string, content: Uint8Array, deltaBase?: string): Promise<void> {
    const before = await this.#find(hash);
    if (before?.isThere === true) return;
    const { connection, js } = await this.opened();
    // Readers expect shared parts to have the standard size. If it exceeds `max_payload`, a plain object is stored.
    const size = Math.min(partBytes, connection.info?.max_payload ?? partBytes);
    const isPlain = size < partBytes;
    const base = deltaBase === undefined || isPlain ? undefined : await this.#markShared(deltaBase);
    const known = base === undefined ? new Map<string, string>() : partsByHash(base);
    const id = nuid.next();
    const starts = partOffsets(content.length, size);
    const sums = isPlain ? [] : starts.map((at) => partHashOf(content, at));
    const from = base === undefined ? '' : [...new Set([base.nuid, ...wordsIn(base.metadata?.from)])].join(' ');
    let isInfoSent = false;
    try {
      const publish = async (at: number): Promise<string> =>
        String((await js.publish(this.#partsSubjectOf(id), content.subarray(at, at + size))).seq);
      const storePart = async (at: number, i: number) => known.get(sums[i] ?? '') ?? (await publish(at));
      // The parts of a plain object are read in stream order.
      const parts = await mapConcurrently(starts, storePart, isPlain ? 1 : partConcurrency);
      const info: ObjectInfo = {
        name: hash,
        bucket: this.stream,
        nuid: id,
        size: content.length,
        chunks: starts.length,
        digest: `SHA-256=${Buffer.from(hash, 'hex').toString('base64url')}=`,
        options: { max_chunk_size: size },
        ...(!isPlain && {
          metadata: { parts: parts.join(' '), sums: sums.join(''), ...(from === '' ? {} : { from }) },
        }),
      };
      isInfoSent = true;
      await this.#writeInfo(hash, JSON.stringify(info), before?.revision ?? 0);
    } catch (error) {
      // Delete the parts only if the write definitely failed. If just the reply was lost, the server has the whole
      // object. After a timeout, another request would only delay the error. `unnamed` finds any orphaned parts later.
      if (error instanceof JetStreamApiError || !(isInfoSent || error instanceof TimeoutError))
        await this.#removeParts(id);
      // Another replica may have stored the blob in the meantime.
      if (!isWriteConflict(error)) await this.explain(error);
    }
  }

  /**
   * Marks an object as a delta base. This gives it a new revision, which protects it from a pending deletion. Returns
   * undefined if it does not exist or has no part hashes.
   */
  async #markShared(hash: string): Promise<ObjectInfo | undefined> {
    const found = await this.#find(hash);
    if (found?.isThere !== true || found.info.metadata?.sums === undefined) return undefined;
    const info = { ...found.info, metadata: { ...found.info.metadata, isShared: 'true' } };
    try {
      await this.#writeInfo(hash, JSON.stringify(info), found.revision);
      return info;
    } catch (error) {
      if (isWriteConflict(error)) return this.#markShared(hash);
      return this.explain(error);
    }
  }

  async unnamed(): Promise<readonly string[]> {
    const ids = await this.subjectSuffixes(this.contentStream, this.#partsSubjectOf(''));
    // Usually every upload has metadata. If the counts match, skip reading it.
    if (ids.length <= (await this.contents()).length) return [];
    const referencedIds = new Set(
      (await this.#listObjectInfos()).flatMap((info) => [info.nuid, ...wordsIn(info.metadata?.from)]),
    );
    return ids.filter((id) => !referencedIds.has(id));
  }

  async #listObjectInfos(): Promise<readonly ObjectInfo[]> {
    const found = await mapConcurrently(await this.contents(), (name) => this.#find(name));
    return found.flatMap((one) => (one === undefined ? [] : [one.info]));
  }

  async removeUnnamed(ids: readonly string[]): Promise<void> {
    if (ids.length > 0) for (const id of await this.unnamed()) if (ids.includes(id)) await this.#removeParts(id);
    const removed = this.#removed.splice(0);
    if (removed.length === 0) return;
    const baseIds = new Set(removed.flatMap((info) => [info.nuid, ...wordsIn(info.metadata?.from)]));
    const used = new Set<string>();
    for (const { metadata, nuid } of await this.#listObjectInfos())
      if ([nuid, ...wordsIn(metadata?.from)].some((id) => baseIds.has(id)))
        for (const seq of wordsIn(metadata?.parts)) used.add(seq);
    const unused = new Set(removed.flatMap(({ metadata }) => wordsIn(metadata?.parts)).filter((seq) => !used.has(seq)));
    await deleteMessages((await this.opened()).manager, this.contentStream, [...unused].map(Number));
  }

  async load(hash: string, deltaBase?: Uint8Array): Promise<Uint8Array | undefined> {
    const found = await this.#find(hash);
    if (found?.isThere !== true) return undefined;
    const { chunks, metadata, size } = found.info;
    if (metadata?.parts === undefined) {
      const parts = await this.#readPartsInOrder(found.info);
      return parts.length < chunks ? undefined : concatBytes(...parts);
    }
    const content = size === pieceBytes ? acquirePiece() : new Uint8Array(size);
    const localPartOffsets = new Map(
      deltaBase === undefined ? [] : partOffsets(deltaBase.length).map((at) => [partHashOf(deltaBase, at), at]),
    );
    const arePartsFound = await mapConcurrently(wordsIn(metadata.parts), async (seq, i) => {
      const at = localPartOffsets.get((metadata.sums ?? '').slice(i * partHashChars, (i + 1) * partHashChars));
      const part =
        at === undefined ? (await this.#fetchPart(Number(seq)))?.data : deltaBase?.subarray(at, at + partBytes);
      if (part !== undefined) content.set(part, i * partBytes);
      return part !== undefined;
    });
    return arePartsFound.every((one) => one) ? content : undefined;
  }

  async #fetchPart(seq: number): Promise<StoredMsg | null> {
    const { manager } = await this.opened();
    // A direct get may reach a server that has not replicated the part yet, so fall back to the leader.
    const found = await manager.direct.getMessage(this.contentStream, { seq });
    return found ?? manager.streams.getMessage(this.contentStream, { seq });
  }

  /** Returns an object's first part at or after a sequence. Only the leader can tell that there is none. */
  async #fetchNextPart(id: string, seq: number): Promise<StoredMsg | null> {
    const { manager } = await this.opened();
    const query = { seq, next_by_subj: this.#partsSubjectOf(id) };
    return (
      (await manager.direct.getMessage(this.contentStream, query)) ??
      manager.streams.getMessage(this.contentStream, query)
    );
  }

  /** Reads the parts of an object without Isochron's extensions. */
  async #readPartsInOrder({ chunks, nuid }: ObjectInfo): Promise<readonly Uint8Array[]> {
    const parts: Uint8Array[] = [];
    for (let seq = 1; parts.length < chunks; seq++) {
      const next = await this.#fetchNextPart(nuid, seq);
      if (next === null) break;
      parts.push(next.data);
      seq = next.seq;
    }
    return parts;
  }
}
