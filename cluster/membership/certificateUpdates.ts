/** Installs the CA and server certificates that a node receives with the membership. */

import { membersFact } from '../../actors/facts.ts';
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import type { NodeWorld } from '../../actors/world.ts';
import type { System } from '../../runtime/system/system.ts';
import { messageOf } from '../errors.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';
import { installCertificates, trustsFormerCa } from '../files/servers/certificateFiles.ts';

/** It must be called before the node's server follows the membership, which takes no new route secret until then. */
export const followCertificates = ({ config, dir }: NodeFiles, { log }: NodeWorld, system: System): void => {
  system.facts.hear(membersFact, () => {
    const membership = currentSnapshot(system);
    try {
      if (installCertificates(dir, config.name, membership?.snapshot.settings))
        log.info('certificates_taken', { seq: membership?.snapshot.seq });
    } catch (error) {
      log.error('certificates_not_stored', { reason: messageOf(error) });
    }
  });
};

/** Installs a newer CA before the node connects, because an operator may have copied `membership.json` to it. */
export const installNewerCa = ({ config, dir, snapshot }: NodeFiles, warn: (message: string) => void): void => {
  // The node's store may have a newer membership than this file. Without `caKeys`, only a newer CA takes precedence.
  const settings = { ...snapshot.settings, caKeys: undefined };
  try {
    if (trustsFormerCa(dir, settings)) installCertificates(dir, config.name, settings);
  } catch (error) {
    warn(`the new certificates could not be stored: ${messageOf(error)}`);
  }
};
