/**
 * File changes as replicas store and exchange them.
 *
 * Changes are batched into messages, with small files inlined. One message per file, or one key-value entry per path,
 * would cost a hundred times as much for small files. Key-value entries hold only the members, their keys and their
 * progress.
 *
 * A `region` is the name of a replica, and a `share` is the name of its sync group.
 */

import { z } from 'zod';
import { signedBytes } from '../../protocol/wire.ts';
import type { HybridTime, VectorClock } from './clocks.ts';
import { counterOf } from './clocks.ts';
import { hashOf, inlineBytesMax } from './content.ts';
import { ReplicationError } from './errors.ts';
import { encodeLifetimeMarkers, type Lifetime, parseLifetimeMarker } from './lifetime.ts';
import { pathProblem } from './paths.ts';
import { encodeReadersMarkers, parseReadersMarkers, type Readers } from './readers.ts';

/** Change types in sending order, deletions first. */
const changeTypes = ['DELETE', 'CREATE', 'UPDATE', 'METADATA'] as const;
export type ChangeType = (typeof changeTypes)[number];

/** Returns the send priority of a change type. Priority 0 is sent first. */
export const priorityOf = (type: ChangeType): number => changeTypes.indexOf(type);

const fileKinds = ['file', 'folder', 'link', 'deleted'] as const;
export type FileKind = (typeof fileKinds)[number];

/** A file, directory, symbolic link or tombstone. */
export interface FileMetadata {
  /** Path relative to the folder root, with `/` separators, in Unicode NFC. */
  readonly path: string;
  readonly kind: FileKind;
  /** Size in bytes, or 0 for anything but a regular file. */
  readonly size: number;
  /** The content hash of a file, the target of a link, or otherwise empty. */
  readonly hash: string;
  /** The inlined content of a small file. */
  readonly data?: Uint8Array;
  /** Modification time in Unix ms. */
  readonly modifiedMs: number;
  readonly isExecutable: boolean;
  /** Who may read the file. If undefined, the existing permissions are kept. */
  readonly readers?: Readers;
}

/** Creates the metadata of a directory or tombstone, neither of which has content. */
export const contentlessMetadata = (path: string, kind: 'folder' | 'deleted', modifiedMs = 0): FileMetadata => ({
  path,
  kind,
  modifiedMs,
  size: 0,
  hash: '',
  isExecutable: false,
});

/** One version of a file, with its author and causal history. */
export interface ChangeEvent {
  readonly type: ChangeType;
  /** The replica that made the change. Together with `clock[region]`, it identifies the change. */
  readonly region: string;
  readonly clock: VectorClock;
  readonly updatedAt: HybridTime;
  readonly file: FileMetadata;
  /** For a change to permissions or mtime only: the clock of the version that introduced the content. */
  readonly contentClock?: VectorClock;
  /**
   * IDs of the versions that this change does not replace, even though its `clock` dominates theirs. Those versions
   * remain in conflict with the change.
   */
  readonly spares?: readonly string[];
  /** Absent if the version was made or stored by release 0.7 or earlier. */
  readonly lifetime?: Lifetime;
}

export const changeIdOf = ({ region, clock }: Pick<ChangeEvent, 'region' | 'clock'>): string =>
  `${region}-${counterOf(clock, region)}`;

/**
 * Returns when the author detected the change, in Unix ms. Replicas use wall-clock time as their change counter
 * (replica.ts).
 */
export const detectedAtMs = ({ clock, region }: Pick<ChangeEvent, 'region' | 'clock'>): number =>
  counterOf(clock, region);

/** Returns when a version began, in Unix ms on its author's clock. Without a lifetime, this is an estimate. */
export const startOf = (change: ChangeEvent): number =>
  change.lifetime?.sinceMs ?? Math.max(detectedAtMs(change), change.updatedAt.ms);

/** Whether two versions have the same content. */
export const isSameContent = (
  left: Pick<FileMetadata, 'kind' | 'hash' | 'size'>,
  right: Pick<FileMetadata, 'kind' | 'hash' | 'size'>,
): boolean => left.kind === right.kind && left.hash === right.hash && left.size === right.size;

/** Whether two versions describe the same file, ignoring the modification time and the readers. */
export const isSameFile = (left: FileMetadata, right: FileMetadata): boolean =>
  isSameContent(left, right) && left.isExecutable === right.isExecutable;

// ── Wire format

/** Valid replica and sync group names. They are used in subjects and stream names. */
export const replicaNamePattern = /^[a-z0-9](?:[a-z0-9-]{0,30}[a-z0-9])?$/;

const linkTargetCharsMax = 4_096;
const countSchema = z.int().min(0);
const vectorClockSchema = z.record(z.string().regex(replicaNamePattern), countSchema);
const listIndexSchema = (list: readonly unknown[]) =>
  z
    .int()
    .min(0)
    .max(list.length - 1);

const wireChangeSchema = z.tuple([
  listIndexSchema(changeTypes),
  z.string().regex(replicaNamePattern),
  vectorClockSchema,
  /** The `ms` and `count` of the hybrid timestamp. Its `region` is the second field of the tuple. */
  countSchema,
  countSchema,
  z.string(),
  listIndexSchema(fileKinds),
  countSchema,
  z.string().max(linkTargetCharsMax),
  z.custom<Uint8Array | null>((value) => value === null || value instanceof Uint8Array),
  z.number(),
  z.boolean(),
  /**
   * IDs of the versions that this change leaves in conflict (`ChangeEvent.spares`). The list ends with `#`-prefixed
   * strings that encode the permissions (since 0.3), `contentClock` (since 0.4) and `lifetime` (since 0.8). Earlier
   * releases ignore those strings as unknown IDs.
   */
  z.array(z.string()),
]);
export type WireChange = z.infer<typeof wireChangeSchema>;

/** Positions in a `WireChange` of the fields that are needed even if the change fails validation. */
export const wireFieldIndex = { path: 5, size: 7, hash: 8 } as const;

/** Matches a `contentClock` marker, such as `#content eu=1700000000000 us=1700000000001`. */
const contentClockMarkerPattern = /^#content(?: [a-z\d-]+=\d+)+$/;

const encodeContentClockMarkers = ({ contentClock }: ChangeEvent): readonly string[] =>
  contentClock === undefined
    ? []
    : [['#content', ...Object.entries(contentClock).map(([region, count]) => `${region}=${count}`)].join(' ')];

const parseContentClockMarker = (markers: readonly string[]): Pick<ChangeEvent, 'contentClock'> => {
  const marker = markers.find((candidate) => contentClockMarkerPattern.test(candidate));
  if (marker === undefined) return {};
  const [, ...assignments] = marker.split(' ');
  const entries = assignments.map((assignment) => {
    const [region = '', counter] = assignment.split('=');
    return [region, Number(counter)] as const;
  });
  return { contentClock: Object.fromEntries(entries) };
};

export const toWire = (change: ChangeEvent): WireChange => {
  const { type, region, clock, updatedAt, file, spares = [] } = change;
  return [
    changeTypes.indexOf(type),
    region,
    clock,
    updatedAt.ms,
    updatedAt.count,
    file.path,
    fileKinds.indexOf(file.kind),
    file.size,
    file.hash,
    file.data ?? null,
    file.modifiedMs,
    file.isExecutable,
    [
      ...spares,
      ...encodeReadersMarkers(file.readers),
      ...encodeContentClockMarkers(change),
      ...encodeLifetimeMarkers(change.lifetime),
    ],
  ];
};

/** Decodes a change that has already been validated. */
export const fromWire = (wire: WireChange): ChangeEvent => {
  const [type, region, clock, ms, count, path, kind, size, hash, data, modifiedMs, isExecutable, idsAndMarkers] = wire;
  const spares = idsAndMarkers.filter((idOrMarker) => !idOrMarker.startsWith('#'));
  return {
    type: changeTypes[type] as ChangeType,
    region,
    clock,
    updatedAt: { ms, count, region },
    file: {
      path,
      kind: fileKinds[kind] as FileKind,
      size,
      hash,
      modifiedMs,
      isExecutable,
      ...(data === null ? {} : { data }),
      ...parseReadersMarkers(idsAndMarkers),
    },
    ...parseContentClockMarker(idsAndMarkers),
    ...parseLifetimeMarker(idsAndMarkers),
    ...(spares.length === 0 ? {} : { spares }),
  };
};

const hashPattern = /^[0-9a-f]{64}$/;

/**
 * Validates and decodes a change from another replica.
 * @throws ReplicationError if the change is invalid
 */
export const parseChange = (wire: unknown): ChangeEvent => {
  const { success, data: fields, error } = wireChangeSchema.safeParse(wire);
  if (!success) {
    const [issue] = error.issues;
    throw new ReplicationError('CHANGE_INVALID', `malformed change: ${issue?.message} at ${issue?.path.join('.')}`);
  }
  const change = fromWire(fields);
  const { file, region } = change;
  const problem = pathProblem(file.path);
  if (problem !== undefined)
    throw new ReplicationError('PATH_INVALID', `the path ${problem}: ${JSON.stringify(file.path.slice(0, 200))}`);
  if (!Object.hasOwn(change.clock, region))
    throw new ReplicationError('CHANGE_INVALID', `${file.path}: its vector clock has no entry for its own region`);
  if (file.kind === 'file') checkContent(change);
  return change;
};

const checkContent = ({ file }: ChangeEvent): void => {
  const { data, hash, path, size } = file;
  if (!hashPattern.test(hash)) throw new ReplicationError('CHANGE_INVALID', `${path}: its hash is not a SHA-256 hash`);
  if (data === undefined) {
    if (size <= inlineBytesMax) throw new ReplicationError('CHANGE_INVALID', `${path}: its content is missing`);
  } else if (data.length !== size || hashOf(data) !== hash)
    throw new ReplicationError('HASH_MISMATCH', `${path}: the content does not match its hash`);
};

// ── Messages ───────────────────────────────────────────────────────────────────

/** A message is an Ed25519 signature followed by a batch of changes. */
const signatureBytes = 64;

/**
 * The signed bytes include the sync group and replica names, so that a message cannot be replayed in another group or
 * under another name.
 */
const bytesToSign = (share: string, region: string, body: Uint8Array): Uint8Array =>
  signedBytes(`replication ${region}`, share, body);

export const signBody = (
  share: string,
  region: string,
  body: Uint8Array,
  sign: (bytes: Uint8Array) => Uint8Array,
): Uint8Array => {
  const message = new Uint8Array(signatureBytes + body.length);
  message.set(sign(bytesToSign(share, region, body)));
  message.set(body, signatureBytes);
  return message;
};

/** Verifies a message and returns its body, or undefined if the signature is not from that replica. */
export const verifyBody = (
  share: string,
  region: string,
  message: Uint8Array,
  verify: (bytes: Uint8Array, signature: Uint8Array) => boolean,
): Uint8Array | undefined => {
  const body = message.subarray(signatureBytes);
  if (message.length < signatureBytes) return undefined;
  return verify(bytesToSign(share, region, body), message.subarray(0, signatureBytes)) ? body : undefined;
};
