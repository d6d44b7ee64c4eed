/**
 * Lets CLI commands find deleted or rolled-back streams (`watermarks.ts`). Accepting such a loss resets the watermarks,
 * after which the applications continue without the lost data.
 */
import type { Broker } from '../broker.ts';
import { shardStreamConfigs } from '../commitLog/names.ts';
import { loadAllWatermarks, type StorageLostError, type Watermarks, type WatermarksOptions } from './watermarks.ts';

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
    if (actors !== undefined && !actors.includes(actor)) continue;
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
