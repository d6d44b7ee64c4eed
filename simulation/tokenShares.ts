/**
 * Assigns token key shares to simulated validators. A share belongs to a position in rank order, so the shares move
 * when a replaced validator gets a new rank. A real cluster deals a new key at that point, whereas the simulator
 * redistributes the original shares.
 */
import { membersFact } from '../actors/facts.ts';
import type { ClusterMaterial } from '../protocol/material.ts';
import { validatorsOf } from '../protocol/tokens/groupKey.ts';
import type { System } from '../runtime/system/system.ts';

export class TokenShareTracker {
  readonly #nodeName: string;
  readonly #shares: readonly Uint8Array[];
  currentShare: Uint8Array | undefined;

  constructor({ nodes }: ClusterMaterial, name: string) {
    this.#nodeName = name;
    this.#shares = nodes.flatMap(({ groupShare }) => (groupShare === undefined ? [] : [groupShare]));
    this.currentShare = nodes.find((node) => node.name === name)?.groupShare;
  }

  /** Restarts the node's token actors whenever its share changes, as a real node does. */
  watchMembership(system: System): void {
    system.facts.hear(membersFact, (members) => {
      if (members?.validators.length !== this.#shares.length) return;
      const share = this.#shares[validatorsOf(members.all).findIndex(({ name }) => name === this.#nodeName)];
      if (share === undefined || share === this.currentShare) return;
      this.currentShare = share;
      system.supervisor(this.#nodeName).command('command.restart', 'identity');
    });
  }
}
