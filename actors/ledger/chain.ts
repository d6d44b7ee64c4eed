/** The types that describe a chain, and the interfaces that an application implements to sync one (docs/ledger.md). */
import type { Block, BlockHeader } from '../../protocol/ledger/block.ts';
import type { CommitProof } from '../../protocol/ledger/certificate.ts';
import type { StateChunk } from '../../protocol/ledger/state.ts';
import type { SyncPeerReply, SyncPeerRequest } from '../../protocol/ledger/verbs.ts';
import type { StoreValue } from '../../storage/store.ts';

export interface BlockRange {
  readonly from: number;
  readonly to: number;
}

/** The chain tip. A block that carries its own signatures has no separate proof. */
export interface ChainTip {
  readonly header: BlockHeader;
  readonly proof?: CommitProof;
}

export interface BlockAnnouncement {
  /** The block, encoded with `encodeBlock`. */
  readonly block: Uint8Array;
  /** The block's header and finality proof, encoded with `encodeProven`. */
  readonly proof: Uint8Array;
}

/** The name of a peer. Bans apply to the name, so it must be bound to a key. */
export type PeerId = string;

/** The transport through which a node finds its peers and sends them requests. */
export interface PeerLink {
  /** Returns the peers that may have blocks, excluding this node. A call that hangs times out and is retried. */
  discover(): readonly PeerId[] | Promise<readonly PeerId[]>;
  /** Sends a request to a peer. Rejects if the peer is unreachable or does not reply in time. */
  ask(
    peer: PeerId,
    question: SyncPeerRequest,
    options: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<SyncPeerReply>;
}

/** A read-only view of the state at one height, used to serve snapshots. */
export interface FrozenState {
  /** Returns the largest chunk that starts at a bucket and fits these limits. It contains at least that bucket. */
  chunk(firstBucket: number, bytesMax: number, bucketsMax?: number): StateChunk;
  /** Returns the concatenated hashes of all buckets, so that a node can tell which ones it already has. */
  leaves?(): Uint8Array;
  /** Called when the snapshot is no longer needed, so that its storage can be reused. */
  release?(): void;
}

/** Executes blocks. A chain without a state machine only stores its payloads. */
export interface StateMachine {
  /** The 32-byte root hash of the current state. */
  readonly root: Uint8Array;
  /**
   * Applies the payload of a final block, and returns a function that undoes it.
   * @throws Error if the payload cannot be applied
   */
  apply(payload: Uint8Array, header: Pick<BlockHeader, 'height' | 'timeMs'>): () => void;
  /** Returns the entries to store in the same transaction as the blocks that caused them. Each is returned once. */
  takeChanges(): Readonly<Record<string, StoreValue>>;
  /** Captures the state for a snapshot. Omit both `freeze` and `restore` if the state does not support snapshots. */
  freeze?(): FrozenState;
  /** Replaces the state with the contents of verified chunks. */
  restore?(chunks: Iterable<StateChunk>): void;
  /** Reverts a restore, because the restored state could not be stored. */
  undoRestore?(): void;
}

/** External state, such as a database. It receives every block in order, once the block is stored locally. */
export interface Database {
  /** Returns the height of the last block that it has applied, or 0 if there is none. A hung call is retried. */
  height(): number | Promise<number>;
  /** Atomically applies consecutive blocks and records the height of the last one. Calls never overlap. */
  apply(blocks: readonly Block[]): void | Promise<void>;
}

export interface BlockMetadata {
  /** The first block has height 1. */
  readonly height: number;
  /** The 32-byte block hash. Compute it from the block's contents, because a peer can put any value in a hash field. */
  readonly hash: Uint8Array;
  /** The hash of the previous block. */
  readonly parent: Uint8Array;
  /** The block time in Unix ms. */
  readonly timeMs?: number;
  /** The state root after this block, if the chain has one. `state` must produce the same root. */
  readonly stateRoot?: Uint8Array;
}

/** Describes how to read the blocks of an existing chain. */
export interface BlockFormat {
  /**
   * Parses a block.
   * @throws Error if the bytes are not a block
   */
  read(block: Uint8Array): BlockMetadata;
  /**
   * Checks whether the last of these consecutive blocks is signed by enough of the currently known validators. The
   * given blocks may themselves change the validators. All earlier blocks have been applied, including to `database`.
   */
  isFinal(blocks: readonly Uint8Array[]): boolean;
}

/** The callbacks with which sync pauses and resumes the application's consensus. */
export interface ConsensusLink {
  /** Called when this node may be missing blocks. Consensus must stop voting and proposing. */
  pause(): void;
  /** Called when this node has every block up to `height`. Consensus can resume. */
  resume(height: number): void;
}
