/**
 * Builds the context that all stages of ledger sync share while they fetch missing blocks from peers, and detects and
 * drops a corrupt ledger. An application provides its own peer link, state and consensus. For the cluster's own ledger,
 * `../clusterLedger.ts` provides them.
 */
import { equalBytes } from '../../../protocol/crypto.ts';
import { errorText } from '../../../protocol/errors.ts';
import { originOf } from '../../../protocol/ledger/block.ts';
import type { LedgerValidator } from '../../../protocol/ledger/certificate.ts';
import { parseSyncConfig, type SyncConfig, type SyncConfigInput } from '../../../protocol/ledger/config.ts';
import type { Log, Metrics, Random } from '../../../runtime/world/world.ts';
import type { Store } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { isPromiseLike } from '../../../timing/promises.ts';
import { findStoredHash, parseTrustedBlock } from '../blockFormat.ts';
import { BlockStore } from '../blockStore.ts';
import type { BlockFormat, ConsensusLink, Database, PeerLink, StateMachine } from '../chain.ts';
import { type ConflictError, SyncArgumentError, toBlockBytes } from '../errors.ts';
import { KnownSets } from '../validatorSets.ts';
import { votesKey } from '../voter.ts';
import { Downloads } from './bandwidth.ts';
import { CallbackRunner } from './callbacks.ts';
import { DatabaseFeed } from './feed.ts';
import { SyncPerformanceMonitor } from './monitor.ts';
import { SyncPeerManager } from './peers.ts';
import { type SyncProgress, SyncProgressTracker } from './progress.ts';
import { Supplier } from './supplier.ts';

export interface ChainOptions {
  /** The name of the chain. Validators include it in every vote, so blocks from other chains are rejected. */
  readonly chain: string;
  /** The validators of the first block. Later sets are learned from the chain. A chain with a `format` needs none. */
  readonly validators?: readonly LedgerValidator[];
  /** A cluster's public system key (`U…`). It is needed to follow that cluster's ledger past a recovery. */
  readonly systemKey?: string | undefined;
  /** Describes how to read the blocks of an existing chain that carry their own signatures. */
  readonly format?: BlockFormat | undefined;
  /**
   * A trusted block of a chain with a `format`. A new node starts after it, so `state` or `database` must be at that
   * block.
   */
  readonly after?: Uint8Array | undefined;
  readonly link: PeerLink;
  /** Executes the blocks. Without a state machine, the payloads are only stored. */
  readonly state?: StateMachine | undefined;
  readonly database?: Database | undefined;
  readonly consensus?: ConsensusLink | undefined;
  readonly config?: SyncConfigInput | undefined;
  /** Called before each poll of the peers. Like `link.discover`, it times out and is retried. */
  readonly prepare?: ((signal: AbortSignal) => Promise<void>) | undefined;
  /** Called whenever the blocks up to this height are on disk. */
  readonly onApplied?: ((height: number) => void) | undefined;
  /** Called as blocks arrive, at most once per `progressReportIntervalMs`. */
  readonly onProgress?: ((progress: SyncProgress) => void) | undefined;
  /** Maximum number of bytes per second that one peer may download from this node. */
  readonly peerBytesPerSecond?: number | undefined;
  /** Compresses replies for peers that support it. Pass `rawDeflate` for slow links. */
  readonly compression?:
    | {
        readonly deflate: (bytes: Uint8Array) => Uint8Array;
        readonly inflate: (bytes: Uint8Array, bytesMax: number) => Uint8Array;
      }
    | undefined;
}

export interface ChainWorld {
  readonly clock: Clock;
  readonly random: Random;
  readonly store: Store;
  readonly log: Log;
  readonly metrics: Metrics;
}

type SharedOption = 'chain' | 'link' | 'state' | 'format' | 'consensus' | 'prepare' | 'onApplied';

export interface SyncContext extends Omit<ChainWorld, 'metrics'>, Pick<ChainOptions, SharedOption> {
  /** Checks whether all other validators have left the cluster, so that no peer can confirm the chain tip. */
  readonly isOnlyValidator?: () => boolean;
  /** The `sync` actor sets this, so that it halts even on a conflict that none of its own steps has found. */
  onConflict?: (error: ConflictError) => void;
  readonly config: SyncConfig;
  readonly blocks: BlockStore;
  /** The validator sets that have been verified so far. */
  readonly sets: KnownSets;
  /** Passes stored blocks to the application's database, if it has one. */
  readonly feed: DatabaseFeed | undefined;
  readonly callbacks: CallbackRunner;
  readonly peers: SyncPeerManager;
  readonly downloads: Downloads;
  readonly progress: SyncProgressTracker;
  readonly monitor: SyncPerformanceMonitor;
  /** Serves the sync requests of other nodes. */
  readonly supplier: Supplier;
  readonly inflate: ((bytes: Uint8Array, bytesMax: number) => Uint8Array) | undefined;
}

/** Wraps an application callback. If it throws or rejects, the error is logged once and the sync continues. */
const guardCallback = <A extends readonly unknown[]>(log: Log, callbackName: string, call: (...args: A) => unknown) => {
  let lastError = '';
  const report = (cause: unknown): void => {
    const error = errorText(cause);
    if (error !== lastError) log.error('callback_failed', { callback: callbackName, error });
    lastError = error;
  };
  return (...args: A): void => {
    try {
      const result = call(...args);
      if (isPromiseLike(result)) result.then(undefined, report);
    } catch (cause) {
      report(cause);
    }
  };
};

/** Starts an empty chain after a trusted block. @throws SyncArgumentError if a stored chain contradicts that block */
const startAfter = (blocks: BlockStore, format: BlockFormat, block: Uint8Array): void => {
  const tip = parseTrustedBlock(format, toBlockBytes('after', block));
  const { height, payloadRoot: hash } = tip.header;
  if (blocks.height === 0) blocks.restart(tip);
  else if (!equalBytes(findStoredHash(blocks, format, height) ?? hash, hash))
    throw new SyncArgumentError(
      'after',
      `the store holds a different block ${height}; use a new store for another chain`,
    );
};

/** @throws SyncConfigError, WireError for an invalid validator set */
export const createContext = (options: ChainOptions, world: ChainWorld): SyncContext => {
  const {
    chain,
    link,
    state,
    format,
    after: trustedBlock,
    validators = [],
    database,
    compression,
    consensus,
  } = options;
  const { onProgress, onApplied, prepare, systemKey } = options;
  const { clock, random, store, log, metrics } = world;
  const config = parseSyncConfig(options.config);
  const blocks = new BlockStore(store, originOf(chain));
  const trust = systemKey === undefined ? undefined : { chain, systemKey };
  const sets = new KnownSets(store, format === undefined ? validators : undefined, 'ledger', trust);
  if (format !== undefined && trustedBlock !== undefined) startAfter(blocks, format, trustedBlock);
  const callbacks = new CallbackRunner(clock);
  const discover = () => callbacks.read('link.discover', () => link.discover());
  const supplier = new Supplier({
    snapshotInterval: config.snapshotInterval,
    blocks,
    sets,
    state,
    clock,
    hasOwnBlocks: format !== undefined,
    bytesPerSecond: options.peerBytesPerSecond,
    deflate: compression?.deflate,
  });
  supplier.noteProven();
  const progressReports = onProgress && {
    everyMs: config.progressReportIntervalMs,
    to: guardCallback(log, 'onProgress', onProgress),
  };
  return {
    ...options,
    clock,
    random,
    log,
    store,
    config,
    blocks,
    sets,
    supplier,
    inflate: compression?.inflate,
    callbacks,
    prepare:
      prepare && ((signal) => callbacks.read('prepare', (timeout) => prepare(AbortSignal.any([signal, timeout])))),
    feed: database && new DatabaseFeed(database, blocks, callbacks),
    onApplied: onApplied && guardCallback(log, 'onApplied', onApplied),
    consensus: consensus && {
      pause: guardCallback(log, 'consensus.pause', () => consensus.pause()),
      resume: guardCallback(log, 'consensus.resume', (height: number) => consensus.resume(height)),
    },
    peers: new SyncPeerManager({ link: { discover }, clock, random, config, book: { store, now: () => clock.now() } }),
    downloads: new Downloads(clock, config),
    progress: new SyncProgressTracker(clock, progressReports),
    monitor: new SyncPerformanceMonitor(config.performanceMonitoring ? metrics : undefined),
  };
};

export const isStateAtLastBlock = ({
  blocks: { last: lastHeader },
  state,
}: Pick<SyncContext, 'blocks' | 'state'>): boolean =>
  lastHeader === undefined || state === undefined || equalBytes(lastHeader.stateRoot, state.root);

/** Lists the store keys whose presence shows that the ledger has had blocks, even if their values are corrupt. */
const listChainKeys = (store: SyncContext['store']): readonly string[] =>
  ['ledger.blocks.', 'ledger.first', 'ledger.last', 'ledger.proven'].flatMap((prefix) => store.keys(prefix));

/** Returns the reason why a stored ledger has to be dropped, or undefined if it is usable. */
export const findLedgerCorruption = (context: Pick<SyncContext, 'blocks' | 'state' | 'store'>): string | undefined => {
  const { blocks, store } = context;
  // Without this check, a ledger whose tip record is lost would look empty and replay block 1 on top of newer state.
  if (blocks.last === undefined && listChainKeys(store).length > 0) return 'the chain tip is missing';
  return isStateAtLastBlock(context) ? undefined : 'the state does not match the last block';
};

/** The store key that records whether a validator's ledger is stopped or halted. */
export const pauseKey = 'ledger.paused';

/** Whether `dropLedger` deletes an entry. */
export const isDroppedWithLedger = (key: string): boolean =>
  key.startsWith('ledger.') && key !== votesKey && key !== pauseKey;

/**
 * Deletes a corrupt ledger. The voting state remains, because a validator that lost it could vote twice. A stopped or
 * halted ledger stays that way.
 */
export const dropLedger = ({ store, log }: Pick<SyncContext, 'store' | 'log'>, reason: string): void => {
  log.error('ledger_damaged', { reason });
  const chainKeys = new Set(listChainKeys(store));
  for (const key of store.keys('ledger.')) if (isDroppedWithLedger(key) && !chainKeys.has(key)) store.delete(key);
  // These entries are deleted last, so that the damage is found again if a crash interrupts the deletion.
  for (const key of chainKeys) store.delete(key);
};
