/**
 * `createSyncManager` keeps an application in sync with a chain of provable blocks, using untrusted peers. The
 * application provides the link to its peers. Blocks and state are stored in an SQLite file or in memory.
 */
import type { syncMachine } from '../../../machines/sync.ts';
import { errorText, IsochronError } from '../../../protocol/errors.ts';
import type { Block } from '../../../protocol/ledger/block.ts';
import type { StrategyName } from '../../../protocol/ledger/config.ts';
import { strategies } from '../../../protocol/ledger/syncStrategies.ts';
import { questionSchema, type SyncPeerReply, type SyncPeerRequest } from '../../../protocol/ledger/verbs.ts';
import { syncManagerOptions } from '../../../protocol/libraryOptions.ts';
import { loadCbor } from '../../../protocol/loadCbor.cjs';
import { refuseUnknownOptions } from '../../../protocol/optionNames.ts';
import type { View } from '../../../runtime/core/machine/view.ts';
import { defineSupervisor } from '../../../runtime/supervisor/defineSupervisor.ts';
import { actor } from '../../../runtime/supervisor/tree.ts';
import type { ActorSystem } from '../../../runtime/system/actorSystem.ts';
import { createSystem } from '../../../runtime/system/createSystem.ts';
import { type LibraryWorldOptions, openWorld } from '../../../runtime/system/libraryWorld.ts';
import type { World } from '../../../runtime/world/world.ts';
import type { Store } from '../../../storage/store.ts';
import { DeadlineError } from '../../../timing/waiting.ts';
import type { BlockAnnouncement, PeerId, StateMachine } from '../chain.ts';
import {
  ConflictError,
  LocalFaultError,
  MissingBlockError,
  SyncArgumentError,
  SyncEndedError,
  toBlockBytes,
} from '../errors.ts';
import { DownloadCoordinator, SyncBlockValidator } from '../library.ts';
import { applyAnnouncedBlock } from './apply.ts';
import {
  type ChainOptions,
  createContext,
  dropLedger,
  findLedgerCorruption,
  isStateAtLastBlock,
  type SyncContext,
} from './context.ts';
import { handlePeerError } from './fetch.ts';
import { type BlockSource, importBlocks } from './fill.ts';
import type { SyncProgress } from './progress.ts';
import { installBestSnapshot } from './snapshots.ts';
import { syncActors } from './sync.ts';
import { SyncRun } from './syncRun.ts';

export interface SyncManagerOptions extends Omit<ChainOptions, 'state'> {
  /**
   * Executes the blocks. Without it, the payloads are only stored. Pass a function to receive the block store, so that
   * blocks and state are committed together: `(store) => new KeyValueMachine(store)`.
   */
  readonly state?: StateMachine | ((store: Store) => StateMachine) | undefined;
  /** Path of the SQLite file. Default: in memory. */
  readonly store?: LibraryWorldOptions['store'];
  /** Where to log. By default nothing is logged. */
  readonly log?: LibraryWorldOptions['log'];
  /** The registry for the sync metrics. Default: a new registry. */
  readonly metrics?: LibraryWorldOptions['metrics'];
  /** A custom World, such as one from `createVirtualWorld`. It replaces `store`, `log` and `metrics`. */
  readonly world?: World;
}

/**
 * `looking` polls the peers, `inStep` means up to date, `waiting` is a retry backoff, and `halted` follows a conflict.
 */
export type SyncState = 'looking' | 'syncing' | 'inStep' | 'waiting' | 'stopped' | 'halted';

export interface SyncStatus {
  /** What the manager is doing. */
  readonly state: SyncState;
  /** The height of the last stored block. */
  readonly height: number;
  /** The highest block that a peer has proved. */
  readonly targetHeight: number;
  /** The strategy in use, or null unless the state is `syncing`. */
  readonly strategy: StrategyName | null;
  /** The number of peers that are currently preferred for downloads. */
  readonly peers: number;
  /** The error code of the last failure or of an overdue callback (docs/errors.md), or null. */
  readonly reason: string | null;
  /** The error message of the last failure, including errors thrown by your application. */
  readonly message: string | null;
}

/** Consensus cannot resume, because blocks are still missing. */
export class SyncIncompleteError extends IsochronError {
  constructor(height: number, finalHeight: number) {
    super('SYNC_INCOMPLETE', 409, `only ${height} of ${finalHeight} blocks are stored`, {
      details: { height, finalHeight },
    });
  }
}

/**
 * Validates the required options, which plain JavaScript callers might omit.
 * @throws SyncArgumentError
 */
const checkOptions = ({ chain, link, format, database, after }: SyncManagerOptions): void => {
  if (typeof chain !== 'string' || chain === '') throw new SyncArgumentError('chain', 'expected a chain name');
  const requiredCallbacks = {
    'link.discover': link?.discover,
    ...(format && { 'format.read': format.read, 'format.isFinal': format.isFinal }),
    ...(database && { 'database.height': database.height, 'database.apply': database.apply }),
  };
  for (const [field, value] of Object.entries(requiredCallbacks)) {
    if (typeof value !== 'function') throw new SyncArgumentError(field, 'expected a function');
  }
  if (after !== undefined && format === undefined)
    throw new SyncArgumentError('after', 'requires a custom `format`; without one, start from a snapshot (`fast`)');
};

/** Throws a `SyncArgumentError` unless each value is undefined or a valid height. The keys name the arguments. */
const requireHeights = (heights: Readonly<Record<string, unknown>>): void => {
  for (const [field, height] of Object.entries(heights)) {
    if (height === undefined || (Number.isSafeInteger(height) && Number(height) >= 0)) continue;
    throw new SyncArgumentError(field, `${String(height)}, expected a whole number of 0 or more`);
  }
};

/** Timeout of `startSync`. A day is enough for a chain of any length. */
const syncTimeoutMs = 86_400_000;
const retryMs = 500;

type ManagerContext = SyncContext & { readonly downloads: DownloadCoordinator };
/** An announced block. A block that carries its own signatures needs no proof. */
type NewBlock = Pick<BlockAnnouncement, 'block'> & Partial<BlockAnnouncement> & { readonly from: PeerId };

export class SyncManager {
  /** The manager's components, such as its block store and its peers. */
  readonly context: ManagerContext;
  readonly #run: SyncRun;
  readonly #system: ActorSystem;
  readonly #close: () => void | Promise<void>;
  #state: SyncState | 'closed' = 'looking';

  /** @internal Use `createSyncManager`. */
  constructor(context: ManagerContext, run: SyncRun, system: ActorSystem, close: () => void | Promise<void>) {
    this.context = context;
    this.#run = run;
    this.#system = system;
    this.#close = close;
    system.actor('sync').subscribe(({ value }) => {
      if (this.#state !== 'closed') this.#state = value as SyncState;
    });
  }

  /** @throws SyncEndedError after `close` */
  get #sync() {
    if (this.#state === 'closed') throw new SyncEndedError('closed', null);
    return this.#system.actor('sync');
  }

  /** Allows writes after a stop. @throws SyncEndedError after `close` */
  #allowWrites(): void {
    if (this.#state === 'closed') throw new SyncEndedError('closed', null);
    this.context.callbacks.stopReason = undefined;
  }

  /** Whether this node has every block that is known to be final. */
  get isInStep(): boolean {
    return this.#state === 'inStep';
  }

  // ── Control ───────────────────────────────────────────────────────────────

  /**
   * Catches up, and resolves when block `targetHeight` is stored or, without it, when all blocks are. It waits for
   * unreachable peers. In either case the node then keeps following the chain.
   * @throws SyncEndedError if the sync was stopped or halted, SyncArgumentError, or a failure that keeps recurring,
   * such as an error thrown by your application (in `cause`)
   */
  async startSync(targetHeight?: number, strategy?: StrategyName): Promise<void> {
    requireHeights({ targetHeight });
    if (strategy !== undefined && !strategies.includes(strategy)) {
      throw new SyncArgumentError('strategy', `${String(strategy)}, expected ${strategies.join(', ')}`);
    }
    const { blocks, feed } = this.context;
    const { failures } = this.#run;
    const hasReachedTarget = (): boolean =>
      targetHeight !== undefined && blocks.height >= targetHeight && !blocks.isLost(targetHeight);
    /** Returns the outcome of the wait, or undefined to keep waiting. */
    const waitOutcome = ({ value }: View): 'done' | 'ended' | 'failed' | undefined => {
      if (value === 'inStep' || hasReachedTarget()) return 'done';
      if (value === 'stopped' || value === 'halted') return 'ended';
      return value === 'waiting' && failures.isPermanent ? 'failed' : undefined;
    };
    const sync = this.#sync;
    this.#allowWrites();
    failures.reset();
    sync.send({ type: 'sync.start', to: targetHeight ?? null, strategy: strategy ?? null });
    let outcome = undefined as ReturnType<typeof waitOutcome>;
    const isWaitFinished = (view: View): boolean => {
      outcome = waitOutcome(view);
      return outcome !== undefined;
    };
    const view = await sync.waitFor(isWaitFinished, { withinMs: syncTimeoutMs }).catch((error: unknown) => {
      if (this.#state === 'closed') throw new SyncEndedError('closed', null);
      throw error instanceof DeadlineError ? (failures.last ?? error) : error;
    });
    if (outcome === 'failed') throw failures.last;
    if (outcome === 'ended')
      throw new SyncEndedError(String(view.value), (view.context as { reason: string | null }).reason);
    await feed?.catchUp();
  }

  /**
   * Stops syncing and following the chain until `startSync` is called. It waits for an open `database.apply`, so that
   * callback must not await it.
   */
  async stopSync(): Promise<void> {
    const sync = this.#sync;
    sync.send({ type: 'sync.stop' });
    await Promise.all([sync.waitFor(({ value }) => value === 'stopped'), this.context.callbacks.stop('stopped')]);
  }

  /** Returns the state of the sync and its last failure. */
  async getSyncStatus(): Promise<SyncStatus> {
    const view = (await this.#sync.snapshot()) as View<typeof syncMachine>;
    const { targetHeight, activeStrategy, reason } = view.context;
    const { blocks, callbacks, peers } = this.context;
    const delay = view.value === 'halted' ? undefined : callbacks.delay;
    return {
      state: view.value,
      height: blocks.height,
      targetHeight: Math.max(targetHeight, blocks.height),
      strategy: view.value === 'syncing' ? activeStrategy : null,
      peers: peers.active.length,
      reason: delay?.code ?? reason,
      message: delay?.message ?? (reason === null ? null : errorText(this.#run.failures.last)),
    };
  }

  /**
   * Announces a new block. If the block and its proof are given and no earlier block is missing, it is applied
   * immediately. Otherwise the manager polls its peers. This can also be used to feed blocks to the first node of a
   * chain.
   */
  noteNewBlock(announcement?: NewBlock): void {
    if (['stopped', 'halted', 'closed'].includes(this.#state)) return;
    if (announcement === undefined || !this.#handleAnnouncement(announcement)) {
      this.#system.actor('sync').send({ type: 'block.announced' });
    }
  }

  /** Returns false if the peers must be polled. A block that is already stored, or is invalid, needs no poll. */
  #handleAnnouncement(announcement: NewBlock): boolean {
    const { customFormat } = this.#run;
    const { from, proof = new Uint8Array() } = announcement;
    try {
      const block = toBlockBytes('block', announcement.block);
      // `ahead` means that earlier blocks are missing.
      return customFormat?.announce(from, block) ?? applyAnnouncedBlock(this.context, { block, proof }) !== 'ahead';
    } catch (error) {
      // After a local fault, start a sync, which fails for the same reason and reports it.
      if (error instanceof LocalFaultError) return false;
      // A conflict has halted the sync, which the status reports.
      if (!(error instanceof ConflictError)) handlePeerError(this.context, from, error);
      return true;
    }
  }

  /**
   * Imports the blocks of an existing chain in ascending order, and resolves when they are stored and applied. Use it
   * to seed the first node, from which the others then sync. Blocks that `database` already has count as final.
   * @throws SyncArgumentError if the chain has no `format` or a block is missing, PeerFaultError if a block is not
   * final, ConflictError if a final block differs from the stored one, LocalFaultError, or SyncEndedError if the sync is
   * stopped meanwhile
   */
  async fill(blocks: BlockSource): Promise<void> {
    const { customFormat } = this.#run;
    if (customFormat === undefined) throw new SyncArgumentError('format', 'fill() requires a custom block format');
    this.#allowWrites();
    await importBlocks(this.context, customFormat, blocks);
  }

  /** Stops the manager as `stopSync` does, and releases its resources. It cannot be restarted. */
  async close(): Promise<void> {
    this.#state = 'closed';
    await Promise.all([this.context.callbacks.stop('closed'), this.#system.stop()]);
    await this.#close();
  }

  // ── Consensus ─────────────────────────────────────────────────────────────

  /**
   * For a consensus engine that learns the network's height itself. If more than `maxBehindBlocks` are missing, this
   * pauses consensus and catches up.
   * @returns whether the node was behind. If so, it has now caught up.
   * @throws SyncEndedError
   */
  async handleFallingBehind(networkHeight: number): Promise<boolean> {
    requireHeights({ networkHeight });
    const { blocks, config, consensus } = this.context;
    if (networkHeight - blocks.height <= config.maxBehindBlocks) return false;
    consensus?.pause();
    await this.startSync();
    this.handleSyncCompletion(networkHeight);
    return true;
  }

  /**
   * Resumes consensus.
   * @throws SyncIncompleteError unless every block up to `finalHeight` is stored
   */
  handleSyncCompletion(finalHeight: number): void {
    requireHeights({ finalHeight });
    const { blocks, consensus } = this.context;
    if (blocks.height < finalHeight) throw new SyncIncompleteError(blocks.height, finalHeight);
    consensus?.resume(blocks.height);
  }

  // ── Blocks ────────────────────────────────────────────────────────────────

  /** Returns a range of blocks, and syncs them first if they are missing. */
  async syncBlocks(fromHeight: number, toHeight: number): Promise<readonly Block[]> {
    requireHeights({ fromHeight, toHeight });
    if (fromHeight > toHeight)
      throw new SyncArgumentError('fromHeight', `${fromHeight} is greater than toHeight (${toHeight})`);
    if (this.context.blocks.height < toHeight) await this.startSync(toHeight);
    const blocks: Block[] = [];
    const { first, height: lastHeight } = this.context.blocks;
    for (let height = Math.max(fromHeight, first); height <= Math.min(toHeight, lastHeight); height++) {
      const block = this.block(height);
      if (block !== undefined) blocks.push(block);
    }
    return blocks;
  }

  /** Returns one block, and syncs it first if necessary. Returns undefined if it does not exist or has been pruned. */
  async syncSingleBlock(height: number): Promise<Block | undefined> {
    requireHeights({ height });
    return (await this.syncBlocks(height, height))[0];
  }

  /** Returns a stored block. A block that was lost from the disk is undefined until it has been fetched again. */
  block(height: number): Block | undefined {
    requireHeights({ height });
    const { blocks } = this.context;
    if (height < blocks.first || height > blocks.height) return undefined;
    try {
      return blocks.read(height, height)[0];
    } catch (error) {
      if (!(error instanceof MissingBlockError)) throw error;
      this.noteNewBlock();
      return undefined;
    }
  }

  /** Whether the blocks are consecutive, each the parent of the next. Their finality is not checked. */
  verifyBlockChain(blocks: readonly Block[]): boolean {
    const { customFormat } = this.#run;
    if (customFormat !== undefined) return customFormat.areConsecutive(blocks.map(({ payload }) => payload));
    const { chain, sets } = this.context;
    return new SyncBlockValidator(chain, sets.lookup, sets.recoveryVoters).validateBlockChain(blocks).isValid;
  }

  // ── State ─────────────────────────────────────────────────────────────────

  /** Resolves when the state has reached this height. It is equivalent to `startSync(height)`. */
  async syncStateToHeight(height: number): Promise<void> {
    await this.startSync(height);
  }

  /**
   * Replaces the state and blocks with a snapshot from the peers, at the given height or else the newest. Returns false
   * if no peer has it or it is not newer than the local chain. The sync is left stopped.
   */
  async downloadStateSnapshot(height?: number): Promise<boolean> {
    requireHeights({ height });
    await this.stopSync();
    const { signal } = this.context.callbacks;
    await this.context.peers.discoverSyncPeers();
    return installBestSnapshot(this.context, signal, height);
  }

  /**
   * Checks that the state at a height is the one that the chain agreed on. A block is applied only if it produces the
   * agreed root, so a correct current state implies that all earlier ones were correct.
   */
  verifyStateConsistency(height = this.context.blocks.height): boolean {
    requireHeights({ height });
    const { blocks } = this.context;
    const isStored = height === blocks.height || this.block(height) !== undefined;
    return blocks.last !== undefined && isStored && isStateAtLastBlock(this.context);
  }

  // ── Peers ─────────────────────────────────────────────────────────────────

  /** Adds a peer, in addition to those that the link discovers. */
  addSyncPeer(peer: PeerId): void {
    if (typeof peer !== 'string' || peer === '') throw new SyncArgumentError('peer', 'expected a name');
    this.context.peers.add(peer);
  }

  /** Excludes a peer until it is added again. */
  removeSyncPeer(peer: PeerId): void {
    this.context.peers.remove(peer);
  }

  /** Returns the discovered and added peers, including those that are banned or busy. */
  getSyncPeers(): readonly PeerId[] {
    return this.context.peers.all;
  }

  /**
   * Handles a request from another node, exactly as it was received.
   * @throws SyncArgumentError if it is malformed
   */
  answer(from: PeerId, question: SyncPeerRequest): SyncPeerReply {
    const parseResult = questionSchema.safeParse(question);
    if (parseResult.success) return this.context.supplier.answer(from, parseResult.data);
    const [issue] = parseResult.error.issues;
    throw new SyncArgumentError(issue?.path.join('.') || 'question', issue?.message ?? 'invalid');
  }

  // ── Progress ──────────────────────────────────────────────────────────────

  /** Returns the heights, the download rate and the estimated time remaining. */
  getSyncProgress(): SyncProgress {
    return this.context.progress.progress;
  }

  /** Returns the estimated time remaining in ms, or undefined while no blocks are arriving. */
  estimateSyncCompletion(): number | undefined {
    return this.context.progress.estimateCompletionTime();
  }
}

/** Opens the chain. If it is damaged, its blocks and state are dropped and fetched again from the peers. */
const openChain = (options: SyncManagerOptions, world: World): SyncContext => {
  const { state } = options;
  const open = (): SyncContext =>
    createContext({ ...options, state: typeof state === 'function' ? state(world.store) : state }, world);
  const chainContext = open();
  const damage = findLedgerCorruption(chainContext);
  if (damage === undefined || typeof state !== 'function') return chainContext;
  dropLedger(world, damage);
  return open();
};

/**
 * Opens the store and starts syncing.
 * @throws SyncArgumentError, SyncConfigError, WireError for an invalid validator set, StoreError
 */
export const createSyncManager = async (options: SyncManagerOptions): Promise<SyncManager> => {
  refuseUnknownOptions('createSyncManager', options, syncManagerOptions);
  checkOptions(options);
  // On first use, this load would block during the first download, and that peer would be rated as slow.
  loadCbor();
  const { store, log, metrics } = options;
  const worldOptions = Object.fromEntries(
    Object.entries({ store, log, metrics }).filter(([, value]) => value !== undefined),
  );
  const worldHandle =
    options.world === undefined ? await openWorld(worldOptions) : { world: options.world, close: () => {} };
  let chainContext: SyncContext;
  try {
    chainContext = openChain(options, worldHandle.world);
  } catch (error) {
    await worldHandle.close();
    throw error;
  }
  const context = {
    ...chainContext,
    downloads: new DownloadCoordinator(chainContext.peers, chainContext.clock, chainContext.config),
  };
  const run = new SyncRun(context);
  const actors = syncActors(() => run, { pollIntervalMs: context.config.progressReportIntervalMs, retryMs });
  const tree = defineSupervisor({
    name: 'ledger',
    strategy: 'one_for_all',
    children: actors.map((definition) => actor(definition)),
  });
  const system = await createSystem({ tree, world: worldHandle.world, attributeErrors: false });
  return new SyncManager(context, run, system, worldHandle.close);
};
