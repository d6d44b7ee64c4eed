/**
 * Tracks large local files that may not be on the server, because they were transferred peer to peer (peerTransfer.ts).
 * The list is stored in the database, so it survives a restart and `status` can show it for a stopped replica.
 */
import type { FileMetadata } from '../../messages/change.ts';
import type { FileRecord } from '../records.ts';
import type { Replica } from '../replica.ts';

export interface PendingUpload extends Pick<FileMetadata, 'hash' | 'path' | 'size'> {
  /** The content that this file replaced. Most of an edited file is already on the server. */
  readonly old?: Pick<FileMetadata, 'hash' | 'size'>;
}

const pendingUploadsKey = 'unstored';

export const listPendingUploads = ({ records }: Replica): readonly PendingUpload[] =>
  (records.value(pendingUploadsKey) ?? []) as readonly PendingUpload[];

/** Returns the listed files that are still in the folder, with their current paths. */
export const listLocalPendingUploads = (replica: Replica): readonly PendingUpload[] =>
  listPendingUploads(replica).flatMap((one) => {
    const path = findLocalCopy(replica, one)?.path;
    return path === undefined ? [] : [{ ...one, path }];
  });

/** Returns the local file that has this content. It may have been moved since it was listed. */
export const findLocalCopy = ({ records }: Replica, { hash, size }: PendingUpload): FileRecord | undefined =>
  records.withContent(hash, size);

/** Adds files to the list without changing existing entries. */
export const addPendingUploads = (replica: Replica, files: readonly PendingUpload[]): Promise<void> =>
  replica.tables.write(() => {
    const list = new Map(listPendingUploads(replica).map((one) => [one.hash, one]));
    for (const { hash, old, path, size } of files)
      if (!list.has(hash))
        list.set(hash, { hash, path, size, ...(old && { old: { hash: old.hash, size: old.size } }) });
    replica.records.setValue(pendingUploadsKey, [...list.values()]);
  });

export const removePendingUploads = (replica: Replica, hashes: ReadonlySet<string>): Promise<void> =>
  replica.tables.write(() =>
    replica.records.setValue(
      pendingUploadsKey,
      listPendingUploads(replica).filter(({ hash }) => !hashes.has(hash)),
    ),
  );
