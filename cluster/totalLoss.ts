/**
 * Keeps actors from starting empty after the disks of all validators were lost. The watermarks that reveal a lost
 * stream were on those disks too, so they are recreated here. Every validator does so before it opens an actor's
 * storage, which leaves no moment in which another one could create the streams first.
 */
import type { Snapshot } from '../protocol/membership/types.ts';
import { validatorsOf } from '../protocol/tokens/groupKey.ts';
import { parseLegacyStream } from '../storage/commitLog/legacyStreams.ts';
import { shardStreamConfigs } from '../storage/commitLog/names.ts';
import { LayoutRegistry, readyState } from '../storage/commitLog/registry.ts';
import { listMissingStreams, recordLostStreams } from '../storage/distributed/losses.ts';
import { inboxStream } from '../storage/distributed/singleton/singletonRecord.ts';
import { loadAllWatermarks, Watermarks, type WatermarksOptions } from '../storage/distributed/watermarks.ts';
import type { OpenedDefinition } from '../storage/jetstream/connection.ts';
import { defaultShardCount } from '../storage/shardCounts.ts';
import type { NodeFiles } from './files/nodeFiles.ts';
import { initialValidatorNames } from './files/servers/serverFile.ts';

/**
 * Checks whether empty storage means a loss to this validator. It does not if the validator has replaced one machine of
 * a cluster that still has an original one, because that cluster has then never stored an actor.
 * @param configuredNames the validators whose servers `init` created, or none if all nodes share one server
 */
export const expectsActors = (
  { installation, member }: Pick<NodeFiles, 'installation' | 'member'>,
  { members }: Pick<Snapshot, 'members'>,
  configuredNames: readonly string[],
): boolean => {
  const originals = validatorsOf(members)
    .filter(({ name }) => configuredNames.length === 0 || configuredNames.includes(name))
    .filter(({ name, rank = 0 }) => initialValidatorNames(rank).at(-1) === name);
  return (
    installation?.expectsActors === true &&
    (originals.length === 0 || originals.some(({ name }) => name === member.name))
  );
};

/** Streams count too, because a watermark is saved only after the first write. */
const hasEverStoredActors = async ({ address: { cluster }, broker, clock }: WatermarksOptions): Promise<boolean> => {
  const prefixes = [`isochron-${cluster}-store-`, inboxStream({ cluster, name: '' })];
  const holdsActors = (name: string): boolean =>
    prefixes.some((prefix) => name.startsWith(prefix)) || parseLegacyStream(cluster, name) !== undefined;
  return (await broker.streamNames()).some(holdsActors) || (await loadAllWatermarks(broker, cluster, clock)).size > 0;
};

/**
 * Records the loss of the shared streams if the storage is unexpectedly empty. Until an operator has resolved that loss,
 * each definition that opens its storage inherits it, because the names of the lost definitions are unknown.
 */
export const recordTotalLoss = async (
  options: WatermarksOptions,
  { kind, shards }: OpenedDefinition,
  isDataExpected: () => boolean,
): Promise<void> => {
  const { address, broker, clock } = options;
  const watermarks = new Watermarks(options);
  await watermarks.refresh();
  if (watermarks.sources.length > 0) return;
  const storage = { broker, clock, cluster: address.cluster };
  const sharedStreams = shardStreamConfigs(address).map(({ name }) => name);
  // The membership is consulted last, because it may change while the servers are forming their cluster.
  if (!(await hasEverStoredActors(options)) && isDataExpected()) await recordLostStreams(storage, sharedStreams);
  const missingStreams = await listMissingStreams(storage);
  if (!sharedStreams.every((name) => missingStreams.includes(name))) return;
  if (kind === 'singleton') return watermarks.markAsUsed([inboxStream(address)]);
  // An unregistered definition would fail to start, instead of refusing events and reporting the loss.
  const state = readyState(shards ?? broker.shardCount ?? defaultShardCount);
  await new LayoutRegistry(broker, address, clock).replaceState(undefined, state);
  await watermarks.markAsUsed(sharedStreams);
};
