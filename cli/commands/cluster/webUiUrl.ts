/** The address of the web UI that `up` serves. */
import type { ClusterRecord } from '../../../cluster/clusterRecords.ts';
import { clusterPaths, readNkey } from '../../../cluster/files/clusterFiles.ts';

/**
 * Returns the URL with the role's current key, or undefined if no web UI is served. The key in the record is not used,
 * because it may have been replaced since the cluster started.
 * @throws FileError if the key is unreadable
 */
export const currentWebUiUrl = (record: ClusterRecord | undefined, role: 'operator' | 'viewer'): string | undefined =>
  record?.console == null
    ? undefined
    : `${record.console.split('#', 1)[0]}#${role}=${readNkey(clusterPaths(record.dir).key(role)).seed}`;
