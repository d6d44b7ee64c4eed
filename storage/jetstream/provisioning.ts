/**
 * Creates the streams of one connection within the limits of its account, and keeps their replica counts up to date.
 *
 * Streams that are requested in the same tick form a batch. If the account cannot hold the whole batch, none of them is
 * created. The check comes first because a rollback could delete a stream that another process has begun to use.
 */
import {
  DiscardPolicy,
  type JetStreamManager,
  jetstreamManager,
  type StreamConfig,
  type StreamUpdateConfig,
} from '@nats-io/jetstream';
import { type NatsConnection, TimeoutError } from 'nats';
import type { Clock } from '../../timing/clock.ts';
import {
  type AccountLimits,
  defaultMaxBytes,
  findExceededLimit,
  listServerRisks,
  parseAccountLimits,
  type StreamSize,
} from './accountLimits.ts';
import { type JetStreamSettings, jetStreamOptions } from './connection.ts';
import { hedgedSetup } from './hedging.ts';
import { isConfigMismatch, isStreamMissing, openTimeoutMs, requestTimeoutMs } from './jetStream.ts';
import { limitExceededError } from './refusals.ts';
import { createReplicated, raiseReplicas } from './replicas.ts';

type Config = Partial<StreamConfig> & Pick<StreamConfig, 'name'>;

export interface StreamPlan {
  readonly config: Config;
  /** Settings that are applied even if the stream already exists. */
  readonly updates?: Partial<StreamUpdateConfig> | undefined;
  /** The size limit that the user has chosen. A lower limit of an existing stream is raised to it. */
  readonly maxBytes?: number | undefined;
  /** The fraction of the account's storage that the stream reserves, if it must have a size and has no `maxBytes`. */
  readonly share?: number | undefined;
  /** Whether a majority of the configured replicas suffices while a server is down. */
  readonly acceptsMajority?: boolean | undefined;
  /** Whether to create the stream with `smallFilesMaxBytes`, before it gets the `max_bytes` of its configuration. */
  readonly hasSmallFiles?: boolean | undefined;
  readonly timeoutMs?: number | undefined;
}

/** The stream of a key-value bucket (NATS ADR-8). Direct reads are off because a follower may lag. */
export const bucketConfig = (bucket: string): Config => ({
  name: `KV_${bucket}`,
  subjects: [`$KV.${bucket}.>`],
  max_msgs_per_subject: 1,
  discard: DiscardPolicy.New,
  allow_direct: false,
  allow_rollup_hdrs: true,
});

/**
 * A stream's configuration, or `unknown` if the lookup timed out, as it does while a new stream elects its first
 * leader.
 */
type LookupResult = StreamConfig | 'missing' | 'unknown';

interface Batch {
  readonly plans: StreamPlan[];
  /** Resolves with one lookup per plan, once the missing streams are known to fit into the account. */
  readonly checked: Promise<{ readonly lookups: readonly LookupResult[]; readonly limits: AccountLimits | undefined }>;
}

const replicaRaiseIntervalMs = 15_000;
/**
 * The server derives a stream's file size from `max_bytes` when it opens the stream. With this limit, the files have
 * 32 kB instead of 8 MB. The limit is raised right after the creation, or by the next process if this one dies.
 */
const smallFilesMaxBytes = 99_999;

export class Provisioner {
  readonly #connection: NatsConnection;
  readonly #settings: JetStreamSettings;
  readonly #clock: Clock;
  readonly #lookupTimeoutMs: number;
  /** The streams of this process that may have too few replicas. */
  readonly #maybeUnderReplicated = new Set<string>();
  readonly #fullyReplicated = new Set<string>();
  #batch: Batch | undefined;
  #riskCheck: Promise<void> | undefined;
  #replicaRaiseTimer: object | undefined;

  constructor(
    connection: NatsConnection,
    settings: JetStreamSettings,
    clock: Clock,
    lookupTimeoutMs = requestTimeoutMs,
  ) {
    this.#connection = connection;
    this.#settings = settings;
    this.#clock = clock;
    this.#lookupTimeoutMs = lookupTimeoutMs;
    void connection.closed().then(() => this.#replicaRaiseTimer && clock.cancel(this.#replicaRaiseTimer));
  }

  /** Registers a stream that this process uses but may never create, so that its replica count is raised too. */
  track(name: string): void {
    if (!this.#fullyReplicated.has(name)) this.#maybeUnderReplicated.add(name);
    this.#scheduleReplicaRaise();
  }

  /**
   * Creates the stream unless it exists, and returns whether it was missing.
   * @throws the server's refusal, or JETSTREAM_REFUSED if the account is too small
   */
  async ensure(plan: StreamPlan): Promise<boolean> {
    this.#batch ??= this.#newBatch();
    const { plans, checked } = this.#batch;
    const index = plans.push(plan) - 1;
    const { lookups, limits } = await checked;
    const manager = await this.#createManager(plan.timeoutMs ?? openTimeoutMs);
    const lookupResult = lookups[index];
    const currentConfig =
      typeof lookupResult === 'object'
        ? lookupResult
        : await hedgedSetup(this.#clock, () => this.#create(manager, plan, limits));
    const maxBytes =
      plan.hasSmallFiles && currentConfig.max_bytes === smallFilesMaxBytes
        ? this.#withSizeLimit(plan, limits ?? (await this.#checkCapacity([plan]))).max_bytes
        : plan.maxBytes;
    const changes = requiredConfigChanges(currentConfig, { ...plan, maxBytes });
    if (changes !== undefined)
      await hedgedSetup(this.#clock, () => manager.streams.update(currentConfig.name, changes));
    // An earlier stream of this name may have had all its replicas.
    this.#fullyReplicated.delete(currentConfig.name);
    if (currentConfig.num_replicas >= this.#settings.replicas) this.#markReplicated(currentConfig.name);
    else if (typeof lookupResult === 'object') await this.#raiseReplicas(manager, currentConfig.name);
    else this.track(currentConfig.name);
    this.#riskCheck ??= this.#reportRisks(currentConfig.max_bytes > 0);
    await this.#riskCheck;
    return lookupResult === 'missing';
  }

  #createManager(timeout: number): Promise<JetStreamManager> {
    return jetstreamManager(this.#connection, jetStreamOptions(this.#settings, timeout));
  }

  #newBatch(): Batch {
    const plans: StreamPlan[] = [];
    const checked = this.#createManager(this.#lookupTimeoutMs).then(async (manager) => {
      this.#batch = undefined;
      const lookups = await Promise.all(plans.map(({ config }) => lookUpStream(manager, config.name)));
      const missingPlans = plans.filter((_, index) => lookups[index] === 'missing');
      if (missingPlans.length === 0) return { lookups, limits: undefined };
      return { lookups, limits: await hedgedSetup(this.#clock, () => this.#checkCapacity(missingPlans)) };
    });
    return { plans, checked };
  }

  /** Returns the account's limits, or throws if the missing streams would exceed them. */
  async #checkCapacity(missingPlans: readonly StreamPlan[]): Promise<AccountLimits> {
    const manager = await this.#createManager(
      Math.max(...missingPlans.map(({ timeoutMs = openTimeoutMs }) => timeoutMs)),
    );
    const limits = parseAccountLimits(await manager.getAccountInfo(), this.#settings.replicas);
    const plannedStreams = missingPlans.map((plan) => ({
      max_bytes: -1,
      ...this.#withSizeLimit(plan, limits),
      num_replicas: limits.tier ?? this.#settings.replicas,
    }));
    const reservesSpace = Number.isFinite(limits.bytes) && plannedStreams.some(({ max_bytes }) => max_bytes > 0);
    // A single stream needs no advance check, because the server's refusal cannot leave a partial batch behind.
    if (plannedStreams.length === 1 || !(reservesSpace || Number.isFinite(limits.streams))) return limits;
    const existing: StreamSize[] = [];
    for await (const { config } of manager.streams.list()) existing.push(config);
    const exceededLimit = findExceededLimit(limits, existing, plannedStreams);
    if (exceededLimit !== undefined) throw limitExceededError(exceededLimit);
    return limits;
  }

  /** Returns a plan's configuration, with the `max_bytes` that the user has chosen or the account requires. */
  #withSizeLimit({ config, maxBytes, share }: StreamPlan, limits: AccountLimits | undefined): Config {
    const size =
      maxBytes ?? (limits?.requiresMaxBytes ? defaultMaxBytes(limits, this.#settings.replicas, share) : undefined);
    if (config.max_bytes !== undefined) {
      const bounds = [config.max_bytes, size, limits?.bytesPerStream].filter((bound) => bound !== undefined);
      return { ...config, max_bytes: Math.min(...bounds) };
    }
    // Make a full stream refuse writes. By default, it would delete its oldest messages, which are the states of idle
    // actors.
    return size === undefined ? config : { ...config, max_bytes: size, discard: DiscardPolicy.New };
  }

  async #create(manager: JetStreamManager, plan: StreamPlan, limits: AccountLimits | undefined): Promise<StreamConfig> {
    const config = this.#withSizeLimit(plan, limits);
    const size = plan.hasSmallFiles && { max_bytes: Math.min(smallFilesMaxBytes, config.max_bytes ?? -1) };
    const add = (num_replicas: number) => manager.streams.add({ ...config, ...size, num_replicas });
    try {
      return (await createReplicated(this.#settings, add, plan.acceptsMajority)).config;
    } catch (error) {
      if (error instanceof TimeoutError) throw error;
      if (isConfigMismatch(error)) return (await manager.streams.info(config.name)).config;
      // Another process may have created the stream meanwhile, which the server can report as an exceeded limit.
      const existing = await lookUpStream(await this.#createManager(this.#lookupTimeoutMs), config.name);
      if (typeof existing === 'object') return existing;
      throw error;
    }
  }

  /** Warns of the guarantees that the server's version cannot give. */
  async #reportRisks(hasStreamSizeLimit: boolean): Promise<void> {
    const { onServerRisk, replicas } = this.#settings;
    const { version = '', cluster } = this.#connection.info ?? {};
    const isClustered = Boolean(cluster) && replicas > 1;
    if (onServerRisk === undefined || listServerRisks(version, isClustered, /* hasSizeLimit */ true).length === 0)
      return;
    // Without a meta leader the limits are unknown, but existing streams still work, so the next `ensure` asks again.
    const account = await (await this.#createManager(this.#lookupTimeoutMs)).getAccountInfo().catch(() => undefined);
    if (account === undefined) this.#riskCheck = undefined;
    const hasSizeLimit =
      hasStreamSizeLimit || (account !== undefined && Number.isFinite(parseAccountLimits(account, replicas).bytes));
    for (const risk of listServerRisks(version, isClustered, hasSizeLimit)) onServerRisk({ version, ...risk });
  }

  #markReplicated(name: string): void {
    this.#maybeUnderReplicated.delete(name);
    this.#fullyReplicated.add(name);
  }

  async #raiseReplicas(manager: JetStreamManager, name: string): Promise<void> {
    if (await raiseReplicas(manager, name, this.#settings)) this.#markReplicated(name);
    else this.track(name);
  }

  /** Retries until every stream has its replicas, because the missing servers may join at any time. */
  #scheduleReplicaRaise(): void {
    if (this.#settings.replicas === 1 || this.#maybeUnderReplicated.size === 0 || this.#connection.isClosed()) return;
    this.#replicaRaiseTimer ??= this.#clock.after(replicaRaiseIntervalMs, async () => {
      const manager = await this.#createManager(openTimeoutMs);
      for (const name of [...this.#maybeUnderReplicated])
        if (!this.#connection.isClosed()) await this.#raiseReplicas(manager, name);
      this.#replicaRaiseTimer = undefined;
      this.#scheduleReplicaRaise();
    });
  }
}

const lookUpStream = ({ streams }: JetStreamManager, name: string): Promise<LookupResult> =>
  streams.info(name).then(
    ({ config }) => config,
    (error: unknown) => {
      if (isStreamMissing(error)) return 'missing';
      if (error instanceof TimeoutError) return 'unknown';
      throw error;
    },
  );

/**
 * Returns the settings to update, or undefined if none differs. Needless updates are avoided because they can fail on a
 * full disk.
 */
const requiredConfigChanges = (
  currentConfig: StreamConfig,
  plan: StreamPlan,
): Partial<StreamUpdateConfig> | undefined => {
  const { config, maxBytes = 0, updates } = plan;
  const size = Math.min(maxBytes, config.max_bytes ?? maxBytes);
  const changes = {
    ...updates,
    ...(currentConfig.max_bytes > 0 && size > currentConfig.max_bytes && { max_bytes: size }),
  };
  const currentSettings = new Map(Object.entries(currentConfig));
  const hasConfigChanged = Object.entries(changes).some(
    ([key, value]) => String(value) !== String(currentSettings.get(key) ?? false),
  );
  return hasConfigChanged ? changes : undefined;
};
