/**
 * The lower-level parts of `isochron/ledger`, for applications that control downloads themselves or get their blocks
 * from another source. Nodes do not use them.
 */
import { concatBytes } from '../../protocol/bytes.ts';
import { equalBytes, sha256 } from '../../protocol/crypto.ts';
import {
  type Block,
  type BlockHeader,
  blockHash,
  type ChainFault,
  encodeHeader,
  findHeaderChainFault,
  HeaderBatch,
  originOf,
  payloadBytesMax,
  unlistedProposerIndex,
} from '../../protocol/ledger/block.ts';
import {
  type CommitProof,
  findProofFault,
  type ProofFault,
  type RecoveryLookup,
  type SetLookup,
} from '../../protocol/ledger/certificate.ts';
import type { SyncConfig } from '../../protocol/ledger/config.ts';
import {
  decodeDelta,
  isChunkValid,
  KeyValueState,
  type StateChunk,
  type StateDelta,
} from '../../protocol/ledger/state.ts';
import type { Clock } from '../../timing/clock.ts';
import type { BlockRange, PeerId } from './chain.ts';
import { NoPeerError, SyncArgumentError } from './errors.ts';
import { Downloads } from './sync/bandwidth.ts';
import type { SyncPeerManager } from './sync/peers.ts';

// ── Downloads ───────────────────────────────────────────────────────────────

/** The id of a `DownloadTask`. */
export type TaskId = number;

/** A download that a `DownloadCoordinator` has assigned to a peer. */
export interface DownloadTask {
  /** The ID that `assign` or `assignBlockRange` returned. */
  readonly id: TaskId;
  /** The heights of the blocks to download. */
  readonly range: BlockRange;
  /** The peer that the task is currently assigned to. */
  peer: PeerId;
  /** When the task was assigned to that peer, in monotonic milliseconds. */
  startedAtMs: number;
  /** Peers that have failed this task. They are not asked for it again. */
  readonly failed: Set<PeerId>;
}

/** Assigns block ranges to peers, and reassigns them when a peer fails. */
export class DownloadCoordinator extends Downloads {
  readonly #peers: SyncPeerManager;
  readonly #config: Pick<SyncConfig, 'retryAttempts'>;
  readonly #tasks = new Map<TaskId, DownloadTask>();
  #lastId = 0;

  constructor(
    peers: SyncPeerManager,
    clock: Pick<Clock, 'elapsed'>,
    config: Pick<SyncConfig, 'retryAttempts' | 'maxDownloadBandwidth'>,
  ) {
    super(clock, config);
    this.#peers = peers;
    this.#config = config;
  }

  /** Starts a task that downloads a range from the given peer. Throws `SyncArgumentError` if the range is invalid. */
  assignBlockRange(peer: PeerId, range: BlockRange): TaskId {
    requireRange(range);
    const id = ++this.#lastId;
    this.#tasks.set(id, { id, range, peer, startedAtMs: this.clock.elapsed(), failed: new Set() });
    this.#peers.asked(peer);
    this.begun(false);
    return id;
  }

  /** Starts a task with the best peer that has the range. Throws `NoPeerError` or `SyncArgumentError`. */
  assign(range: BlockRange): TaskId {
    requireRange(range);
    const peer = this.#peers.choose((candidate) => this.#peers.hasBlocks(candidate, range));
    if (peer === undefined) throw new NoPeerError(range);
    return this.assignBlockRange(peer, range);
  }

  /**
   * Reassigns a failed task to another peer.
   * @throws NoPeerError if no peer is left or too many have failed the task
   */
  reassignFailedDownload(id: TaskId): PeerId {
    const task = this.task(id);
    const { range, failed: failedPeers } = task;
    failedPeers.add(task.peer);
    this.failed(0);
    const isEligible = (peer: PeerId): boolean => !failedPeers.has(peer) && this.#peers.hasBlocks(peer, range);
    const peer = failedPeers.size < this.#config.retryAttempts ? this.#peers.choose(isEligible) : undefined;
    if (peer === undefined) {
      this.#tasks.delete(id);
      throw new NoPeerError(range);
    }
    task.peer = peer;
    task.startedAtMs = this.clock.elapsed();
    this.#peers.asked(peer);
    this.begun(true);
    return peer;
  }

  /**
   * Directs new downloads to peers that have become faster. Downloads in progress are not moved, so no bytes are
   * wasted.
   */
  balanceDownloadLoad(): void {
    this.#peers.rotateSyncPeers();
  }

  /** Returns a task that is in progress. Throws `RangeError` for any other ID. */
  task(id: TaskId): DownloadTask {
    const task = this.#tasks.get(id);
    if (task === undefined) throw new RangeError(`unknown download ${id}`);
    return task;
  }

  /** Completes a task, and credits its peer with the downloaded bytes. */
  finish(id: TaskId, bytes: number): void {
    const { peer, range, startedAtMs } = this.task(id);
    this.#tasks.delete(id);
    this.done(peer, range.to - range.from + 1, bytes);
    this.#peers.recordPeerPerformance(peer, { bytes, durationMs: this.clock.elapsed() - startedAtMs, isUseful: true });
  }

  /** Cancels a task without affecting its peer's score. An unknown ID is ignored. */
  drop(id: TaskId): void {
    const task = this.#tasks.get(id);
    if (task === undefined) return;
    this.#tasks.delete(id);
    this.failed(0);
    this.#peers.release(task.peer);
  }
}

const requireRange = ({ from, to }: BlockRange): void => {
  const isRange = Number.isSafeInteger(from) && Number.isSafeInteger(to) && from >= 0 && from <= to;
  if (!isRange) throw new SyncArgumentError('range', `blocks ${from} to ${to} are not available`);
};

// ── Validation ──────────────────────────────────────────────────────────────

export type ValidationReason =
  | ChainFault
  | ProofFault
  | 'wrong_state'
  | 'wrong_origin'
  | 'wrong_proposer'
  | 'missing_block'
  | 'incomplete';
export type ValidationResult =
  | { readonly isValid: true }
  | { readonly isValid: false; readonly reason: ValidationReason; readonly height: number };

const validResult: ValidationResult = { isValid: true };
const invalidResult = (reason: ValidationReason, height: number): ValidationResult => ({
  isValid: false,
  reason,
  height,
});
const toValidationResult = (reason: ValidationReason | undefined, height: number): ValidationResult =>
  reason === undefined ? validResult : invalidResult(reason, height);

export class SyncBlockValidator {
  readonly #chain: string;
  readonly #sets: SetLookup;
  readonly #recoveries: RecoveryLookup | undefined;

  constructor(chain: string, sets: SetLookup, recoveries?: RecoveryLookup) {
    this.#recoveries = recoveries;
    this.#chain = chain;
    this.#sets = sets;
  }

  /** Checks that the payload matches its header and is within the size limit. */
  validateBlockStructure({ header, payload }: Block): ValidationResult {
    const { height, payloadBytes, payloadRoot } = header;
    if (height < 1) return invalidResult('wrong_height', height);
    if (payload.length !== payloadBytes || payloadBytes > payloadBytesMax) return invalidResult('wrong_length', height);
    return toValidationResult(equalBytes(sha256(payload), payloadRoot) ? undefined : 'wrong_payload', height);
  }

  /** Checks that the validators have finalised the block. The signatures are in the proof, not in the block. */
  validateBlockSignatures({ header }: Block, proof: CommitProof): ValidationResult {
    return toValidationResult(
      findProofFault(this.#chain, { header, proof }, this.#sets, this.#recoveries),
      header.height,
    );
  }

  /** Checks that a block may follow its parent. `parent` is undefined for the first block of the chain. */
  validateConsensusRules({ header }: Block, parent: Block | undefined): ValidationResult {
    const { height, set, proposer } = header;
    const isKnown = proposer === unlistedProposerIndex || this.#sets(set)?.validators[proposer] !== undefined;
    if (!isKnown) return invalidResult('wrong_proposer', height);
    if (parent === undefined) {
      return toValidationResult(equalBytes(header.parent, originOf(this.#chain)) ? undefined : 'wrong_origin', height);
    }
    return this.validateHeaderChain([parent.header, header]);
  }

  /** Checks the structure of each block separately, and returns one result for each. */
  validateBlockSequence(blocks: readonly Block[]): readonly ValidationResult[] {
    return blocks.map((block) => this.validateBlockStructure(block));
  }

  /** Checks that the blocks are intact and that each is the parent of the next. */
  validateBlockChain(blocks: readonly Block[]): ValidationResult {
    const fault = this.validateBlockSequence(blocks).find(({ isValid }) => !isValid);
    return fault ?? this.validateHeaderChain(blocks.map(({ header }) => header));
  }

  /** Checks only the payload, for a block whose hash is already known to be final. */
  fastValidateBlock(block: Block): ValidationResult {
    return this.validateBlockStructure(block);
  }

  /** Checks, for each header, that it follows the previous one. */
  validateBlockHeadersOnly(headers: readonly BlockHeader[]): readonly ValidationResult[] {
    return headers.map((header, i) => {
      const previousHeader = headers[i - 1];
      return previousHeader === undefined ? validResult : this.validateHeaderChain([previousHeader, header]);
    });
  }

  private validateHeaderChain(headers: readonly BlockHeader[]): ValidationResult {
    const last = headers.at(-1);
    if (last === undefined) return validResult;
    const gapIndex = headers.findIndex(({ height }, i) => height > (headers[i - 1]?.height ?? height) + 1);
    if (gapIndex > 0) return invalidResult('missing_block', (headers[gapIndex - 1]?.height ?? 0) + 1);
    const batch = new HeaderBatch(concatBytes(...headers.map(encodeHeader)));
    const fault = findHeaderChainFault(batch, { height: last.height, hash: blockHash(last) }, this.#sets);
    return fault === undefined ? validResult : invalidResult(fault.reason, fault.height);
  }
}

export class SyncStateValidator {
  /** Checks that a state root equals the one in the block's header. */
  validateStateRoot({ header }: Block, stateRoot: Uint8Array): ValidationResult {
    return toValidationResult(equalBytes(header.stateRoot, stateRoot) ? undefined : 'wrong_state', header.height);
  }

  /** Checks that applying `toBlock` to its parent's key-value state produces its state root. */
  validateStateTransition(state: KeyValueState, toBlock: Block): ValidationResult {
    return this.validateStateDelta(decodeDelta(toBlock.payload), state, toBlock.header);
  }

  /** Checks that these chunks are exactly the state of a block. */
  validateSnapshot({ header }: Pick<Block, 'header'>, chunks: readonly StateChunk[]): ValidationResult {
    if (!chunks.every((chunk) => isChunkValid(header.stateRoot, chunk)))
      return invalidResult('wrong_state', header.height);
    const state = new KeyValueState();
    for (const { entries } of chunks) state.apply(entries);
    return toValidationResult(equalBytes(state.root, header.stateRoot) ? undefined : 'incomplete', header.height);
  }

  /** Checks one snapshot chunk against the state root in the block's header. */
  validateSnapshotIntegrity({ header }: Pick<Block, 'header'>, chunk: StateChunk): ValidationResult {
    return toValidationResult(isChunkValid(header.stateRoot, chunk) ? undefined : 'wrong_state', header.height);
  }

  /** Checks that applying a delta to a state produces a header's state root. The state is not modified. */
  validateStateDelta(delta: StateDelta, baseState: KeyValueState, header: Pick<BlockHeader, 'height' | 'stateRoot'>) {
    const nextState = new KeyValueState(baseState);
    nextState.apply(delta);
    return toValidationResult(equalBytes(nextState.root, header.stateRoot) ? undefined : 'wrong_state', header.height);
  }
}
