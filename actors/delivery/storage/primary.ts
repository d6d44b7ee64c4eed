/**
 * Selects the primary (`keeper` on the wire): the one validator that delivers secret shares to their holders. If
 * all nodes share one NATS server, it is always the validator with the lowest rank. Otherwise, the validators
 * compete for a lease. Every change to the delivery database is then appended to a replicated log before it is
 * acknowledged, so the next primary continues where the last one stopped.
 *
 * The error `DELIVERY_AWAY` means that this validator cannot serve deliveries now, so the client should retry. The
 * table `backup` holds the secrets that were split into shares, and has nothing to do with backup files.
 */

import { DeliveryError } from '../../../protocol/delivery/limits.ts';
import { errorText } from '../../../protocol/errors.ts';
import { validatorSetId } from '../../../protocol/membership/servers.ts';
import type { VerbRequest } from '../../../protocol/verbs.ts';
import { createBurstLog } from '../../../runtime/observability/log/logBurst.ts';
import { Lease, type LeaseOptions } from '../../../storage/distributed/ownership/lease.ts';
import { openBroker } from '../../../storage/jetstream/broker.ts';
import type { JetStreamAccess } from '../../../storage/jetstream/connection.ts';
import { LeaderlessStreamReaper } from '../../../storage/jetstream/jetStream.ts';
import { BrokerChangeLog } from '../../../storage/replicatedTables/changeLog.ts';
import { migrateBypassFlag } from '../../../storage/replicatedTables/legacyDirectWrites.ts';
import { formatPosition, parsePosition } from '../../../storage/replicatedTables/logPosition.ts';
import { BrokenLogError, type ChangeLog, ReplicatedTables } from '../../../storage/replicatedTables/tables.ts';
import type { Tables } from '../../../storage/store.ts';
import { delay, pollUntil } from '../../../timing/waiting.ts';
import { membersFact } from '../../facts.ts';
import type { NodeActorWorld } from '../../world.ts';
import { openServerContext, type ServerContext } from '../serverContext.ts';
import { saveBackup, unreplicatedSuffix } from './backups.ts';
import { deliveryCommands } from './commands.ts';
import { ErasureSchedule, erasesShare } from './erasure.ts';
import { LogFollower } from './logFollower.ts';
import { Replicas } from './replicas.ts';
import { deliverySchema, deliveryTablesName } from './schema.ts';
import { removeBackups } from './upgrade.ts';

const streamName = 'delivery';
const leaseBucket = 'leases';

export interface DeliveryPrimary {
  /**
   * Returns the tables and keys that the request handlers need, after taking over as the primary if necessary.
   * @throws DeliveryError if another validator is the primary, named in `details.keeper`
   */
  requireContext(): Promise<ServerContext>;
  /** Discards the server context after a restore, so that everything is read again. */
  resetContext(): void;
  /**
   * Keeps this validator in sync with the log. It is called every minute, even while another validator is the primary.
   */
  syncWithLog(): Promise<void>;
  /** @throws if this validator cannot catch up with the log, and so could not take over */
  assertCaughtUp(): Promise<void>;
  /** Catches up with the log, and returns this validator's position in it. */
  handleFollowRequest(request: VerbRequest<'delivery.follow'>): Promise<string | undefined>;
  /**
   * Deletes old data from the log and from the other validators' backups. Returns the validators that were unreachable.
   */
  purgeHistory(): Promise<readonly string[]>;
  /** Gives up the primary role, if another validator can take it. */
  handOver(): Promise<void>;
  /** Makes this validator eligible to become the primary again. */
  resume(): void;
}

/** How long a request waits for a primary to be chosen. */
const primaryWaitMs = 3_000;
const leasePollMs = 50;
const streamCheckIntervalMs = 5_000;
const newValidatorPollMs = 2_000;
const erasurePollMs = 500;
const erasureWarningIntervalMs = 3_600_000;

/** Runs work while no request is being handled. */
type RunExclusive = <T>(work: () => Promise<T>) => Promise<T>;

const notPrimaryError = (primary: string): DeliveryError =>
  new DeliveryError('DELIVERY_AWAY', `${primary} is the primary for deliveries`, { keeper: primary });

/**
 * @param onUsed called when this node begins to store deliveries
 * @throws DeliveryError if the node has no persistent storage
 */
export const openPrimary = (world: NodeActorWorld, onUsed: () => void, runExclusive: RunExclusive): DeliveryPrimary => {
  const { jetStream, openTables } = world;
  if (openTables === undefined)
    throw new DeliveryError('DELIVERY_AWAY', 'share delivery is unavailable: this node has no persistent storage');
  const tables = (): Tables => {
    const localTables = openTables(deliveryTablesName, deliverySchema);
    onUsed();
    return localTables;
  };
  return jetStream === undefined || (jetStream.replicas === 1 && !jetStream.isPlacementManaged)
    ? new FixedPrimary(world, tables)
    : new LeasedPrimary(world, tables, jetStream, runExclusive);
};

const lowestRankedValidator = ({ facts, identity }: NodeActorWorld): string =>
  facts.get(membersFact)?.validators.at(-1)?.name ?? identity.name;

/** A lazily opened resource. If opening fails, the next caller tries again. */
class Lazy<T> {
  readonly #open: () => Promise<T>;
  #resource: Promise<T> | undefined;

  constructor(open: () => Promise<T>) {
    this.#open = open;
  }

  get(): Promise<T> {
    if (this.#resource !== undefined) return this.#resource;
    const resource = this.#open();
    this.#resource = resource;
    resource.catch(() => this.reset());
    return resource;
  }

  reset(): void {
    this.#resource = undefined;
  }
}

/**
 * The primary in a cluster without replication. It never changes, so the methods for the log and the lease do nothing.
 */
class FixedPrimary implements DeliveryPrimary {
  readonly #world: NodeActorWorld;
  readonly #context: Lazy<ServerContext>;

  constructor(world: NodeActorWorld, tables: () => Tables) {
    this.#world = world;
    this.#context = new Lazy(async () => openServerContext(world, tables()));
  }

  async requireContext(): Promise<ServerContext> {
    const primary = lowestRankedValidator(this.#world);
    if (primary !== this.#world.identity.name) throw notPrimaryError(primary);
    return this.#context.get();
  }

  resetContext(): void {
    this.#context.reset();
  }

  async syncWithLog(): Promise<void> {}
  async assertCaughtUp(): Promise<void> {}
  async handleFollowRequest(): Promise<undefined> {}
  async purgeHistory(): Promise<readonly string[]> {
    return [];
  }
  async handOver(): Promise<void> {}
  resume(): void {}
}

/** A lease's subscriptions outlive a crashed actor, and would acknowledge heartbeats beside its successor's. */
const lastLeaseByBroker = new WeakMap<LeaseOptions['broker'], Lease>();

interface OpenedLog {
  readonly tables: ReplicatedTables;
  readonly changeLog: BrokerChangeLog;
  readonly follower: LogFollower;
}

/** This validator's role for the deliveries. */
type Role =
  /** The validator has not received a delivery request yet. */
  | { readonly kind: 'idle' }
  /** The validator is waiting for the lease, or holds it but has not opened the database yet. */
  | { readonly kind: 'candidate'; readonly lease: Lease }
  | { readonly kind: 'primary'; readonly lease: Lease; readonly server: Promise<ServerContext> }
  /** The validator has released the lease, and does not compete for it until `resume` is called. */
  | { readonly kind: 'leaving' };

/** Competes with the other validators for the primary's lease, and keeps the local tables in sync with the log. */
class LeasedPrimary implements DeliveryPrimary {
  readonly #world: NodeActorWorld;
  readonly #openTables: () => Tables;
  readonly #jetStream: JetStreamAccess;
  readonly #replicas: Replicas;
  readonly #streamReaper: LeaderlessStreamReaper;
  readonly #replicatedTables = new Lazy(() => this.#openReplicatedTables());
  readonly #erasure = new ErasureSchedule();
  #role: Role = { kind: 'idle' };
  /** The ranks of the validators that were last found to have the disk key and the tables. */
  #suppliedValidatorSet: string | undefined;

  constructor(world: NodeActorWorld, tables: () => Tables, jetStream: JetStreamAccess, runExclusive: RunExclusive) {
    this.#world = world;
    this.#openTables = tables;
    this.#jetStream = jetStream;
    this.#replicas = new Replicas(world);
    this.#streamReaper = new LeaderlessStreamReaper(
      [streamName, `KV_${leaseBucket}`, `KV_${leaseBucket}-followers`],
      world.clock,
    );
    void this.#reapLeaderlessStreams();
    void this.#eraseWhenDue(runExclusive);
    void this.#supplyNewValidators();
  }

  /** Gives new validators the disk key and the tables at once, because the validators that have them may leave next. */
  async #supplyNewValidators(): Promise<void> {
    const { clock, facts, log } = this.#world;
    const warnings = createBurstLog(log, clock, erasureWarningIntervalMs);
    for (;;) {
      await delay(clock, newValidatorPollMs);
      const role = this.#role;
      const validatorSet = validatorSetId({ members: facts.get(membersFact)?.validators ?? [] });
      if (role.kind !== 'primary' || validatorSet === this.#suppliedValidatorSet) continue;
      try {
        await this.#shareDiskKey(await role.server);
        const { tables } = await this.#replicatedTables.get();
        if ((await this.#replicas.findLagging(tables.position)).length === 0) this.#suppliedValidatorSet = validatorSet;
      } catch (error) {
        warnings.warn('delivery_stored_once', { reason: errorText(error) });
      }
    }
  }

  async #reapLeaderlessStreams(): Promise<void> {
    const { clock, log } = this.#world;
    const checkStreams = async (): Promise<void> => {
      const names = await this.#streamReaper.deleteLeaderless(await this.#jetStream.open());
      if (names.length > 0) log.warn('delivery_streams_renewed', { streams: names.join(' ') });
    };
    for (;;) {
      await delay(clock, streamCheckIntervalMs);
      // The check fails while JetStream is unavailable. Requests report that themselves, and the next iteration
      // retries.
      await checkStreams().catch(() => undefined);
    }
  }

  // ── Erasing deleted shares from the log ───────────────────────────────────

  /** Runs for the life of the actor. While this validator is the primary, it erases the log whenever that is due. */
  async #eraseWhenDue(runExclusive: RunExclusive): Promise<void> {
    const { clock, log } = this.#world;
    const warnings = createBurstLog(log, clock, erasureWarningIntervalMs);
    for (;;) {
      await delay(clock, erasurePollMs);
      if (this.#role.kind !== 'primary' || !this.#erasure.isDue(clock.elapsed())) continue;
      try {
        await this.#erase(runExclusive);
        log.info('delivery_log_erased');
      } catch (error) {
        this.#erasure.recordFailure(clock.elapsed());
        warnings.warn('delivery_erasure_delayed', { reason: errorText(error) });
      }
    }
  }

  /**
   * Erases deleted shares by recreating the stream. This requires every validator to be reachable and fully caught up.
   * That guarantees that no change exists only in the stream, and that no in-flight write from a former primary can
   * land in the new stream.
   */
  async #erase(runExclusive: RunExclusive): Promise<void> {
    const { tables, changeLog } = await this.#replicatedTables.get();
    const assertCaughtUp = async (): Promise<void> => {
      const laggingReplicas = await this.#replicas.findLagging(tables.position);
      if (laggingReplicas.length > 0)
        throw new Error(`waiting for ${laggingReplicas.join(', ')} to catch up with the delivery log`);
    };
    if (!(await changeLog.isReplicated())) throw new Error('waiting for all stream replicas to come online');
    // Check before taking the lock too, so that a validator that is down does not block requests.
    await assertCaughtUp();
    await runExclusive(async () => {
      // This validator may have lost the lease in the meantime, or may still be taking over.
      await this.requireContext();
      await assertCaughtUp();
      await tables.restartLog(() => changeLog.remove());
      this.#erasure.recordErasure(this.#world.clock.elapsed(), tables.bytes);
      // Make the replicas catch up before anything is appended to the new stream. A replica that does so does not need
      // to download the snapshot.
      await this.#replicas.findLagging(tables.position);
    });
  }

  // ── Choosing the primary ──

  async requireContext(): Promise<ServerContext> {
    this.#assertNotLeaving();
    await this.#replicatedTables.get();
    const { clock, identity } = this.#world;
    const broker = await openBroker(this.#jetStream, clock);
    const checkLease = (): Promise<ServerContext> | undefined => {
      const lease = this.#competeForLease(broker);
      const { fence, holder } = lease;
      if (fence !== undefined) return this.#becomePrimary(lease);
      if (holder !== undefined && holder !== identity.name) throw notPrimaryError(holder);
      return undefined;
    };
    const server = await pollUntil(clock, checkLease, { intervalMs: leasePollMs, timeoutMs: primaryWaitMs });
    if (server !== undefined) return server;
    throw new DeliveryError(
      'DELIVERY_AWAY',
      'the validators have not chosen a primary for deliveries yet; retry in a moment',
    );
  }

  #assertNotLeaving(): void {
    if (this.#role.kind === 'leaving')
      throw new DeliveryError('DELIVERY_AWAY', 'this validator is about to be replaced');
  }

  /** Returns the lease, and starts competing for it if this validator was not already doing so. */
  #competeForLease(broker: LeaseOptions['broker']): Lease {
    this.#assertNotLeaving();
    if ('lease' in this.#role) return this.#role.lease;
    const { clock, identity, log, random } = this.#world;
    const lease = new Lease({
      broker,
      bucket: leaseBucket,
      clock,
      random,
      key: streamName,
      holder: identity.name,
      heartbeats: { subject: `${leaseBucket}.${streamName}` },
      onHeld: (fence) => log.info('delivery_lease_held', { fence }),
      onLost: () => {
        this.resetContext();
        log.warn('delivery_lease_lost');
      },
    });
    lastLeaseByBroker.get(broker)?.abandon();
    lastLeaseByBroker.set(broker, lease);
    this.#role = { kind: 'candidate', lease };
    return lease;
  }

  /** Takes over as the primary. If that fails, it releases the lease to another validator. */
  #becomePrimary(lease: Lease): Promise<ServerContext> {
    if (this.#role.kind === 'primary') return this.#role.server;
    const server: Promise<ServerContext> = this.#takeOver().catch(async (error: unknown) => {
      // If the lease was lost and regained meanwhile, it belongs to a newer takeover.
      if (this.#role.kind === 'primary' && this.#role.server !== server) throw error;
      const leavingRole = await this.#releaseLease();
      // Do not resume if an operator has drained this validator in the meantime.
      if (this.#role === leavingRole) this.resume();
      throw error;
    });
    this.#role = { kind: 'primary', lease, server };
    return server;
  }

  /** Brings the local tables up to date, fences the former primary, and opens the server context. */
  async #takeOver(): Promise<ServerContext> {
    const { tables, follower } = await this.#replicatedTables.get();
    // The log may have lost entries, so the most up-to-date validator uploads its tables first. If the log has never
    // been used, the lowest-ranked validator uploads them, because it was the primary before replication was enabled.
    // An error in this first `catchUp` is ignored, because the second call below would report it.
    const hasLogEntries = await tables.catchUp().catch(() => false);
    const fixedPrimary = lowestRankedValidator(this.#world);
    const seedValidator = hasLogEntries || tables.position ? undefined : fixedPrimary;
    const source = (await this.#replicas.findFurthestAhead(tables.position)) ?? seedValidator;
    if (source !== undefined && source !== this.#world.identity.name) {
      const position = await this.#replicas.catchUp(source, { copy: true });
      // A node that still runs as the fixed primary uploads nothing. Empty tables would later overwrite its own.
      if (position === undefined && !(await tables.catchUp())) throw notPrimaryError(source);
    }
    await follower.catchUp();
    await tables.takeOver();
    // A former primary, a restore or a release up to 0.4 may have left deleted shares in the log.
    if (tables.row('SELECT 1 FROM backup LIMIT 1') !== undefined)
      this.#erasure.recordDeletion(this.#world.clock.elapsed());
    const server = await openServerContext(this.#world, tables).catch((error: unknown) => {
      // Only the former fixed primary can decrypt its tables, until it has taken over once and shared the disk key.
      const isKeyMissing = error instanceof DeliveryError && error.code === 'KEY_MISMATCH';
      throw isKeyMissing && fixedPrimary !== this.#world.identity.name ? notPrimaryError(fixedPrimary) : error;
    });
    return this.#shareDiskKey(server);
  }

  resetContext(): void {
    if (this.#role.kind === 'primary') this.#role = { kind: 'candidate', lease: this.#role.lease };
  }

  async handOver(): Promise<void> {
    await this.#releaseLease();
  }

  /** Enters the role `leaving`, and returns that role object, by which the caller can detect a later change. */
  async #releaseLease(): Promise<Role> {
    const previousRole = this.#role;
    const leavingRole: Role = { kind: 'leaving' };
    this.#role = leavingRole;
    if ('lease' in previousRole) await previousRole.lease.close();
    return leavingRole;
  }

  resume(): void {
    if (this.#role.kind === 'leaving') this.#role = { kind: 'idle' };
  }

  // ── Replication ──

  async syncWithLog(): Promise<void> {
    const { tables, follower } = await this.#replicatedTables.get();
    if (this.#role.kind !== 'primary') await follower.catchUp();
    else await Promise.all([this.#role.server.then((server) => this.#shareDiskKey(server)), tables.compactIfLarge()]);
  }

  async assertCaughtUp(): Promise<void> {
    (await this.#replicatedTables.get()).follower.assertCaughtUp();
  }

  async purgeHistory(): Promise<readonly string[]> {
    const { tables, changeLog } = await this.#replicatedTables.get();
    await tables.restartLog(() => changeLog.remove().catch(throwUnavailable));
    await tables.takeOver();
    return this.#replicas.deleteBackups();
  }

  async handleFollowRequest({
    copy: shouldUploadSnapshot = false,
    forget: shouldDeleteBackups = false,
    to: targetPosition,
  }: VerbRequest<'delivery.follow'>): Promise<string | undefined> {
    const { tables, follower } = await this.#replicatedTables.get();
    if (this.#role.kind !== 'primary') await follower.catchUp(parsePosition(targetPosition));
    if (shouldDeleteBackups) removeBackups(this.#world);
    if (shouldUploadSnapshot) await tables.writeSnapshot();
    return tables.position && formatPosition(tables.position);
  }

  /** Gives the key that encrypts stored data to the current validators, because some may have joined or left. */
  async #shareDiskKey(server: ServerContext): Promise<ServerContext> {
    await server.keys.shareDiskKey(this.#world.facts.get(membersFact)?.validators ?? []);
    return server;
  }

  /**
   * Opens the local database. A failure is reported as `DELIVERY_AWAY`, because another validator can still become the
   * primary.
   */
  #openLocalTables(): Tables {
    try {
      return this.#openTables();
    } catch (error) {
      throw new DeliveryError('DELIVERY_AWAY', errorText(error));
    }
  }

  async #openReplicatedTables(): Promise<OpenedLog> {
    const { clock, config, identity, log, random } = this.#world;
    const localTables = this.#openLocalTables();
    const broker = await openBroker(this.#jetStream, clock);
    const changeLog = await BrokerChangeLog.open({ broker, clock, name: streamName }).catch(throwUnavailable);
    const tables = new ReplicatedTables({
      localTables,
      log: withRetryableErrors(changeLog),
      version: deliverySchema.length,
      random,
      commands: deliveryCommands(identity.cluster, config.systemKey),
      onRefused: (reason) => log.error('delivery_entry_refused', { reason }),
      assertWriter: () => {
        // A removed validator no longer knows its replicas, so it could not wait for a majority of them.
        const isRemoved = this.#world.facts.get(membersFact) === null;
        if (isRemoved || !('lease' in this.#role) || this.#role.lease.fence === undefined)
          throw new DeliveryError('DELIVERY_AWAY', 'another validator is the primary for deliveries');
      },
      onStored: (position) => this.#replicas.waitForMajority(position),
      onAppend: (commands) => {
        if (commands.some(({ name }) => erasesShare(name))) this.#erasure.recordDeletion(clock.elapsed());
      },
      onEntriesRecovered: (entries) => log.warn('delivery_log_completed', { entries }),
      onLost: (entries) => this.#backUpUnreplicated(localTables, entries),
    });
    await migrateBypassFlag(localTables, tables).catch((error: unknown) => {
      throw new DeliveryError('DELIVERY_AWAY', errorText(error));
    });
    return { tables, changeLog, follower: new LogFollower({ clock, log, tables, replicas: this.#replicas }) };
  }

  /** Writes a backup of the changes that only this validator had, so that an operator can recover them. */
  async #backUpUnreplicated(localTables: Tables, entries: number | undefined): Promise<void> {
    const { log } = this.#world;
    if (localTables.row('SELECT 1 FROM backup LIMIT 1') === undefined) return;
    const backup = await saveBackup(this.#world, localTables, unreplicatedSuffix);
    if (entries === undefined) log.info('delivery_tables_replaced', { backup });
    else log.warn('delivery_changes_lost', { lost: entries, backup });
  }
}

const throwUnavailable = (cause: unknown): never => {
  throw new DeliveryError('DELIVERY_AWAY', `the NATS servers cannot store data at the moment: ${errorText(cause)}`);
};

/** Wraps JetStream errors as `DELIVERY_AWAY`, which clients retry. */
const withRetryableErrors = (log: BrokerChangeLog): ChangeLog => ({
  append: (entry, position) => log.append(entry, position).catch(throwUnavailable),
  read: (after, knownSeq) => withRetryableReadErrors(log.read(after, knownSeq)),
  readState: async () => {
    const state = await log.readState().catch(throwUnavailable);
    const { copy } = state;
    return copy === undefined
      ? state
      : { ...state, copy: { ...copy, pieces: () => withRetryableReadErrors(copy.pieces()) } };
  },
  writeSnapshot: (copy) => log.writeSnapshot(copy).catch(throwUnavailable),
});

async function* withRetryableReadErrors<T>(messages: AsyncIterable<T>): AsyncIterable<T> {
  try {
    yield* messages;
  } catch (error) {
    if (error instanceof BrokenLogError) throw error;
    throwUnavailable(error);
  }
}
