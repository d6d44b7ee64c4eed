/** Notices when the membership gives a running node another rank or MAC address, which its actors read only at startup. */
import { membersFact } from '../../actors/facts.ts';
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { toServerUrls } from '../../protocol/membership/multiaddr.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { System } from '../../runtime/system/system.ts';
import type { Log } from '../../runtime/world/world.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';
import { isSaved } from './savedMembership.ts';

/** An entry with other keys or another server belongs to the machine that has replaced this one. */
export const isNewIdentity = (running: Member, listed: Member, serverUrl: string | undefined): boolean => {
  const listedUrls = listed.addresses.flatMap(toServerUrls);
  const isThisMachine = serverUrl === undefined || listedUrls.length === 0 || listedUrls.includes(serverUrl);
  const hasChanged = listed.rank !== running.rank || !equalBytes(listed.mac, running.mac);
  return hasChanged && isThisMachine && listed.peerId === running.peerId && listed.role === running.role;
};

/** Calls `restart` once the membership with the new entry is in the file that the next start reads. */
export const followOwnEntry = (
  files: NodeFiles,
  { log, serverUrl, system }: { readonly log: Log; readonly serverUrl: string | undefined; readonly system: System },
  restart: () => void,
): void => {
  const { member } = files;
  system.facts.hear(membersFact, (members) => {
    const listed = members?.byName(member.name);
    const membership = currentSnapshot(system);
    if (membership === undefined || listed === undefined || !isNewIdentity(member, listed, serverUrl)) return;
    if (!isSaved(files, membership.snapshot)) {
      log.error('identity_not_stored', { reason: 'membership.json could not be written' });
      return;
    }
    log.info('identity_changed', { seq: membership.snapshot.seq });
    restart();
  });
};
