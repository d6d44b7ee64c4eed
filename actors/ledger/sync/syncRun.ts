/**
 * The state and the steps of catching up with a blockchain, shared by the `sync` actor and its three download
 * strategies. The goal is the highest proven block, which is one that a peer has sent with a valid finality proof.
 */
import type { ChainTipPollResult } from '../../../machines/sync.ts';
import type { ApplyResult, Heights, LocalHeight } from '../../../machines/syncStrategy.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { type BlockHeader, blockHash } from '../../../protocol/ledger/block.ts';
import type { StrategyName } from '../../../protocol/ledger/config.ts';
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import type { ChainTip } from '../chain.ts';
import { CustomFormatSync } from '../customFormat.ts';
import { LocalFaultError, NoPeerError, PeerUnavailableError, TooFewPeersError } from '../errors.ts';
import { type ChainTipParser, findSyncTarget, verifyProvenBlock } from './chainTips.ts';
import type { SyncContext } from './context.ts';
import { type BlockTransfer, type DownloadedRange, HeadersFirstTransfer } from './download.ts';
import { FailureTracker, noPeerError, summarizePeerErrors } from './failure.ts';
import { repairBlocks } from './repair.ts';

/** Minimum interval between repairs. Scanning all blocks takes about a second per gigabyte. */
const repairIntervalMs = 60_000;

export interface SyncGoal {
  /** The highest proven block. */
  readonly proven: ChainTip;
  /** The height to sync to. */
  readonly to: number;
}

export type GetSyncRun = (world: ActorWorld) => SyncRun;

/** `pollPeers` sets the goal, and the chosen strategy works towards it. */
export class SyncRun {
  readonly context: SyncContext;
  /** Set only for a chain whose blocks carry their own signatures. */
  readonly customFormat: CustomFormatSync | undefined;
  readonly failures: FailureTracker;
  readonly transfer: BlockTransfer;
  /** The strategy that `sync` has started and not yet cancelled. */
  activeStrategy: StrategyName | null = null;
  /** The sync goal, or undefined until a peer has proved a block. */
  #goal: SyncGoal | undefined;
  #repairAtMs = Number.NEGATIVE_INFINITY;
  /** The local height after which every peer has turned out to have a gap. */
  #gapHeight: number | undefined;

  constructor(context: SyncContext) {
    this.context = context;
    this.customFormat = context.format && new CustomFormatSync(context, context.format);
    this.failures = new FailureTracker(context);
    this.transfer = this.customFormat ?? new HeadersFirstTransfer(context);
  }

  /**
   * Polls the peers to find out which blocks are missing and how they can be fetched.
   * @throws ConflictError
   */
  async pollPeers(requestedHeight: number | null, signal: AbortSignal): Promise<ChainTipPollResult> {
    const { chain, blocks, config, peers, monitor, log, prepare, state, feed } = this.context;
    // This is read first, because a peer's next reply clears its error.
    this.#gapHeight = state?.restore !== undefined && this.#havePeersLostBlocks ? blocks.height : undefined;
    await prepare?.(signal);
    await feed?.catchUp();
    await this.customFormat?.applyBufferedBlocks();
    const verifyTip: ChainTipParser = (bytes, peer) =>
      this.customFormat?.verifyChainTip(bytes, peer, signal) ?? verifyProvenBlock(this.context, peer, bytes, signal);
    const { target, isCertain } = await findSyncTarget(this.context, verifyTip, signal);
    // If all peers are banned for the same reason, this lifts the bans.
    const localFaultReason = peers.suspectSelf();
    if (localFaultReason !== undefined) log.error('sync_suspects_itself', { reason: localFaultReason, chain });
    if (target !== undefined) await this.customFormat?.skipToDatabase(target, signal);
    await this.#repair(signal);
    await this.#catchUpDatabase();
    // Keep the previous target if the peers now report a lower one, because a finality proof stays valid.
    const previousTip = isCertain && this.#isGoalUnavailableToVoter ? undefined : this.#goal?.proven;
    const proven = (target?.header.height ?? 0) > (previousTip?.header.height ?? 0) ? target : previousTip;
    const { height } = blocks;
    const tipHeight = Math.max(height, proven?.header.height ?? 0);
    const goalHeight =
      requestedHeight !== null && requestedHeight > height ? Math.min(requestedHeight, tipHeight) : tipHeight;
    this.#goal = proven && { proven, to: goalHeight };
    monitor.recordHeight(height, tipHeight);
    if (!isCertain && height >= tipHeight)
      this.failures.record(new TooFewPeersError(summarizePeerErrors(this.context)));
    return {
      height,
      targetHeight: tipHeight,
      isCertain,
      isNearTip: goalHeight - height <= config.strategySwitchThreshold,
      needsSnapshot: state?.restore !== undefined && this.isNextBlockPruned,
    };
  }

  /**
   * Whether this validator is not voting because of blocks that no peer could serve. The only validator that committed
   * them may be gone, and then only a vote can commit them again. Voting is as safe as after a restart, which also
   * forgets the goal, because a quorum is locked on every committed block.
   */
  get #isGoalUnavailableToVoter(): boolean {
    return this.context.consensus !== undefined && this.#didDownloadFindNoPeer;
  }

  /** Whether the last failure was that no peer could serve blocks above the local height. */
  get #didDownloadFindNoPeer(): boolean {
    const { last: failure } = this.failures;
    return failure instanceof NoPeerError && Number(failure.details.to) > this.context.blocks.height;
  }

  /**
   * Fetches blocks that were lost from the disk. The node counts as in sync without them, so it is not an error if no
   * peer has them.
   */
  async #repair(signal: AbortSignal): Promise<void> {
    const { blocks, clock } = this.context;
    if (blocks.isChecked || clock.elapsed() < this.#repairAtMs) return;
    this.#repairAtMs = clock.elapsed() + repairIntervalMs;
    await repairBlocks(this.context, signal, this.customFormat?.repair).catch((error: unknown) => {
      if (!(error instanceof NoPeerError)) throw error;
    });
  }

  /**
   * Brings the database up to date.
   * @throws NoPeerError while the database needs blocks that are lost
   */
  async #catchUpDatabase(): Promise<void> {
    const { feed, blocks } = this.context;
    if (feed === undefined || feed.height >= blocks.height) return;
    await feed.catchUp();
    if (feed.height >= blocks.height) return;
    this.#repairAtMs = Number.NEGATIVE_INFINITY;
    throw noPeerError(this.context, { from: feed.height + 1, to: blocks.height });
  }

  /** Whether no peer can serve the blocks after the local chain tip. */
  get isNextBlockPruned(): boolean {
    const { blocks, peers } = this.context;
    const next = blocks.height + 1;
    return (
      this.#gapHeight === blocks.height || !peers.all.some((peer) => peers.hasBlocks(peer, { from: next, to: next }))
    );
  }

  /** Whether the last attempt failed because every peer has a gap in its blocks, which only a snapshot can skip. */
  get #havePeersLostBlocks(): boolean {
    if (!this.#didDownloadFindNoPeer) return false;
    const { peers } = this.context;
    const errors = peers.all.map((peer) => peers.errorOf(peer));
    return (
      errors.length > 0 && errors.every((error) => error instanceof PeerUnavailableError && error.refused === 'pruned')
    );
  }

  // ── Strategy stages ──

  /** @throws PeerUnavailableError before any peer has proved a block */
  get goal(): SyncGoal {
    if (this.#goal === undefined) throw new PeerUnavailableError('unknown');
    return this.#goal;
  }

  startStrategy(strategy: StrategyName): Heights {
    const { blocks, progress, log } = this.context;
    const { height } = blocks;
    const targetHeight = this.#goal?.to ?? height;
    if (strategy !== progress.strategy) progress.start(height, targetHeight);
    progress.strategy = strategy;
    this.activeStrategy = strategy;
    log.info('sync_began', { strategy, height });
    return { height, targetHeight };
  }

  resumeConsensus(): void {
    const { blocks, progress, consensus } = this.context;
    progress.start(blocks.height, blocks.height);
    progress.strategy = null;
    consensus?.resume(blocks.height);
  }

  /** @throws NoPeerError, ConflictError */
  async linkHeaders(signal: AbortSignal): Promise<LocalHeight> {
    const { blocks, downloads } = this.context;
    const { proven, to } = this.goal;
    await this.transfer.linkHeaders?.(proven, signal);
    downloads.begin(to - blocks.height);
    return { height: blocks.height };
  }

  /** @throws LocalFaultError, ConflictError */
  async applyRanges(downloads: readonly DownloadedRange[], signal: AbortSignal): Promise<ApplyResult> {
    const areBlocksFinal = await this.transfer.applyRanges(downloads, this.goal.proven, signal);
    return { height: this.context.blocks.height, isNextBlockRejected: !areBlocksFinal };
  }

  /** @throws LocalFaultError if the local chain tip is not the proven one */
  verifyChainTip(): void {
    const { blocks, state } = this.context;
    const { proven, to } = this.goal;
    const { last } = blocks;
    const comparableHash = (header: BlockHeader): Uint8Array =>
      this.customFormat === undefined ? blockHash(header) : header.payloadRoot;
    if (last === undefined || last.height < to)
      throw new LocalFaultError(`only ${blocks.height} of ${to} blocks are stored`);
    if (last.height === proven.header.height && !equalBytes(comparableHash(last), comparableHash(proven.header))) {
      throw new LocalFaultError(`block ${last.height} does not match the proven chain tip`);
    }
    if (state !== undefined && !equalBytes(state.root, last.stateRoot)) {
      throw new LocalFaultError(`the state does not match block ${last.height}`);
    }
  }
}
