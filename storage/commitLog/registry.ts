/**
 * Records the shard count of each definition (a named kind of actor) on JetStream, so that all processes open its commit
 * log in the same way. It refuses a definition that still has the old layout of `legacyStreams.ts`.
 *
 * The registry has one key per namespace in a key-value bucket. It maps each definition in the commit log to a state:
 * `shards-<count>` or `ready` (usable), or `migrating` or `resharding-<count>` (a change is unfinished).
 *
 * Each listed definition has a guard: an unused subject of the log stream that overlaps the subjects of its old
 * streams. The server allows no overlap, so it refuses the guard subject of a definition that has streams of the old
 * layout, and refuses those streams once the guard exists. Release 0.10 therefore cannot write a second copy of a
 * definition in the old layout.
 */
import { z } from 'zod';
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { type Broker, isBrokerFailure, undefinedIfMissing } from '../broker.ts';
import { Bucket } from '../distributed/bucket.ts';
import {
  type ActorAddress,
  actorsBucket,
  hashSlotCount,
  namespaceOf,
  withoutNamespace,
} from '../distributed/layout.ts';
import { currentState } from '../distributed/provenRead.ts';
import { Watermarks } from '../distributed/watermarks.ts';
import { retry } from '../retry.ts';
import { defaultShardCount } from '../shardCounts.ts';
import { listLegacyStreams, parseLegacyStream } from './legacyStreams.ts';
import type { StoredEntry } from './logEntry.ts';
import { hasReliableShardCount, sealedLogMarker } from './logEntry.ts';
import { readNewestEntry } from './logTail.ts';
import { describeLogStream, guardSubject, isLogStream, shardStreamConfigs, streamPairNumbers } from './names.ts';
import { createStreams } from './streams.ts';

/** The state of each definition, by its qualified name. A later version may add states. */
const statesSchema = z.record(z.string(), z.string());
type StatesByDefinition = ReadonlyMap<string, string>;

const keyPrefix = 'layout.=';
const conflictRetryTimeoutMs = 30_000;

const decodeStates = (data: Uint8Array | undefined): StatesByDefinition =>
  new Map(data?.length ? Object.entries(statesSchema.parse(JSON.parse(fromUtf8(data)))) : []);

class LayoutUnavailableError extends IsochronError {
  /** @param actor the name of the definition */
  constructor(actor: string, reason: string) {
    super('STORAGE_LAYOUT', 409, `the stored data of '${actor}' cannot be opened: ${reason}`, { details: { actor } });
  }
}

const oldServerText = 'keyed actors and durable jobs on several servers need nats-server 2.10 or later';

/** @throws LayoutUnavailableError if the servers cannot fence the writers of a commit log */
export const checkServerVersion = ({ fencesSubjects }: Broker, name: string): void => {
  if (!fencesSubjects) throw new LayoutUnavailableError(name, `${oldServerText}. Upgrade the servers`);
};

/** The CLI accepts no empty option value, so the default namespace is migrated together with all others. */
const migrateCommand = (name: string): string =>
  `isochron migrate <server>${namespaceOf(name) && ` --namespace '${namespaceOf(name)}'`}`;

const laterVersionText = 'it was written by a later version of Isochron';

const unfinishedMigrationText = 'its migration has not finished. Run `isochron migrate` again';

/** Returns the registry state of a usable definition. `ready` is the commit log of release 0.5, with 32 shards. */
export const readyState = (shardCount: number | undefined): string =>
  shardCount === undefined ? 'ready' : `shards-${shardCount}`;
export const reshardingState = (shardCount: number): string => `resharding-${shardCount}`;

/** Returns the shard count in a state of the form `<prefix><count>`, or undefined for any other state. */
const parseCount = (prefix: string, state = ''): number | undefined => {
  const count = state.startsWith(prefix) ? Number(state.slice(prefix.length)) : 0;
  return Number.isInteger(count) && count >= 1 && count <= hashSlotCount ? count : undefined;
};

/** Returns the target shard count if the registry state shows an unfinished resharding. */
export const reshardingTarget = (state: string | undefined): number | undefined => parseCount('resharding-', state);

/** Whether the data is in the commit log, as opposed to the old layout or the middle of its migration. */
export const usesCommitLog = (state: string | undefined): boolean => state !== undefined && state !== 'migrating';

/**
 * Refuses definitions whose records are in the old layout, which would otherwise seem to have no actors.
 * @param includes selects definitions by their qualified name
 * @throws LayoutUnavailableError, BrokerError
 */
export const checkIsMigrated = async (
  broker: Broker,
  cluster: string,
  includes: (name: string) => boolean,
): Promise<void> => {
  const streams = (await listLegacyStreams(broker, cluster)).filter(
    ({ kind, actor }) => kind !== 'letter' && includes(actor),
  );
  if (streams.length === 0) return;
  const states = await registeredStates(broker, cluster);
  // A migration that was killed in its last step leaves old streams beside a complete commit log.
  const name = streams.find(({ actor }) => !usesCommitLog(states.get(actor)))?.actor;
  if (name === undefined) return;
  if (states.has(name)) throw new LayoutUnavailableError(name, unfinishedMigrationText);
  const upgradeStep = broker.fencesSubjects ? '' : ' upgrade the servers to nats-server 2.10 or later,';
  const advice = `Take a backup with your previous version,${upgradeStep} stop the application's processes, and run: ${migrateCommand(name)}`;
  throw new LayoutUnavailableError(name, `it has the old layout with one stream per shard. ${advice}`);
};

/** Checks the stored layout and the servers for these definitions, without a write. @throws LayoutUnavailableError */
export const checkCanRunKeyedActors = async (
  broker: Broker,
  cluster: string,
  names: readonly string[],
): Promise<void> => {
  const [firstName] = names;
  if (firstName === undefined) return;
  await checkIsMigrated(broker, cluster, (name) => names.includes(name));
  checkServerVersion(broker, firstName);
};

/**
 * Returns the shard count in a registry state, or undefined for `ready`.
 * @throws LayoutUnavailableError unless the definition can be opened
 */
const parseReadyState = (name: string, state: string): number | undefined => {
  const shardCount = parseCount('shards-', state);
  if (state === readyState(shardCount)) return shardCount;
  const isUnfinished = state === 'migrating' || reshardingTarget(state) !== undefined;
  throw new LayoutUnavailableError(name, isUnfinished ? unfinishedMigrationText : laterVersionText);
};

/**
 * Checks that a log has the shard count that this process started with. After resharding, the process would otherwise
 * use the wrong logs.
 * @throws LayoutUnavailableError
 */
export const checkShardCount = ({ name, storedShardCount }: ActorAddress, newestEntry: StoredEntry): void => {
  if (hasReliableShardCount(newestEntry) && newestEntry.shardCount !== storedShardCount)
    throw new LayoutUnavailableError(name, 'its shard count has changed. Restart this process');
};

/** Reads a definition's state from its logs, because the registry may have been deleted with its bucket. */
const recoverState = async (broker: Broker, address: ActorAddress, clock: Clock): Promise<string | undefined> => {
  for (const pair of streamPairNumbers) {
    const { config, prefix } = describeLogStream(address, pair);
    const stream = broker.stream(config.name);
    const { subjects = {} } = (await currentState(stream, clock, `${prefix}*`).catch(undefinedIfMissing)) ?? {};
    for (const subject of Object.keys(subjects)) {
      const newestEntry = await readNewestEntry(stream, subject);
      if (hasReliableShardCount(newestEntry) && newestEntry.shardCount !== sealedLogMarker)
        return readyState(newestEntry.shardCount);
    }
  }
  return undefined;
};

/** The registry entry of one definition. */
export class LayoutRegistry {
  readonly #broker: Broker;
  readonly #address: ActorAddress;
  readonly #clock: Clock;
  readonly #bucket: Bucket;
  readonly #key: string;

  constructor(broker: Broker, address: ActorAddress, clock: Clock) {
    this.#broker = broker;
    this.#address = address;
    this.#clock = clock;
    this.#bucket = new Bucket(broker, actorsBucket(address.cluster));
    this.#key = keyPrefix + namespaceOf(address.name);
  }

  /** Returns the definition's state, or undefined if it is not registered. */
  async state(): Promise<string | undefined> {
    return (await this.#read()).get(this.#address.name);
  }

  /** Returns the shard count of a definition in the commit log. @throws LayoutUnavailableError, BrokerError */
  async storedShardCount(): Promise<number | undefined> {
    const state = (await this.state()) ?? (await recoverState(this.#broker, this.#address, this.#clock));
    return state === undefined ? undefined : parseReadyState(this.#address.name, state);
  }

  /**
   * Returns an error if a finished resharding has replaced the shard count that this process started with.
   * @throws LayoutUnavailableError while a resharding is unfinished, or BrokerError
   */
  async detectResharding(): Promise<Error | undefined> {
    const shardCount = await this.storedShardCount();
    if (shardCount === undefined || shardCount === this.#address.storedShardCount) return undefined;
    return new LayoutUnavailableError(this.#address.name, `its shard count has changed to ${shardCount}`);
  }

  /**
   * Returns the definition's stored shard count, and registers a new definition with the given one.
   * @throws LayoutUnavailableError, StorageLostError, BrokerError
   */
  async resolve(shardCount = this.#broker.shardCount ?? defaultShardCount): Promise<number | undefined> {
    const { name } = this.#address;
    const storedShardCount = parseReadyState(name, (await this.state()) ?? (await this.#register(shardCount)));
    checkServerVersion(this.#broker, name);
    // A missing stream can be ignored here, because claiming a shard reports it as lost data.
    await this.restoreGuards().catch(undefinedIfMissing);
    return storedShardCount;
  }

  /** Creates the streams and the guard subject of a new definition, registers it, and returns its state. */
  async #register(shardCount: number): Promise<string> {
    const context = { broker: this.#broker, address: this.#address, clock: this.#clock };
    const { broker, address, clock } = context;
    const { cluster, name } = address;
    await checkCanRunKeyedActors(broker, cluster, [name]);
    // A definition whose old streams were deleted must not be mistaken for a new one.
    const watermarks = new Watermarks(context);
    await watermarks.refresh();
    for (const source of watermarks.sources)
      if (parseLegacyStream(cluster, source) !== undefined) await watermarks.verifyWithoutRefresh(source);
    const loss = await createStreams(context, shardStreamConfigs(address));
    if (loss !== undefined) throw loss;
    await this.addGuard().catch((error: unknown) => {
      if (!isBrokerFailure(error, 'conflict')) throw error;
      const advice = `Stop it, and move them with: ${migrateCommand(name)} --actor ${withoutNamespace(name)}`;
      throw new LayoutUnavailableError(name, `a singleton with that name has stored dead letters. ${advice}`);
    });
    return this.replaceState(undefined, (await recoverState(broker, address, clock)) ?? readyState(shardCount));
  }

  /** Sets the state if it is the expected one or missing, and returns the resulting state. */
  replaceState(expected: string | undefined, state: string): Promise<string> {
    const { name } = this.#address;
    const attempt = async (): Promise<string> => {
      const entry = await this.#bucket.get(this.#key);
      const states = new Map(decodeStates(entry?.value));
      const current = states.get(name);
      if (current !== undefined && current !== expected) return current;
      const data = utf8(JSON.stringify(Object.fromEntries(states.set(name, state))));
      await this.#bucket.put(this.#key, data, entry?.revision ?? 0);
      return state;
    };
    const isTransient = (error: unknown): boolean => isBrokerFailure(error, 'conflict');
    return retry(attempt, { clock: this.#clock, withinMs: conflictRetryTimeoutMs, isTransient });
  }

  /**
   * Adds this definition's guard subject to the log stream.
   * @throws BrokerError `conflict` if a stream of the old layout still listens on the definition's subjects
   */
  async addGuard(): Promise<void> {
    await this.#addGuards([this.#address.name]);
  }

  /**
   * Adds the missing guard subjects of all registered definitions. It repeats until none is missing, because updates of
   * a stream's configuration have no compare-and-set and may overwrite each other.
   */
  async restoreGuards(): Promise<void> {
    const listCommitLogDefinitions = async () =>
      [...(await this.#read())].flatMap(([name, state]) => (usesCommitLog(state) ? [name] : []));
    let hasAddedGuards = true;
    while (hasAddedGuards) hasAddedGuards = await this.#addGuards(await listCommitLogDefinitions());
  }

  /** Adds the guard subjects of these definitions to the first log stream, and returns whether any was missing. */
  #addGuards(names: readonly string[]): Promise<boolean> {
    const guards = names.map((name) => guardSubject({ ...this.#address, name }));
    return this.#broker.editSubjects(describeLogStream(this.#address, 0).config.name, (subjects) => [
      ...new Set([...subjects, ...guards]),
    ]);
  }

  async #read(): Promise<StatesByDefinition> {
    return decodeStates((await this.#bucket.get(this.#key).catch(undefinedIfMissing))?.value);
  }
}

/** Returns the state of every registered definition in all namespaces. */
export const registeredStates = async (broker: Broker, cluster: string): Promise<StatesByDefinition> => {
  const bucket = new Bucket(broker, actorsBucket(cluster));
  const { subjects = {} } = (await bucket.stream.state(bucket.subjectOf('layout.*')).catch(undefinedIfMissing)) ?? {};
  const keys = Object.keys(subjects).map((subject) => subject.slice(bucket.subjectOf('').length));
  const entries = await Promise.all(keys.filter((key) => key.startsWith(keyPrefix)).map((key) => bucket.get(key)));
  return new Map(entries.flatMap((entry) => [...decodeStates(entry?.value)]));
};

/**
 * Returns the stored shard count of each definition whose data is in a commit log. The logs are consulted too, because
 * the registry may have been deleted with its bucket.
 * @throws LayoutUnavailableError
 */
export const commitLogDefinitions = async (
  broker: Broker,
  cluster: string,
  clock: Clock,
): Promise<ReadonlyMap<string, number | undefined>> => {
  const shardCounts = new Map<string, number | undefined>();
  for (const [name, state] of await registeredStates(broker, cluster))
    if (usesCommitLog(state)) shardCounts.set(name, parseReadyState(name, state));
  for (const stream of (await broker.streamNames()).filter((name) => isLogStream(cluster, name))) {
    const { subjects } = await currentState(broker.stream(stream), clock, `iso.v1.${cluster}.store.*.*.*`);
    for (const subject of Object.keys(subjects)) {
      // A log's subject ends with `<definition>.<shard>`.
      const name = subject.split('.').at(-2) ?? '';
      if (!shardCounts.has(name))
        shardCounts.set(name, await new LayoutRegistry(broker, { cluster, name }, clock).storedShardCount());
    }
  }
  return shardCounts;
};
