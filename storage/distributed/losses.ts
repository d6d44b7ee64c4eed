/**
 * Lets CLI commands find deleted or rolled-back streams (`watermarks.ts`). Accepting such a loss resets the watermarks,
 * after which the applications continue without the lost data.
 */
import type { Broker } from '../broker.ts';
import { shardStreamConfigs } from '../commitLog/names.ts';
import { parseStreamName } from './layout.ts';
import { inboxStream } from './singleton/singletonRecord.ts';
import { loadAllWatermarks, type StorageLostError, Watermarks, type WatermarksOptions } from './watermarks.ts';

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
  /** Whether the applications should continue without the lost data. */
  readonly accepts?: boolean;
}

/**
 * Takes the place of a definition's name in the watermarks of shared streams that were lost with their server, because
 * the definitions that used them may be unknown. No definition has this name, since it has two equals signs.
 */
const sharedStreamsOwner = '=shared=';

export const findDataLosses = async ({
  broker,
  cluster,
  clock,
  actors,
  accepts,
}: DataLossOptions): Promise<readonly DataLoss[]> => {
  const losses: DataLoss[] = [];
  const watermarksByActor = await loadAllWatermarks(broker, cluster, clock);
  for (const [actor, watermarks] of watermarksByActor) {
    if (actors !== undefined && !actors.includes(actor) && actor !== sharedStreamsOwner) continue;
    const errors = await watermarks.findLosses();
    if (accepts) await watermarks.reset(errors.map(({ source }) => source));
    losses.push(...errors.map((error) => ({ actor, error })));
  }
  if (accepts && actors !== undefined) await resetSharedStreamWatermarks(cluster, watermarksByActor, losses);
  return losses;
};

/**
 * Resets all definitions' stream-level watermarks for the lost shared streams, so that the streams can be recreated.
 * Subject-level watermarks remain, so each other definition refuses events until an operator accepts its data loss too.
 */
const resetSharedStreamWatermarks = async (
  cluster: string,
  watermarksByActor: ReadonlyMap<string, Watermarks>,
  acceptedLosses: readonly DataLoss[],
) => {
  const sharedStreams = acceptedLosses.flatMap(({ actor, error }) => {
    const streams = shardStreamConfigs({ cluster, name: actor }).map(({ name }) => name);
    return streams.includes(error.source) ? streams : [];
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
  const legacyStream = parseStreamName(cluster, stream);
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
