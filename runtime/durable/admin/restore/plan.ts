/**
 * Compares a backup with the target of a restore, and refuses what the operator has not asked for.
 *
 * An `Inventory` lists what either side contains, by definition name (`actor`). Its `records` map each escaped key
 * (`token`) to true for an actor, and to false for what is left of a deleted one.
 */
import { compareBytes } from '../../../../protocol/bytes.ts';
import { IsochronError } from '../../../../protocol/errors.ts';
import { unknownProcessName } from '../../../../storage/embedded/singletonStore.ts';
import { keyOf } from '../../record.ts';
import { DefinitionInventory, type Inventory } from './inventory.ts';
import type { RestoreTarget } from './target.ts';

const keysShownMax = 20;

export const formatKeys = (keys: readonly string[]): string =>
  keys.slice(0, keysShownMax).join(', ') +
  (keys.length > keysShownMax ? ` and ${keys.length - keysShownMax} more` : '');

class ActorsExistError extends IsochronError {
  constructor(location: string, keys: readonly string[]) {
    const message = `${location} already has a state for ${keys.length} of these keys: ${formatKeys(keys)}`;
    super('STATES_THERE', 409, message, { details: { place: location, count: keys.length } });
  }
}

class ExtraActorsError extends IsochronError {
  constructor(location: string, keys: readonly string[]) {
    super(
      'EXTRA_ACTORS',
      409,
      `returning ${location} to the backup would delete the actors that the backup lacks: ${formatKeys(keys)}. ` +
        'Add --delete-extra to delete them',
      { details: { place: location, count: keys.length } },
    );
  }
}

export class Comparison {
  /** What the target had before this run. */
  readonly stored: Inventory;
  readonly #backup: Inventory;
  /** The backup's definitions, by their names in the target. */
  readonly #definitions = new Map<string, DefinitionInventory>();

  constructor(backup: Inventory, stored: Inventory, target: Pick<RestoreTarget, 'nameOf'>) {
    this.stored = stored;
    this.#backup = backup;
    for (const [actor, definition] of backup.definitions)
      if (definition.records.size + definition.singletons.size > 0)
        this.#definitions.set(target.nameOf(actor), definition);
  }

  /** Returns what the backup has of a definition in the target. */
  backupOf(actor: string): DefinitionInventory {
    return this.#definitions.get(actor) ?? new DefinitionInventory();
  }

  /** @throws if the target has any of the backup's actors, or another value for one of its entries */
  checkAbsent(location: string): void {
    const keys: string[] = [];
    for (const [actor, { records, singletons }] of this.#definitions) {
      const stored = this.stored.get(actor);
      for (const [token, isActor] of records) if (isActor && stored.records.get(token)) keys.push(keyOf(token));
      // A singleton or plain actor is the same actor under every process name.
      if (singletons.size > 0 && stored.singletons.size > 0) keys.push(actor);
    }
    for (const [key, entry] of this.#backup.entries ?? [])
      if (compareBytes(this.stored.entries?.get(key) ?? entry, entry) !== 0) keys.push(key);
    if (keys.length > 0) throw new ActorsExistError(location, keys);
  }

  /** @throws if the target has actors that the backup lacks */
  checkNoExtraActors(location: string): void {
    const keys: string[] = [];
    for (const [actor, { records, singletons }] of this.stored.definitions) {
      const backup = this.backupOf(actor);
      for (const [token, isActor] of records)
        if (isActor && !backup.records.get(token)) keys.push(`${actor} '${keyOf(token)}'`);
      for (const name of singletons.keys())
        if (backup.singletons.size === 0) keys.push(name === unknownProcessName ? actor : `${name}/${actor}`);
    }
    if (keys.length > 0) throw new ExtraActorsError(location, keys);
  }
}
