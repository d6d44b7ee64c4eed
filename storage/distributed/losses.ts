/**
 * Lets CLI commands find the streams of durable actors that were deleted or rolled back, and accept such a loss.
 *
 * Each definition (a named kind of actor) saves watermarks: the highest acknowledged sequence number of each stream or
 * subject, called a source. A source that ends before its watermark has lost data. Accepting the loss resets the
 * watermark, after which the applications continue without that data.
 *
 * In this file, `actor` always means a definition's name. Shared streams are those that hold several definitions.
 */
import { delay } from '../../timing/waiting.ts';
import { type Broker, undefinedIfMissing } from '../broker.ts';
import { parseLegacyStream } from '../commitLog/legacyStreams.ts';
import { readNewestEntry } from '../commitLog/logTail.ts';
import { isLogStream, shardNames, shardStreamConfigs } from '../commitLog/names.ts';
import type { ActorAddress } from './layout.ts';
import { inboxStream } from './singleton/singletonRecord.ts';
import {
  loadAllWatermarks,
  type StorageLostError,
  Watermarks,
  type WatermarksOptions,
  watermarkLagMs,
} from './watermarks.ts';

export interface DataLoss {
  /** The name of the definition, as `<namespace>=<name>` outside the default namespace. */
  readonly actor: string;
  readonly error: StorageLostError;
}

export interface DataLossOptions extends Pick<WatermarksOptions, 'clock'> {
  readonly broker: Broker;
  readonly cluster: string;
  /** The definitions to consider. The default is all of them. */
  readonly actors?: readonly string[] | undefined;
  /** The streams to consider. The default is all of them. */
  readonly streams?: readonly string[];
  /** Whether the applications should continue without the lost data. */
  readonly accepts?: boolean;
  /** Whether to wait for the watermarks that running applications have only in memory, which may reveal further losses. */
  readonly waitsForWriters?: boolean;
}

/**
 * Takes the place of a definition's name in the watermarks of shared streams that were lost with their server, because
 * the definitions that used them may be unknown. No definition has this name, since it has two equals signs.
 */
export const sharedStreamsOwner = '=shared=';

/** Whether a loss concerns a definition: it is the definition's own, or that of a shared stream which it uses. */
export const affects = ({ actor, error }: DataLoss, address: ActorAddress): boolean =>
  actor === address.name ||
  (actor === sharedStreamsOwner && shardStreamConfigs(address).some(({ name }) => name === error.source));

/** Returns the current losses. With `accepts`, it also resets their watermarks. */
export const findDataLosses = async (options: DataLossOptions): Promise<readonly DataLoss[]> => {
  const { broker, cluster, clock, actors, streams, accepts } = options;
  if (options.waitsForWriters) await delay(clock, watermarkLagMs);
  const watermarksByActor = new Map(await loadAllWatermarks(broker, cluster, clock));
  const check = async (): Promise<readonly DataLoss[]> => {
    const found: DataLoss[] = [];
    for (const [actor, watermarks] of watermarksByActor)
      if (actors === undefined || actors.includes(actor) || actor === sharedStreamsOwner)
        found.push(...(await watermarks.findLosses()).map((error) => ({ actor, error })));
    return found
      .filter((loss) => actors?.some((name) => affects(loss, { cluster, name })) ?? true)
      .filter(({ error }) => streams?.includes(error.stream) ?? true);
  };
  if ((await check()).length === 0) return [];
  await adoptLoggedCheckpoints(options, watermarksByActor);
  const losses = await check();
  if (!accepts) return losses;
  // The shared streams come last, because applications start as soon as those may be recreated.
  const lostActors = new Set(losses.map(({ actor }) => actor));
  if (lostActors.delete(sharedStreamsOwner)) lostActors.add(sharedStreamsOwner);
  for (const actor of lostActors) {
    const sources = losses.filter((loss) => loss.actor === actor).map(({ error }) => error.source);
    await watermarksByActor.get(actor)?.reset(sources);
  }
  if (actors !== undefined) await resetSharedStreamWatermarks(options, watermarksByActor, losses);
  return losses;
};

/**
 * Raises the watermarks to the checkpoints that the commit logs name. The stored watermarks may be older or lost, and a
 * shard's next owner would then report a further loss after the operator had accepted all known ones.
 */
const adoptLoggedCheckpoints = async (
  { broker, cluster, clock }: ClusterOptions,
  watermarksByActor: Map<string, Watermarks>,
): Promise<void> => {
  for (const streamName of (await broker.streamNames()).filter((name) => isLogStream(cluster, name))) {
    const stream = broker.stream(streamName);
    const { subjects = {} } = (await stream.state('>').catch(undefinedIfMissing)) ?? {};
    for (const subject of Object.keys(subjects)) {
      const [name = '', shard] = subject.split('.').slice(-2);
      const address = { cluster, name };
      const { log, checkpointSource } = shardNames(address, Number(shard));
      if (log !== subject) continue;
      const watermarks = watermarksByActor.get(name) ?? new Watermarks({ broker, address, clock });
      watermarksByActor.set(name, watermarks);
      watermarks.adopt(checkpointSource, (await readNewestEntry(stream, log)).checkpoint);
    }
  }
};

/**
 * Resets all definitions' stream-level watermarks for the lost shared streams, so that the streams can be recreated.
 * Subject-level watermarks remain, so each other definition refuses events until an operator accepts its data loss too.
 */
const resetSharedStreamWatermarks = async (
  options: DataLossOptions,
  watermarksByActor: ReadonlyMap<string, Watermarks>,
  acceptedLosses: readonly DataLoss[],
) => {
  const sharedStreams = acceptedLosses.flatMap(({ actor, error }) => {
    const streams = shardStreamConfigs({ cluster: options.cluster, name: actor }).map(({ name }) => name);
    return streams.includes(error.source) ? streams.filter((stream) => options.streams?.includes(stream) ?? true) : [];
  });
  if (sharedStreams.length === 0) return;
  for (const watermarks of watermarksByActor.values()) {
    await watermarks.refresh();
    if (!sharedStreams.some((stream) => watermarks.acknowledgedSeq(stream) > 0)) continue;
    const lostSources = (await watermarks.findLosses()).map(({ source }) => source);
    await watermarks.reset(lostSources.filter((source) => sharedStreams.includes(source)));
  }
};

type ClusterOptions = Pick<DataLossOptions, 'broker' | 'cluster' | 'clock'>;

/** Returns the definition under which a stream's loss is recorded, or undefined if it holds no state of actors. */
const ownerOf = (cluster: string, stream: string): string | undefined => {
  const inboxPrefix = inboxStream({ cluster, name: '' });
  if (stream.startsWith(inboxPrefix)) return stream.slice(inboxPrefix.length);
  if (stream.startsWith(`isochron-${cluster}-store-`))
    return /[-=](log|records)-\d+$/.test(stream) ? sharedStreamsOwner : undefined;
  const legacyStream = parseLegacyStream(cluster, stream);
  return legacyStream?.kind === 'record' ? legacyStream.actor : undefined;
};

/** Makes the loss of these streams detectable, even if their watermarks were lost too. Call it before deleting them. */
export const recordLostStreams = async (
  { broker, cluster, clock }: ClusterOptions,
  streams: readonly string[],
): Promise<void> => {
  for (const name of new Set(streams.flatMap((stream) => ownerOf(cluster, stream) ?? []))) {
    const watermarks = new Watermarks({ broker, clock, address: { cluster, name } });
    await watermarks.markAsUsed(streams.filter((stream) => ownerOf(cluster, stream) === name));
  }
};

/** Lists the streams that are missing although they held data. Unlike `findDataLosses`, it is cheap enough to poll. */
export const listMissingStreams = async ({ broker, cluster, clock }: ClusterOptions): Promise<readonly string[]> => {
  const usedStreams = new Set<string>();
  for (const watermarks of (await loadAllWatermarks(broker, cluster, clock)).values()) {
    await watermarks.refresh();
    for (const source of watermarks.sources)
      if (watermarks.acknowledgedSeq(source) > 0) usedStreams.add(source.split(' ')[0] ?? '');
  }
  for (const name of await broker.streamNames()) usedStreams.delete(name);
  return [...usedStreams].sort();
};
