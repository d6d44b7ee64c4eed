/**
 * Installs the keys that a running node receives with a new version of the signed member list (a membership snapshot):
 * its share of the token key, which is the threshold key that signs admission tokens.
 */

import { membersFact } from '../../actors/facts.ts';
import { currentSnapshot, type SignedSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { signer } from '../../actors/tokens/signer.ts';
import type { NodeWorld } from '../../actors/world.ts';
import { toHex } from '../../protocol/bytes.ts';
import { readShareHeader } from '../../protocol/tokens/groupKey.ts';
import { actor } from '../../runtime/supervisor/tree.ts';
import type { System } from '../../runtime/system/system.ts';
import { messageOf } from '../errors.ts';
import { decryptKeyShare, type NodeFiles, nodePaths } from '../files/nodeFiles.ts';
import { secretFile, writeFilesAtomic } from '../files/write.ts';

/**
 * Stores the new share and restarts the signing actors whenever the token key changes. The membership carries each
 * validator's share, so operators need not copy files or restart nodes.
 */
export const followTokenKey = (files: NodeFiles, { identity, log }: NodeWorld, system: System): void => {
  const share = identity.groupShare();
  if (share === undefined) return;
  let activeGroupKey = toHex(readShareHeader(share).groupKey);
  const initialThreshold = readShareHeader(share).threshold;
  let hasAddedSigner = false;
  system.facts.hear(membersFact, () => {
    const membership = currentSnapshot(system);
    const newGroupKey = membership && toHex(membership.snapshot.groupKey);
    if (membership === undefined || newGroupKey === undefined || newGroupKey === activeGroupKey) return;
    try {
      storeShare(files, membership);
    } catch (error) {
      log.error('token_share_not_stored', { reason: messageOf(error) });
      return;
    }
    const currentShare = identity.groupShare();
    if (currentShare === undefined || toHex(readShareHeader(currentShare).groupKey) !== newGroupKey) return;
    activeGroupKey = newGroupKey;
    log.info('token_key_changed', { seq: membership.snapshot.seq });
    const root = system.supervisor(identity.name);
    root.command('command.restart', 'identity');
    // The signer is added to the root, because `identity` would lose an added child whenever it restarts.
    if (hasAddedSigner) root.command('command.restart', signer.name);
    else if (initialThreshold === 1 && readShareHeader(currentShare).threshold > 1) {
      root.add(actor(signer));
      hasAddedSigner = true;
    }
  });
};

const storeShare = (files: NodeFiles, { snapshot }: SignedSnapshot): void => {
  const share = decryptKeyShare(snapshot, files);
  if (share !== undefined) writeFilesAtomic(files.dir, [secretFile(nodePaths(files.dir).matShare, share)]);
};
