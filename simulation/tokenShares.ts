/**
 * Simulates the file in which a validator stores its share of the token key, the threshold key that signs admission
 * tokens. A new share arrives, encrypted, in the signed membership.
 */
import { membersFact } from '../actors/facts.ts';
import { fromHex } from '../protocol/bytes.ts';
import { createKeyAgreement, equalBytes } from '../protocol/crypto.ts';
import type { NodeMaterial } from '../protocol/material.ts';
import { openTokenShare, readShareHeader } from '../protocol/tokens/groupKey.ts';
import type { System } from '../runtime/system/system.ts';

export class TokenShareFiles {
  /** The shares that have replaced those from the cluster's creation. Like files, they survive a restart. */
  readonly #shares = new Map<string, Uint8Array>();

  read({ groupShare, name }: NodeMaterial): Uint8Array | undefined {
    return this.#shares.get(name) ?? groupShare;
  }

  delete(name: string): void {
    this.#shares.delete(name);
  }

  /** Stores the share and restarts the node's token actors whenever the token key changes. */
  follow(node: NodeMaterial, system: System): void {
    system.facts.hear(membersFact, (members) => {
      const { groupKey, tokenShares } = members ?? {};
      const currentShare = tokenShares && this.read(node);
      if (groupKey === undefined || tokenShares === undefined || currentShare === undefined) return;
      if (equalBytes(readShareHeader(currentShare).groupKey, groupKey)) return;
      const share = openTokenShare(tokenShares, node.name, createKeyAgreement(fromHex(node.kex.secret)));
      if (share === undefined) return;
      this.#shares.set(node.name, share);
      system.supervisor(node.name).command('command.restart', 'identity');
    });
  }
}
