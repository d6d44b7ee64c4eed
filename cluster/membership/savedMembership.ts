/**
 * Saves each membership that a node adopts to its `membership.json`. The node's next start, commands and applications
 * on its machine all find the validators through that file, and a rebuild starts from it.
 */
import { membersFact } from '../../actors/facts.ts';
import { currentSnapshot, type SignedSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { toServerUrls } from '../../protocol/membership/multiaddr.ts';
import { compareSnapshots } from '../../protocol/membership/successor.ts';
import type { Member, Snapshot } from '../../protocol/membership/types.ts';
import type { System } from '../../runtime/system/system.ts';
import type { Log } from '../../runtime/world/world.ts';
import { FileError, messageOf } from '../errors.ts';
import { readMembership } from '../files/clusterFiles.ts';
import { prepareInstallationFile, readInstallation } from '../files/installation.ts';
import { type NodeFiles, nodePaths } from '../files/nodeFiles.ts';
import { jsonText, type PendingFile, readableFile, writeFilesAtomic } from '../files/write.ts';

/** Checks whether the file has this membership, or a newer one that a command or an operator has put there. */
export const isSaved = ({ config, dir }: NodeFiles, snapshot: Snapshot): boolean => {
  try {
    const saved = readMembership(nodePaths(dir).membership, config).snapshot;
    return equalBytes(saved.hash, snapshot.hash) || compareSnapshots(saved, snapshot) > 0;
  } catch (error) {
    if (error instanceof FileError) return false;
    throw error;
  }
};

/** Once the file is replaced, only this record tells a restarted validator that its server should have moved. */
const prepareFormerUrl = ({ config, dir, member }: NodeFiles, listed: Member): readonly PendingFile[] => {
  const { url } = config.nats;
  const hasUrl = ({ addresses }: Member): boolean => addresses.flatMap(toServerUrls).includes(url);
  if (!hasUrl(member) || hasUrl(listed)) return [];
  return [prepareInstallationFile(dir, { ...readInstallation(dir), formerUrl: url })];
};

/**
 * A membership that does not list the node stays only in its store, because the node could not start from such a file.
 * A removed validator must be able to restart until it has handed over its data, and any node may be added again.
 */
export const saveMembership = (files: NodeFiles, { envelope, snapshot }: SignedSnapshot): void => {
  const { dir, member } = files;
  const listed = snapshot.members.find(({ name }) => name === member.name);
  if (listed?.peerId !== member.peerId || listed.role !== member.role || isSaved(files, snapshot)) return;
  const membershipFile = readableFile(nodePaths(dir).membership, jsonText(envelope));
  writeFilesAtomic(dir, [membershipFile, ...prepareFormerUrl(files, listed)]);
};

/** It also runs at startup, which completes a save that a crash, a full disk or an earlier release has omitted. */
export const saveAdoptedMemberships = (files: NodeFiles, log: Log, system: Pick<System, 'facts' | 'memory'>): void => {
  system.facts.hear(membersFact, () => {
    const membership = currentSnapshot(system);
    if (membership === undefined || membership.envelope === files.envelope) return;
    try {
      saveMembership(files, membership);
    } catch (error) {
      log.error('membership_not_stored', { reason: messageOf(error) });
    }
  });
};
