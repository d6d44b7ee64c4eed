/** Decides whether a keyed actor's record, which has survived a loss of data, is older than the one in a backup. */
import { wasClockSetSince } from '../../../../timing/unsetClock.ts';
import { type KeyedRecord, tryDecodeRecord } from '../../record.ts';

export type RecordAge = 'older' | 'notOlder' | 'unknown';

const lastEventMsOf = ({ senders }: KeyedRecord): number | undefined => {
  const times = Object.values(senders).map(({ atMs }) => atMs);
  return times.length === 0 ? undefined : Math.max(...times);
};

/**
 * A lower version is not enough, because an actor that was deleted and created again counts from zero. That actor has
 * handled an event after the backup's last one, which a rolled-back record has not.
 */
export const compareWithBackup = (survivorData: Uint8Array, backupData: Uint8Array): RecordAge => {
  const survivor = tryDecodeRecord(survivorData);
  const backup = tryDecodeRecord(backupData);
  if (survivor === undefined || backup === undefined) return 'unknown';
  if ((survivor.version ?? 0) >= (backup.version ?? 0)) return 'notOlder';
  const survivorMs = lastEventMsOf(survivor);
  const backupMs = lastEventMsOf(backup);
  if (survivorMs === undefined || backupMs === undefined || wasClockSetSince(survivorMs, backupMs)) return 'unknown';
  return survivorMs <= backupMs ? 'older' : 'unknown';
};
