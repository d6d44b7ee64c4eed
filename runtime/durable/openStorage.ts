/** Chooses the storage of durable actors from the World, and reports what happens to it in the log and the metrics. */
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { lossAgeMaxMs } from '../../protocol/supervisor/problems.ts';
import type { StorageObserver } from '../../storage/actorStorage.ts';
import type { Broker } from '../../storage/broker.ts';
import { retry } from '../../storage/retry.ts';
import type { World } from '../world/world.ts';

const electionWaitMs = 10_000;

/**
 * Runs `open` with the World's broker. The NATS client and the protocols on top of it are loaded only by applications
 * that use them.
 * @param isWanted whether the caller still needs the storage. While it does, a validator waits for the other
 * validators' servers, because its JetStream starts only when enough of them have joined.
 * @throws JETSTREAM_MISSING, or the errors of the connection
 */
export const withBroker = async <T>(
  world: World,
  open: (broker: Broker) => Promise<T>,
  isWanted = () => false,
): Promise<T> => {
  const { broker, jetStream, clock } = world;
  if (broker !== undefined) return open(broker);
  if (jetStream === undefined) throw new TypeError('this World has no broker');
  const { explainOpenFailure, openBroker } = await import('../../storage/jetstream/broker.ts');
  const { hasNoResponders, lacksServers } = await import('../../storage/jetstream/refusals.ts');
  const sharedBroker = await openBroker(jetStream, clock);
  // A new stream does not respond until it has a leader, and the other servers have learned of its subjects.
  const hasJetStream = jetStream.domain === undefined && (await jetStream.open()).info?.jetstream === true;
  const isElecting = (error: unknown): boolean => hasJetStream && hasNoResponders(error);
  const attempt = () => retry(() => open(sharedBroker), { clock, withinMs: electionWaitMs, isTransient: isElecting });
  const isTransient = (error: unknown): boolean => jetStream.isPlacementManaged === true && lacksServers(error);
  return retry(attempt, { clock, isWanted, isTransient }).catch((error: unknown) =>
    Promise.reject(explainOpenFailure(error)),
  );
};

type MonitorWorld = Pick<World, 'clock' | 'log' | 'metrics' | 'storageHealth'>;

/** Counts every failure, but logs only the first one of an outage and the recovery. */
export class StorageMonitor implements StorageObserver {
  readonly #world: MonitorWorld;
  readonly #childId: string;
  readonly #actorName: string;
  /** The last error of each operation that has not succeeded since. */
  readonly #failingOperations = new Map<string, unknown>();
  readonly #lostStreams = new Set<unknown>();
  #lastLoss: { readonly message: string; readonly atMs: number } | undefined;

  constructor(world: MonitorWorld, unit: string, actor: string) {
    world.storageHealth?.recovered(unit);
    this.#world = world;
    this.#childId = unit;
    this.#actorName = actor;
  }

  failed(operation: string, error: unknown): void {
    const { log, metrics } = this.#world;
    metrics.count('storage_errors_total', { actor: this.#actorName, operation });
    const isLoss = error instanceof IsochronError && error.code === 'STORAGE_LOST';
    if (isLoss) {
      const { stream } = error.details;
      if (!this.#lostStreams.has(stream))
        log.error('storage_lost', { unit: this.#childId, stream: String(stream), error: error.message });
      this.#lostStreams.add(stream);
      this.#lastLoss = { message: error.message, atMs: this.#world.clock.elapsed() };
    } else if (!this.#failingOperations.has(operation))
      log.warn('storage_failed', { unit: this.#childId, operation, error: errorText(error) });
    this.#failingOperations.set(operation, error);
    this.#world.storageHealth?.failed(this.#childId, { reason: errorText(error), isLoss });
  }

  /** Describes the acknowledged data that is currently missing, if any. */
  get dataLoss(): string | undefined {
    if (this.#lastLoss === undefined || this.#lostStreams.size === 0) return undefined;
    return this.#world.clock.elapsed() - this.#lastLoss.atMs <= lossAgeMaxMs ? this.#lastLoss.message : undefined;
  }

  /** Returns why an operation is failing, if it is. */
  failureOf(operation: string): string | undefined {
    return this.#failingOperations.has(operation) ? errorText(this.#failingOperations.get(operation)) : undefined;
  }

  /** Logs the recovery of a failing operation. A successful `verify` means that no stream is lost any more. */
  succeeded(operation: string): void {
    if (operation === 'verify') this.#lostStreams.clear();
    if (!this.#failingOperations.delete(operation)) return;
    this.#world.log.info('storage_recovered', { unit: this.#childId, operation });
    // An operation that is still failing reports itself again at its next attempt.
    if (this.#lostStreams.size === 0) this.#world.storageHealth?.recovered(this.#childId);
  }

  tooFewShards(shards: number, processes: number): void {
    this.#world.log.warn('too_few_shards', { unit: this.#childId, shards, processes });
  }

  logFillChanged(shard: number, fill: number): void {
    this.#world.metrics.gauge('commit_log_fill_ratio', fill, { actor: this.#actorName, shard: String(shard) });
  }

  clocksDiffer(differenceMs: number): void {
    this.#world.log.warn('server_clocks_differ', { unit: this.#childId, differenceMs });
  }

  ownerUnreachable(): void {
    this.#world.log.warn('owner_unreachable', { unit: this.#childId });
  }

  shardCountDiffers(stored: number, configured: number): void {
    this.#world.log.warn('shard_count_differs', { unit: this.#childId, stored, configured });
  }

  ownershipChanged(change: Parameters<StorageObserver['ownershipChanged']>[0], partition: string): void {
    const { log, metrics } = this.#world;
    metrics.count('ownership_changes_total', { actor: this.#actorName, change });
    if (change === 'lost') this.#world.storageHealth?.fenced();
    const fields = { unit: this.#childId, partition, change };
    if (change === 'lost' || change === 'paused') log.warn('ownership_changed', fields);
    else log.info('ownership_changed', fields);
  }
}
