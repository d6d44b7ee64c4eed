/**
 * Replays the server's change stream to find its live and superseded versions, and decides which superseded versions
 * the server retains. Replicas make this decision, because the server cannot read an encrypted group's changes.
 */
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { type ChangeEvent, isSameContent, startOf, wireFieldIndex } from '../../messages/change.ts';
import { dominatesOrEquals } from '../../messages/clocks.ts';
import { decodePieceList, inlineBytesMax, pieceBytes } from '../../messages/content.ts';
import { ReplicationError } from '../../messages/errors.ts';
import { addVersion, supersedes, type Versions } from '../../messages/versions.ts';
import type { ReplicaContext } from '../context.ts';
import { retentionMsDefault, thinAfterMs, thinningIntervalMs } from '../history/policy.ts';
import { customRetentionMsOf } from '../history/retention.ts';
import { type ReceivedChanges, validateReceivedChange } from '../replica.ts';
import { readMessageBatch, verifyAndDecodeMessage } from './receiving.ts';

export type BlobRef = Pick<ChangeEvent['file'], 'hash' | 'size'>;

/** A change, with the sequence and server time of its message. */
interface StoredChange extends ChangeEvent {
  readonly sequence: number;
  readonly storedMs: number;
}

export interface SupersededVersion {
  readonly version: StoredChange;
  /** The earliest change that replaced the version. */
  successor: StoredChange;
}

/** The server retains whatever any replica's history does. */
export interface GroupRetention {
  /** How long every version is retained. */
  readonly completeMs: number;
  /** How long the thinned versions are retained. */
  readonly thinnedMs: number;
}

export const groupRetentionOf = ({ peers, replica }: ReplicaContext): GroupRetention => {
  const periods = [customRetentionMsOf(replica), ...[...peers.values()].map(({ keepMs }) => keepMs)];
  return {
    completeMs: Math.max(...periods.map((periodMs) => periodMs ?? thinAfterMs)),
    thinnedMs: Math.max(...periods.map((periodMs) => periodMs ?? retentionMsDefault)),
  };
};

/** The server's time is used, so that an author whose clock is behind cannot expire a version early. */
export const replacedAtMs = ({ successor, version }: SupersededVersion): number =>
  Math.max(successor.storedMs, version.storedMs);

export const blobsOf = ({ file }: ChangeEvent): readonly BlobRef[] =>
  file.kind === 'file' && file.size > inlineBytesMax ? [file] : [];

const predecessorStartsOf = ({ lifetime }: ChangeEvent): readonly number[] => [
  ...(lifetime?.predecessors ?? []),
  ...(lifetime?.firstUnsent?.predecessors ?? []),
];

/** Groups versions as `Timeline.thinBefore` does. */
const thinningGroupOf = ({ successor, version }: SupersededVersion): string => {
  const { file } = version;
  const interval = Math.floor(startOf(successor) / thinningIntervalMs);
  const isListed = file.kind === 'file' && !isSameContent(file, successor.file);
  // A version whose real successor has been collected must not displace one whose end is known.
  const isEndKnown = predecessorStartsOf(successor).includes(startOf(version));
  return [interval, successor.file.kind === 'deleted', isListed, isEndKnown, file.path].join();
};

/** Tracks which changes in the stream are still live, using the same merge rule as the replicas. */
export class ServerHistory {
  readonly lastSequence: number;
  readonly #live = new Map<string, Versions>();
  /** The superseded versions, by start time and path. */
  readonly #superseded = new Map<string, SupersededVersion[]>();
  readonly #sequences: number[] = [];
  /** Changes that fail validation are kept, because a later release may understand them. */
  readonly #invalidChanges: (BlobRef & { readonly sequence: number })[] = [];

  constructor(lastSequence: number) {
    this.lastSequence = lastSequence;
  }

  add(sequence: number, batch: ReceivedChanges): void {
    this.#sequences.push(sequence);
    for (const wireChange of batch.changes) {
      try {
        const change = validateReceivedChange(wireChange, batch);
        const { data: _data, ...file } = change.file;
        this.#merge({ ...change, file, sequence, storedMs: batch.storedMs });
      } catch (error) {
        if (!(error instanceof ReplicationError)) throw error;
        const hash = Array.isArray(wireChange) ? String(wireChange[wireFieldIndex.hash]) : '';
        this.#invalidChanges.push({ hash, size: 0, sequence });
      }
    }
  }

  #merge(change: StoredChange): void {
    const { path } = change.file;
    const previousVersions = this.#liveAt(path);
    const mergedVersions = addVersion(this.#live.get(path), change);
    this.#live.set(path, mergedVersions);
    for (const sinceMs of predecessorStartsOf(change))
      for (const earlier of this.#superseded.get(`${sinceMs} ${path}`) ?? [])
        if (startOf(change) < startOf(earlier.successor)) earlier.successor = change;
    const successor = previousVersions.find((version) => supersedes(version, change));
    if (successor !== undefined) this.#supersede(change, successor);
    for (const version of previousVersions) if (!mergedVersions.includes(version)) this.#supersede(version, change);
  }

  #supersede(version: StoredChange, successor: StoredChange): void {
    const key = `${startOf(version)} ${version.file.path}`;
    const sameStart = this.#superseded.get(key) ?? [];
    const isResent = sameStart.some((other) => isSameContent(other.version.file, version.file));
    if (!isResent) this.#superseded.set(key, [...sameStart, { version, successor }]);
  }

  /** `addVersion` returns the objects that it was given, so they are still stored changes. */
  #liveAt(path: string): readonly StoredChange[] {
    return (this.#live.get(path) ?? []) as readonly ChangeEvent[] as readonly StoredChange[];
  }

  /** Whether the stream has this version or one that supersedes it. */
  hasVersionOrSuccessor({ clock, file: { path } }: ChangeEvent): boolean {
    return this.#liveAt(path).some((version) => dominatesOrEquals(version.clock, clock));
  }

  *liveBlobs(): Iterable<BlobRef> {
    yield* this.#invalidChanges;
    for (const versions of this.#live.values()) yield* versions.flatMap(blobsOf);
  }

  *allBlobs(): Iterable<BlobRef> {
    yield* this.liveBlobs();
    for (const versions of this.#superseded.values()) yield* versions.flatMap(({ version }) => blobsOf(version));
  }

  /**
   * Splits the superseded versions by the retention rule. Both lists are ordered oldest first.
   * @param nowMs the time on the server's clock
   */
  partition({ completeMs, thinnedMs }: GroupRetention, nowMs: number) {
    const versions = [...this.#superseded.values()].flat().sort((a, b) => replacedAtMs(a) - replacedAtMs(b));
    const firstEnds = new Map<string, number>();
    for (const version of versions) {
      const group = thinningGroupOf(version);
      firstEnds.set(group, Math.min(startOf(version.successor), firstEnds.get(group) ?? Number.POSITIVE_INFINITY));
    }
    const retained: SupersededVersion[] = [];
    const obsolete: SupersededVersion[] = [];
    for (const version of versions) {
      const isFirst = firstEnds.get(thinningGroupOf(version)) === startOf(version.successor);
      const isRetained = nowMs - replacedAtMs(version) < (isFirst ? thinnedMs : completeMs);
      (isRetained ? retained : obsolete).push(version);
    }
    return { retained, obsolete };
  }

  /** Returns the messages that neither a live nor a retained version needs. A successor dates a version's end. */
  unneededSequences(retained: readonly SupersededVersion[]): readonly number[] {
    const needed = new Set(this.#invalidChanges.map(({ sequence }) => sequence));
    for (const path of this.#live.keys()) for (const { sequence } of this.#liveAt(path)) needed.add(sequence);
    for (const { successor, version } of retained) needed.add(version.sequence).add(successor.sequence);
    return this.#sequences.filter((sequence) => !needed.has(sequence));
  }
}

async function* readMessages(
  world: ActorWorld,
  context: ReplicaContext,
  firstSequence: number,
  lastSequence: number,
  signal: AbortSignal,
): AsyncIterable<{ readonly sequence: number; readonly batch: ReceivedChanges }> {
  for (let from = firstSequence; from <= lastSequence; ) {
    signal.throwIfAborted();
    const { messages, to } = await readMessageBatch(world, context, from, lastSequence);
    from = to + 1;
    for (const message of messages) {
      const batch = await verifyAndDecodeMessage(world, context, message);
      if (batch !== undefined) yield { sequence: message.sequence, batch };
    }
  }
}

export const fetchServerHistory = async (
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
): Promise<ServerHistory> => {
  const { first, last } = await context.coordinator.state();
  const history = new ServerHistory(last);
  for await (const { sequence, batch } of readMessages(world, context, first, last, signal))
    history.add(sequence, batch);
  return history;
};

/** Returns the blobs and pieces that the changes after a sequence refer to. */
export const fetchHashesUsedAfter = async (
  world: ActorWorld,
  context: ReplicaContext,
  sequence: number,
  signal: AbortSignal,
): Promise<ReadonlySet<string>> => {
  const { last } = await context.coordinator.state();
  const blobs: BlobRef[] = [];
  for await (const { batch } of readMessages(world, context, sequence + 1, last, signal))
    for (const wireChange of batch.changes)
      if (Array.isArray(wireChange))
        blobs.push({ hash: String(wireChange[wireFieldIndex.hash]), size: Number(wireChange[wireFieldIndex.size]) });
  return listBlobAndPieceHashes(context, blobs);
};

export const listBlobAndPieceHashes = async (
  { coordinator }: ReplicaContext,
  blobs: Iterable<BlobRef>,
): Promise<Set<string>> => {
  const hashes = new Set<string>();
  for (const { hash, size } of blobs) {
    hashes.add(hash);
    if (size <= pieceBytes) continue;
    const pieceList = await coordinator.loadBlob(hash);
    for (const piece of pieceList === undefined ? [] : decodePieceList(pieceList)) hashes.add(piece);
  }
  return hashes;
};
