/**
 * Writes the items of a backup to a database or a NATS server. A restore has one of three modes:
 *
 * - By default, it *adds* the backup to a target that has none of its actors.
 * - With `replaces`, the backup's namespaces *return* to the backup.
 * - If the server has lost data, it *repairs* the actors there that are missing or older than the backup.
 *
 * Everything is checked first. A stored note, the *marker*, then keeps applications from starting until the last write,
 * and tells a repeated run what the first one had found.
 *
 * Here, `actor` is the name of an actor definition. An item of the kind `record` is a keyed actor's state, `past` is a
 * history segment, and `letter` is a dead letter. An `Inventory` lists what a backup or a target contains.
 */
import { ownValue } from '../../../protocol/ownValue.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { type RestoreMarker, RestoreUnfinishedError } from '../../../storage/restoreMarker.ts';
import { keyOf } from '../record.ts';
import { isActorState, isCountedActor } from './backup.ts';
import { DatabaseTarget, throwWithMoveAdvice } from './restore/databaseTarget.ts';
import { hashOf, Inventory } from './restore/inventory.ts';
import { Comparison, formatKeys } from './restore/plan.ts';
import { compareWithBackup, type RecordAge } from './restore/recordAge.ts';
import { ServerTarget } from './restore/serverTarget.ts';
import { type RestoreSettings, type RestoreTarget, UnsuitableTargetError } from './restore/target.ts';
import { RestoreWriter } from './restore/writer.ts';
import { isServerUrl } from './stores.ts';

/** Returns the number of restored actors. @param items reads the backup from its beginning */
export const restoreItems = async (
  items: () => AsyncIterable<StoredItem>,
  settings: RestoreSettings,
): Promise<number> => {
  const { location, store } = settings;
  const restoring = openAndRestore(items, settings);
  if (isServerUrl(location) || store !== undefined) return restoring;
  return restoring.catch((error: unknown) => throwWithMoveAdvice(error, location));
};

const openAndRestore = async (items: () => AsyncIterable<StoredItem>, settings: RestoreSettings): Promise<number> => {
  const backup = await Inventory.of(items());
  const target = isServerUrl(settings.location)
    ? await ServerTarget.open(settings, backup)
    : new DatabaseTarget(settings, backup);
  try {
    await target.check();
    return await new Restore(backup, target, settings).run(items);
  } finally {
    target.close();
  }
};

class Restore {
  readonly #backup: Inventory;
  readonly #target: RestoreTarget;
  readonly #settings: RestoreSettings;

  constructor(backup: Inventory, target: RestoreTarget, settings: RestoreSettings) {
    this.#backup = backup;
    this.#target = target;
    this.#settings = settings;
  }

  async run(items: () => AsyncIterable<StoredItem>): Promise<number> {
    const target = this.#target;
    const { location, replaces } = this.#settings;
    const unfinished = await this.#findUnfinished();
    const lostSources = await target.findLosses();
    // A target that has lost data or is half restored cannot be read before `prepare`.
    const firstComparison = unfinished.length === 0 && lostSources === undefined ? await this.#compare() : undefined;
    if (!replaces) firstComparison?.checkAbsent(location);
    const marker = this.#withChosenShards(
      (!replaces && unfinished[0]) || this.#createMarker(lostSources, firstComparison),
    );
    await target.writeMarker(marker);
    await target.prepare(marker);
    const comparison = firstComparison ?? (await this.#compare());
    const writer = new RestoreWriter(target, this.#settings, comparison);
    const count = await this.#writeAll(items, marker, comparison, writer).finally(() => writer.close());
    await target.writeMarker(undefined);
    return count;
  }

  /** @throws RestoreUnfinishedError unless this restore continues or supersedes the unfinished ones */
  async #findUnfinished(): Promise<readonly RestoreMarker[]> {
    const { location, replaces } = this.#settings;
    const { id, namespaces } = this.#backup;
    const markers = await this.#target.readMarkers();
    for (const marker of markers) {
      if (!replaces && marker.replaces) throw new RestoreUnfinishedError(location, 'Run it again with --replace');
      if (!replaces && marker.backupId !== id)
        throw new RestoreUnfinishedError(location, 'Run it again with the same backup, or add --replace');
      if (marker.namespaces.some((namespace) => !namespaces.includes(namespace)))
        throw new RestoreUnfinishedError(location, 'It covers namespaces that this backup lacks, so finish it first');
    }
    return markers;
  }

  /** Compares the backup with the target. @throws if the restore would delete actors without permission */
  async #compare(): Promise<Comparison> {
    const { location, replaces, deletesExtra } = this.#settings;
    const comparison = new Comparison(this.#backup, await this.#target.survey(), this.#target);
    if (replaces && !deletesExtra) comparison.checkNoExtraActors(location);
    return comparison;
  }

  #createMarker(lostSources: RestoreMarker['lostSources'], comparison: Comparison | undefined): RestoreMarker {
    const { replaces } = this.#settings;
    const { id: backupId, namespaces, definitions } = this.#backup;
    const shardCounts: Record<string, number> = {};
    for (const [actor, { shardCount }] of definitions)
      if (shardCount !== undefined && (replaces || comparison?.stored.get(actor).records.size === 0))
        shardCounts[actor] = shardCount;
    return { backupId, namespaces: [...namespaces], replaces, shardCounts, ...(!replaces && { lostSources }) };
  }

  /** @throws UnsuitableTargetError during a repair, which identifies the lost actors by their current shards */
  #withChosenShards(marker: RestoreMarker): RestoreMarker {
    const { location, shards } = this.#settings;
    if (shards === undefined) return marker;
    if (marker.lostSources !== undefined)
      throw new UnsuitableTargetError(
        location,
        'it has lost data, so restore without --shards, and then run isochron migrate --shards',
      );
    return { ...marker, shardCounts: Object.fromEntries(this.#backup.shardedActors.map((actor) => [actor, shards])) };
  }

  /** Writes the items that this mode needs, and returns the number of restored actors. */
  async #writeAll(
    items: () => AsyncIterable<StoredItem>,
    marker: RestoreMarker,
    comparison: Comparison,
    writer: RestoreWriter,
  ): Promise<number> {
    const target = this.#target;
    const { definitions } = this.#backup;
    const { replaces, lostSources } = marker;
    await writer.open([...new Set([...definitions.keys()].map(target.nameOf))]);
    if (replaces) await writer.deleteExtra();
    else
      for (const [actor, { histories }] of definitions) {
        // An empty history item asks whether the histories of this definition are going to be restored.
        const probe = { kind: 'past', actor, name: '', data: new Uint8Array() } as const;
        if (await this.#isNeeded(probe, marker, comparison))
          await writer.clearHistories(target.nameOf(actor), histories);
      }
    const repairedKeys: string[] = [];
    const uncertainKeys: string[] = [];
    let count = 0;
    let skippedLetterCount = 0;
    for await (const item of items()) {
      const survivorAge = await this.#findSurvivorAge(item, marker, comparison, writer);
      if (survivorAge === 'unknown') uncertainKeys.push(keyOf(item.name));
      if (survivorAge !== 'older' && !(await this.#isNeeded(item, marker, comparison))) {
        const { letters } = comparison.stored.get(target.nameOf(item.actor));
        if (item.kind === 'letter' && !letters.get(item.name)?.has(hashOf(item.data))) skippedLetterCount++;
        continue;
      }
      await writer.write(item);
      if (!isCountedActor(item)) continue;
      count++;
      if (lostSources !== undefined) repairedKeys.push(item.kind === 'record' ? keyOf(item.name) : item.actor);
    }
    await writer.flush();
    if (lostSources === undefined) target.writeEntries(replaces);
    if (repairedKeys.length > 0)
      this.#settings.onWarning?.(
        `these actors were in lost storage and have returned to the backup, even if they were deleted since: ${formatKeys(repairedKeys)}`,
      );
    if (uncertainKeys.length > 0)
      this.#settings.onWarning?.(
        `these actors were in lost storage, but were left unchanged because they may be newer than the backup: ${formatKeys(uncertainKeys)}; --replace returns all actors to the backup`,
      );
    if (skippedLetterCount > 0)
      this.#settings.onWarning?.(
        `dead letters that only the backup has were not restored (${skippedLetterCount}), because their stream is in use and they may have been resent; --replace restores them`,
      );
    if (writer.excessLetterCount > 0)
      this.#settings.onWarning?.(
        `the target's dead-letter queue is full, so some dead letters were not restored (${writer.excessLetterCount}); keep the backup, which still has them`,
      );
    return count;
  }

  /** Compares an actor with its record in storage that has lost data. Returns undefined if there is no such record. */
  async #findSurvivorAge(
    item: StoredItem,
    { lostSources }: RestoreMarker,
    { stored }: Comparison,
    writer: RestoreWriter,
  ): Promise<RecordAge | undefined> {
    if (lostSources === undefined || item.kind !== 'record' || !isActorState(item)) return undefined;
    if (!stored.get(this.#target.nameOf(item.actor)).records.has(item.name)) return undefined;
    const data = await writer.readRecord(item);
    const age = data && compareWithBackup(data, item.data);
    if (age === undefined || age === 'notOlder') return age;
    return (await this.#target.wasLost(item, ownValue(lostSources, item.actor) ?? [])) ? age : undefined;
  }

  /** Whether an item must be written. Shard counts and the entries of `world.store` are restored separately. */
  async #isNeeded(
    item: StoredItem,
    { replaces, lostSources }: RestoreMarker,
    { stored }: Comparison,
  ): Promise<boolean> {
    const { kind, actor, name } = item;
    if (kind === 'shards' || kind === 'store' || kind === 'entry') return false;
    if (replaces) return true;
    // This is true for an existing actor, false for what is left of a deleted one, and undefined if there is no record.
    const isStoredActor = kind === 'record' ? stored.get(this.#target.nameOf(actor)).records.get(name) : undefined;
    // The remnant of a deleted actor must not replace a living one.
    if (lostSources === undefined) return !isStoredActor || isActorState(item);
    return isStoredActor === undefined && this.#target.wasLost(item, ownValue(lostSources, actor) ?? []);
  }
}
