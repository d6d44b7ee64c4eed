/**
 * A Merkle tree with a fixed number of leaves. As in RFC 6962, leaves are prefixed with 0x00 and inner nodes with 0x01.
 */
import { equalBytes, sha256 } from '../crypto.ts';

const leafPrefix = Uint8Array.of(0);
const nodePrefix = Uint8Array.of(1);

export const leafHash = (...content: readonly Uint8Array[]): Uint8Array => sha256(leafPrefix, ...content);
const nodeHash = (left: Uint8Array, right: Uint8Array): Uint8Array => sha256(nodePrefix, left, right);

/** A complete binary tree stored in an array. The root is at index 1, and node i has children 2i and 2i + 1. */
export class MerkleTree {
  readonly #nodes: Uint8Array[];
  readonly leaves: number;

  /** Fills all leaves with `emptyLeafHash`, or copies another tree. `leaves` must be a power of two. */
  constructor(leaves: number, emptyLeafHash: Uint8Array, source?: MerkleTree) {
    this.leaves = leaves;
    this.#nodes = source === undefined ? new Array<Uint8Array>(2 * leaves) : [...source.#nodes];
    if (source !== undefined) return;
    let hash = emptyLeafHash;
    for (let first = leaves; first >= 1; first >>= 1) {
      this.#nodes.fill(hash, first, 2 * first);
      hash = nodeHash(hash, hash);
    }
  }

  get root(): Uint8Array {
    return this.#hashAt(1);
  }

  leaf(index: number): Uint8Array {
    return this.#hashAt(this.leaves + index);
  }

  /** Replaces leaves and recomputes each affected ancestor once. */
  setAll(changes: ReadonlyMap<number, Uint8Array>): void {
    let level = new Set<number>();
    for (const [leaf, hash] of changes) {
      this.#nodes[this.leaves + leaf] = hash;
      level.add((this.leaves + leaf) >> 1);
    }
    while (!level.has(0) && level.size > 0) {
      const parents = new Set<number>();
      for (const node of level) {
        this.#nodes[node] = nodeHash(this.#hashAt(2 * node), this.#hashAt(2 * node + 1));
        parents.add(node >> 1);
      }
      level = parents;
    }
  }

  /** Returns the sibling hashes on the path to the root from the subtree of `size` leaves that starts at `first`. */
  proof(first: number, size: number): readonly Uint8Array[] {
    const siblings: Uint8Array[] = [];
    for (let node = (this.leaves + first) / size; node > 1; node >>= 1) siblings.push(this.#hashAt(node ^ 1));
    return siblings;
  }

  #hashAt(node: number): Uint8Array {
    const hash = this.#nodes[node];
    if (hash === undefined) throw new RangeError(`no node ${node} in a tree of ${this.leaves} leaves`);
    return hash;
  }
}

/** Computes the root of a subtree. The number of leaves must be a power of two. */
export const subtreeRoot = (leaves: readonly Uint8Array[]): Uint8Array => {
  let level = leaves;
  while (level.length > 1) {
    const children = level;
    level = children.flatMap((left, i) => (i % 2 === 0 ? [nodeHash(left, children[i + 1] ?? left)] : []));
  }
  return level[0] ?? leafHash(new Uint8Array());
};

/** Verifies an inclusion proof for the subtree at position `index` on its level. */
export const verifyInclusionProof = (
  root: Uint8Array,
  { subtree, index, siblings }: { subtree: Uint8Array; index: number; siblings: readonly Uint8Array[] },
): boolean => {
  let hash = subtree;
  let position = index;
  for (const sibling of siblings) {
    hash = position % 2 === 0 ? nodeHash(hash, sibling) : nodeHash(sibling, hash);
    position = Math.floor(position / 2);
  }
  return position === 0 && equalBytes(hash, root);
};
