/**
 * Tracks large local files that may not be on the server, because they were transferred peer to peer (peerTransfer.ts).
 * The list is stored in the database, so it survives a restart and `status` can show it for a stopped replica.
 */
import type { FileMetadata } from '../../messages/change.ts';
import type { FileRecord } from '../records.ts';
import type { Replica } from '../replica.ts';

export interface PendingUpload extends Pick<FileMetadata, 'hash' | 'path' | 'size'> {
  /** The content that this file replaced. The upload skips the pieces that both have in common. */
  readonly old?: Pick<FileMetadata, 'hash' | 'size'>;
}

const pendingUploadsKey = 'unstored';

export const listPendingUploads = ({ records }: Replica): readonly PendingUpload[] =>
  (records.metadata(pendingUploadsKey) ?? []) as readonly PendingUpload[];

/** Returns the pending uploads whose files are still in the folder, with their current paths. */
export const listLocalPendingUploads = (replica: Replica): readonly PendingUpload[] =>
  listPendingUploads(replica).flatMap((upload) => {
    const path = findLocalCopy(replica, upload)?.path;
    return path === undefined ? [] : [{ ...upload, path }];
  });

/** Returns the local file that has this content. It may have been moved since it was listed. */
export const findLocalCopy = ({ records }: Replica, { hash, size }: PendingUpload): FileRecord | undefined =>
  records.findByContent(hash, size);

/** Adds files to the list of pending uploads, without changing existing entries. */
export const addPendingUploads = (replica: Replica, files: readonly PendingUpload[]): Promise<void> =>
  replica.tables.write(() => {
    const uploadsByHash = new Map(listPendingUploads(replica).map((upload) => [upload.hash, upload]));
    for (const { hash, old, path, size } of files)
      if (!uploadsByHash.has(hash))
        uploadsByHash.set(hash, { hash, path, size, ...(old && { old: { hash: old.hash, size: old.size } }) });
    replica.records.setMetadata(pendingUploadsKey, [...uploadsByHash.values()]);
  });

export const removePendingUploads = (replica: Replica, hashes: ReadonlySet<string>): Promise<void> =>
  replica.tables.write(() =>
    replica.records.setMetadata(
      pendingUploadsKey,
      listPendingUploads(replica).filter(({ hash }) => !hashes.has(hash)),
    ),
  );
