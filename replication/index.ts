/**
 * The entry point of folder sync, for validators and the web UI. Large dependencies are loaded lazily. In type names, a
 * region is one synced folder (a replica).
 */
import type { NodeFolder, NodeFolderOptions } from './process/nodeFolder.ts';
import type { FolderApiBackend, FolderOptions } from './process/webBackend.ts';

export type { ControlReplies as RegionAnswers, ControlRequest as RegionQuestion } from './process/controlApi.ts';
export type { FolderActivity } from './replica/history/activity.ts';
export type { RestorePreview } from './replica/history/rewinding.ts';
export type { Conflict, ConflictVersion, RegionStatus, VersionView } from './replica/status.ts';

/**
 * Creates the backend for the folder view of `isochron viz`.
 * @throws FileError if one of the folders is not replicated
 */
export const openFolderHub = async (options: FolderOptions): Promise<FolderApiBackend> =>
  (await import('./process/webBackend.ts')).createFolderApiBackend(options);

/** Syncs a folder with actors in the supervision tree of a validator. @throws FileError, UsageError, StoreError */
export const openNodeFolder = async (options: NodeFolderOptions): Promise<NodeFolder> =>
  (await import('./process/nodeFolder.ts')).startNodeFolder(options);

export const loadReplicationMachines = async () => {
  const { folderMachine } = await import('./statecharts/folder.ts');
  const { replicationMachine } = await import('./statecharts/replication.ts');
  return { folderMachine, replicationMachine };
};
