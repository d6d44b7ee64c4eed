/** The address of the web UI that `up` serves. */
import type { ClusterRecord } from '../../../cluster/clusterRecords.ts';

/** Returns undefined if no web UI is served. The address that version 0.10 records holds a key, so it is not used. */
export const currentWebUiUrl = (record: Pick<ClusterRecord, 'console'> | undefined): string | undefined =>
  record?.console == null || record.console.includes('#viewer=') ? undefined : record.console;
