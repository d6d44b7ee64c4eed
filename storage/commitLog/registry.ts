/**
 * Decides which layout a definition uses. A key in the actors bucket lists the definitions of a namespace that use the
 * commit log. A new definition joins that list, unless its namespace already has data in the stream-per-shard layout.
 *
 * The server is the final arbiter: it refuses the guard subject of a definition that has streams of the old layout, and
 * refuses those streams once the guard exists. No definition can therefore be written in both layouts.
 */
import { z } from 'zod';
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { type Broker, isBrokerFailure, undefinedIfMissing } from '../broker.ts';
import { Bucket } from '../distributed/bucket.ts';
import { type ActorAddress, actorsBucket, parseStreamName } from '../distributed/layout.ts';
import { currentState } from '../distributed/provenRead.ts';
import { Watermarks } from '../distributed/watermarks.ts';
import { retry } from '../retry.ts';
import { guardSubject, isLogStream, logsOf, namespaceOf, shardStreamsOf } from './names.ts';
import { createStreams } from './streams.ts';

export type LayoutName = 'commit-log' | 'stream-per-shard';

/** The state of each definition, by its qualified name. A later version may add states. */
const statesSchema = z.record(z.string(), z.string());
type States = ReadonlyMap<string, string>;

const keyPrefix = 'layout.=';
const contentionMs = 30_000;

const statesIn = (data: Uint8Array | undefined): States =>
  new Map(data?.length ? Object.entries(statesSchema.parse(JSON.parse(fromUtf8(data)))) : []);

export class LayoutUnavailableError extends IsochronError {
  constructor(actor: string, why: string) {
    super('STORAGE_LAYOUT', 409, `the stored data of '${actor}' cannot be opened: ${why}`, { details: { actor } });
  }
}

export const unsafeServerText =
  'a cluster of nats-server before 2.10 cannot fence the writers of a commit log. Upgrade the servers';

export const laterVersionText = 'it was written by a later version of Isochron';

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

  async state(): Promise<string | undefined> {
    return (await this.#read()).get(this.#address.name);
  }

  /** Returns the definition's layout, and registers a new definition. @throws LayoutUnavailableError, BrokerError */
  async resolve(): Promise<LayoutName> {
    const { name } = this.#address;
    const state = (await this.state()) ?? ((await this.#adopt()) ? await this.advance('ready') : undefined);
    if (state === undefined) return 'stream-per-shard';
    if (state === 'migrating')
      throw new LayoutUnavailableError(name, 'its migration has not finished. Run `isochron migrate` again');
    if (state !== 'ready') throw new LayoutUnavailableError(name, laterVersionText);
    if (!this.#broker.fencesSubjects) throw new LayoutUnavailableError(name, unsafeServerText);
    // A missing stream is reported as lost data when a shard is claimed.
    await this.restoreGuards().catch(undefinedIfMissing);
    return 'commit-log';
  }

  /** Sets the state, unless the definition is already ready, and returns the resulting state. */
  advance(state: 'migrating' | 'ready'): Promise<string> {
    const { name } = this.#address;
    const attempt = async (): Promise<string> => {
      const entry = await this.#bucket.get(this.#key);
      const states = new Map(statesIn(entry?.value));
      const current = states.get(name);
      if (current !== undefined && (current === state || current !== 'migrating')) return current;
      const data = utf8(JSON.stringify(Object.fromEntries(states.set(name, state))));
      await this.#bucket.put(this.#key, data, entry?.revision ?? 0);
      return state;
    };
    const isTransient = (error: unknown): boolean => isBrokerFailure(error, 'conflict');
    return retry(attempt, { clock: this.#clock, withinMs: contentionMs, isTransient });
  }

  /** @throws BrokerError `conflict` if a stream of the old layout still listens on the definition's subjects */
  async addGuard(): Promise<void> {
    await this.#addGuards([this.#address.name]);
  }

  /** A stream's configuration has no compare-and-set, so a process that adds a guard may drop one that was just added. */
  async restoreGuards(): Promise<void> {
    const ready = async () => [...(await this.#read())].flatMap(([name, state]) => (state === 'ready' ? [name] : []));
    while (await this.#addGuards(await ready()));
  }

  #addGuards(names: readonly string[]): Promise<boolean> {
    const guards = names.map((name) => guardSubject({ ...this.#address, name }));
    return this.#broker.editSubjects(logsOf(this.#address, 0).config.name, (subjects) => [
      ...new Set([...subjects, ...guards]),
    ]);
  }

  async #read(): Promise<States> {
    return statesIn((await this.#bucket.get(this.#key).catch(undefinedIfMissing))?.value);
  }

  /** Returns whether a definition that is not registered now has its guard. */
  async #adopt(): Promise<boolean> {
    const [broker, address] = [this.#broker, this.#address];
    if (!broker.fencesSubjects) return false;
    const watermarks = new Watermarks({ broker, address, clock: this.#clock });
    const [streams] = await Promise.all([broker.streamNames(), watermarks.refresh()]);
    const oldActors = (names: readonly string[]) =>
      names.flatMap((stream) => {
        const parsed = parseStreamName(address.cluster, stream);
        return parsed?.kind === 'record' ? [parsed.actor] : [];
      });
    // A watermark without its stream means that the old data was lost, which must not look like a new definition.
    const old = oldActors([...streams, ...watermarks.sources]);
    const isOldNamespace =
      !streams.includes(logsOf(address, 0).config.name) &&
      old.some((actor) => namespaceOf(actor) === namespaceOf(address.name));
    if (isOldNamespace || old.includes(address.name)) return false;
    const loss = await createStreams({ broker, address, clock: this.#clock }, shardStreamsOf(address));
    if (loss !== undefined) throw loss;
    return this.addGuard().then(
      () => true,
      (error: unknown) => (isBrokerFailure(error, 'conflict') ? false : Promise.reject(error)),
    );
  }
}

/** Returns the state of every registered definition in all namespaces. */
export const registeredStates = async (broker: Broker, cluster: string): Promise<States> => {
  const bucket = new Bucket(broker, actorsBucket(cluster));
  const { subjects = {} } = (await bucket.stream.state(bucket.subjectOf('layout.*')).catch(undefinedIfMissing)) ?? {};
  const keys = Object.keys(subjects).map((subject) => subject.slice(bucket.subjectOf('').length));
  const entries = await Promise.all(keys.filter((key) => key.startsWith(keyPrefix)).map((key) => bucket.get(key)));
  return new Map(entries.flatMap((entry) => [...statesIn(entry?.value)]));
};

/**
 * Returns the definitions whose data is in a commit log. The logs are consulted too, because the registry may have been
 * deleted with its bucket.
 * @throws LayoutUnavailableError
 */
export const commitLogDefinitions = async (
  broker: Broker,
  cluster: string,
  clock: Clock,
): Promise<ReadonlySet<string>> => {
  const names = new Set<string>();
  for (const [name, state] of await registeredStates(broker, cluster)) {
    if (state === 'ready') names.add(name);
    else if (state !== 'migrating') throw new LayoutUnavailableError(name, laterVersionText);
  }
  for (const stream of (await broker.streamNames()).filter((name) => isLogStream(cluster, name))) {
    const { subjects } = await currentState(broker.stream(stream), clock, `iso.v1.${cluster}.store.*.*.*`);
    for (const subject of Object.keys(subjects)) names.add(subject.split('.').at(-2) ?? '');
  }
  return names;
};
