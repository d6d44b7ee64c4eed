/**
 * Effects of `machines/sync.ts`, which finds the chain tip and chooses a strategy, and of the three strategies.
 * `SyncRun` does the work. The statecharts only decide what happens next, and carry no block data.
 */
import { fastSyncMachine } from '../../../machines/fastSync.ts';
import { incrementalSyncMachine } from '../../../machines/incrementalSync.ts';
import { parallelSyncMachine, type ReportParams } from '../../../machines/parallelSync.ts';
import { type SyncInput, type SyncPause, type SyncRequest, syncMachine, type TipPoll } from '../../../machines/sync.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { errorText } from '../../../protocol/errors.ts';
import { type BlockHeader, blockHash } from '../../../protocol/ledger/block.ts';
import type { StrategyName } from '../../../protocol/ledger/config.ts';
import {
  type ActorWorld,
  type AnswersOf,
  type AnyDefinition,
  anyDefinition,
  defineActor,
} from '../../../runtime/core/define.ts';
import { CustomFormatSync } from '../customFormat.ts';
import { LocalFaultError, NoPeerError, PeerUnavailableError, TooFewPeersError } from '../errors.ts';
import { evidenceKey, findTarget, type ReadTip, verifyProvenBlock } from './chainTips.ts';
import type { SyncContext } from './context.ts';
import { type DownloadLimits, downloadBlocks, PendingHeaders, repairBlocks, type SyncGoal } from './download.ts';
import { FailureTracker, summarizePeerErrors } from './failure.ts';
import { installBestSnapshot } from './snapshots.ts';

/** Minimum interval between repairs. Scanning all blocks takes about a second per gigabyte. */
const repairEveryMs = 60_000;

/** Download limits for the incremental strategy, which applies each block before requesting the next. */
const sequentialLimits: DownloadLimits = { blockBatchSize: 1, parallelDownloadLimit: 1, validationPipelineSize: 0 };

/** Fetches the missing blocks. `pollPeers` sets the goal, and the stages of the chosen strategy work towards it. */
export class SyncRun {
  readonly context: SyncContext;
  /** Set only for a chain whose blocks carry their own signatures. */
  readonly own: CustomFormatSync | undefined;
  readonly failures: FailureTracker;
  readonly #headers: PendingHeaders;
  /** The sync goal, or undefined until a peer has proved a block. */
  #goal: SyncGoal | undefined;
  #repairAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: SyncContext) {
    this.context = context;
    this.own = context.format && new CustomFormatSync(context, context.format);
    this.failures = new FailureTracker(context);
    this.#headers = new PendingHeaders(context);
  }

  /**
   * Polls the peers to find out which blocks are missing and how they can be fetched.
   * @throws ConflictError
   */
  async look({ to }: Pick<SyncRequest, 'to'>, signal: AbortSignal): Promise<TipPoll> {
    const { chain, blocks, config, peers, monitor, log, prepare, state, feed } = this.context;
    await prepare?.(signal);
    await feed?.catchUp();
    await this.own?.takeAnnounced();
    const read: ReadTip = (bytes, peer) =>
      this.own?.readHead(bytes, peer, signal) ?? verifyProvenBlock(this.context, peer, bytes, signal);
    const { target, isCertain } = await findTarget(this.context, read, signal);
    const localFaultReason = peers.suspectSelf();
    if (localFaultReason !== undefined) log.error('sync_suspects_itself', { reason: localFaultReason, chain });
    if (target !== undefined) await this.own?.resume(target, signal);
    await this.#repair(signal);
    await this.#catchUpDatabase();
    // A proven block stays proven, whatever the peers report later.
    const before = this.#goal?.proven;
    const proven = (target?.header.height ?? 0) > (before?.header.height ?? 0) ? target : before;
    const { height } = blocks;
    const end = Math.max(height, proven?.header.height ?? 0);
    const goal = to !== null && to > height ? Math.min(to, end) : end;
    this.#goal = proven && { proven, to: goal };
    monitor.recordHeight(height, end);
    if (!isCertain && height >= end) this.failures.note(new TooFewPeersError(summarizePeerErrors(this.context)));
    return {
      height,
      target: end,
      isCertain,
      isNear: goal - height <= config.strategySwitchThreshold,
      needsSnapshot: state?.restore !== undefined && !this.#peersHaveNext(),
    };
  }

  /**
   * Fetches blocks that were lost from the disk. The node counts as in sync without them, so it is not an error if no
   * peer has them.
   */
  async #repair(signal: AbortSignal): Promise<void> {
    const { blocks, clock } = this.context;
    if (blocks.isChecked || clock.elapsed() < this.#repairAtMs) return;
    this.#repairAtMs = clock.elapsed() + repairEveryMs;
    await repairBlocks(this.context, signal, this.own?.repair).catch((error: unknown) => {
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
    throw new NoPeerError({ from: feed.height + 1, to: blocks.height }, summarizePeerErrors(this.context));
  }

  #peersHaveNext(): boolean {
    const { blocks, peers } = this.context;
    const next = blocks.height + 1;
    return peers.all.some((peer) => peers.hasBlocks(peer, { from: next, to: next }));
  }

  // ── Strategy stages ──

  /** @throws PeerUnavailableError before any peer has proved a block */
  get #requiredGoal(): SyncGoal {
    if (this.#goal === undefined) throw new PeerUnavailableError('unknown');
    return this.#goal;
  }

  begin(strategy: StrategyName): void {
    const { blocks, progress, log } = this.context;
    if (strategy !== progress.strategy) progress.start(blocks.height, this.#goal?.to ?? blocks.height);
    progress.strategy = strategy;
    log.info('sync_began', { strategy, height: blocks.height });
  }

  end(): void {
    const { blocks, progress, consensus } = this.context;
    progress.start(blocks.height, blocks.height);
    progress.strategy = null;
    consensus?.resume(blocks.height);
  }

  /**
   * Installs a snapshot if that saves work, or if no peer has the next block any more.
   * @throws NoPeerError
   */
  async installSnapshot(signal: AbortSignal): Promise<void> {
    const { blocks, config, state } = this.context;
    const { to } = this.#requiredGoal;
    const isWanted = (height: number): boolean =>
      !this.#peersHaveNext() || (height <= to && height - blocks.height > config.strategySwitchThreshold);
    if (state?.restore !== undefined && (await installBestSnapshot(this.context, signal, { isWanted }))) return;
    if (blocks.height < to && !this.#peersHaveNext()) throw new NoPeerError({ from: blocks.height + 1, to });
  }

  async linkHeaders(signal: AbortSignal): Promise<void> {
    const { proven } = this.#requiredGoal;
    const isNeeded = this.own === undefined && proven.header.height > this.context.blocks.height;
    if (isNeeded) await this.#headers.link(proven, signal);
  }

  async downloadBlocks(signal: AbortSignal, limits: DownloadLimits = this.context.config): Promise<void> {
    if (this.own === undefined) await downloadBlocks(this.context, this.#headers, this.#requiredGoal, limits, signal);
    else await this.own.download(this.#requiredGoal, limits, signal);
  }

  /** @throws LocalFaultError if the local chain tip is not the proven one */
  verifyState(): void {
    const { blocks, state } = this.context;
    const { proven, to } = this.#requiredGoal;
    const { last } = blocks;
    const hashOf = (of: BlockHeader): Uint8Array => (this.own === undefined ? blockHash(of) : of.payloadRoot);
    if (last === undefined || last.height < to)
      throw new LocalFaultError(`only ${blocks.height} of ${to} blocks are stored`);
    if (last.height === proven.header.height && !equalBytes(hashOf(last), hashOf(proven.header))) {
      throw new LocalFaultError(`block ${last.height} does not match the proven chain tip`);
    }
    if (state !== undefined && !equalBytes(state.root, last.stateRoot)) {
      throw new LocalFaultError(`the state does not match block ${last.height}`);
    }
  }
}

// ── Actors ──

export type GetSyncRun = (world: ActorWorld) => SyncRun;

const strategyActors = { fast: 'fastSync', incremental: 'incrementalSync', parallel: 'parallelSync' } as const;

export type SyncTiming = Pick<SyncInput, 'lookIntervalMs' | 'retryMs' | 'peerRetryMsMax'>;

export type SyncHandlers = (world: ActorWorld) => AnswersOf<typeof syncMachine>;

/** What the cluster's ledger adds to the `sync` actor. */
interface SyncExtensions {
  readonly answers?: SyncHandlers;
  readonly loadPause?: (world: ActorWorld) => SyncPause | null;
  readonly storePause?: (world: ActorWorld, pause: SyncPause | null) => void;
}

const defineSync = (
  runOf: GetSyncRun,
  timing: SyncTiming,
  { answers = () => ({}), loadPause, storePause }: SyncExtensions,
) =>
  defineActor({
    answers,
    name: 'sync',
    machine: syncMachine,
    input: (world) => ({
      ...timing,
      defaultStrategy: runOf(world).context.config.defaultStrategy,
      initialPause: loadPause?.(world) ?? null,
    }),
    effects: (world) => {
      const run = runOf(world);
      const { consensus, store, blocks, config } = run.context;
      return {
        pollPeers: (request, signal) => run.failures.noting(() => run.look(request, signal)),
        beginStrategy: ({ strategy }) => {
          if (strategy === null) return;
          run.begin(strategy);
          world.actor(strategyActors[strategy]).send({ type: 'strategy.begin' });
        },
        cancelStrategy: ({ strategy }) => {
          if (strategy !== null) world.actor(strategyActors[strategy]).send({ type: 'strategy.cancel' });
        },
        pauseConsensus: ({ target }) => {
          if (target === null || target - blocks.height > config.maxBehindBlocks) consensus?.pause();
        },
        resumeConsensus: () => run.end(),
        storePause: ({ pause }) => storePause?.(world, pause),
        clearConflict: () => store.delete(evidenceKey),
      };
    },
    operable: ['sync.stop'],
  });

/** Builds the stages that all strategies share. They differ only in batch size and concurrency. */
const createStages = (world: ActorWorld, run: SyncRun, strategy: StrategyName) => {
  const { context, failures } = run;
  const limits = strategy === 'incremental' ? sequentialLimits : context.config;
  return {
    linkHeaders: (_: undefined, signal: AbortSignal) => failures.noting(() => run.linkHeaders(signal)),
    downloadBlocks: (_: undefined, signal: AbortSignal) => failures.noting(() => run.downloadBlocks(signal, limits)),
    verifyState: () => failures.noting(() => run.verifyState()),
    report: ({ code }: ReportParams) => {
      const { monitor, log, blocks } = context;
      if (code === null) log.info('sync_ended', { strategy, height: blocks.height });
      else {
        monitor.recordSyncError(code);
        log.warn('sync_failed', { strategy, height: blocks.height, code, error: errorText(failures.last) });
      }
      world.actor('sync').send({ type: 'strategy.ended', strategy, code });
    },
  };
};

/** Defines the sync actors. They must restart together, because they share a `SyncRun`. */
export const syncActors = (
  runOf: GetSyncRun,
  timing: SyncTiming,
  extensions: SyncExtensions = {},
): readonly AnyDefinition[] => [
  anyDefinition(
    defineActor({
      name: strategyActors.parallel,
      machine: parallelSyncMachine,
      effects: (world) => createStages(world, runOf(world), 'parallel'),
    }),
  ),
  anyDefinition(
    defineActor({
      name: strategyActors.fast,
      machine: fastSyncMachine,
      effects: (world) => {
        const run = runOf(world);
        const installSnapshot = (_: undefined, signal: AbortSignal) =>
          run.failures.noting(() => run.installSnapshot(signal));
        return { ...createStages(world, run, 'fast'), installSnapshot };
      },
    }),
  ),
  anyDefinition(
    defineActor({
      name: strategyActors.incremental,
      machine: incrementalSyncMachine,
      effects: (world) => createStages(world, runOf(world), 'incremental'),
    }),
  ),
  anyDefinition(defineSync(runOf, timing, extensions)),
];
