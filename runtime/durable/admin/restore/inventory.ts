/** Lists what a backup or the target of a restore contains, so that the two can be compared before any write. */

import { decodeCbor } from '../../../../bus/codec.ts';
import { toHex, utf8 } from '../../../../protocol/bytes.ts';
import { sha256 } from '../../../../protocol/crypto.ts';
import type { SingletonItem, StoredItem } from '../../../../storage/actorStorage.ts';
import { type Claim, decodeClaims } from '../../../../storage/distributed/claims.ts';
import { namespaceOf } from '../../../../storage/distributed/layout.ts';
import { isActorState } from '../backup.ts';

/** The items of one actor definition. Those of keyed actors are indexed by token, which is the actor's escaped key. */
export class DefinitionInventory {
  /** Whether each record holds an actor, as opposed to the remnant of a deleted one. */
  readonly records = new Map<string, boolean>();
  /** The singleton's entries, by the name of its process. */
  readonly singletons = new Map<string, SingletonItem['entries']>();
  /** The hashes of each actor's dead letters. */
  readonly letters = new Map<string, Set<string>>();
  /** The tokens of the actors that have history segments. */
  readonly histories = new Set<string>();
  shardCount: number | undefined;
  /** The size of the largest record, dead letter or history segment. */
  itemBytesMax = 0;
}

export const hashOf = (data: Uint8Array): string => toHex(sha256(data));

export class Inventory {
  readonly definitions = new Map<string, DefinitionInventory>();
  /** The encoded entries of `world.store`. Undefined unless the items are from a database and list them all. */
  entries: Map<string, Uint8Array> | undefined;
  /** The definitions that a namespace has adopted from another one. */
  readonly claims: Claim[] = [];
  /** A hash of all items, by which a repeated restore recognises the same backup. */
  id = '';

  static async of(items: AsyncIterable<StoredItem>): Promise<Inventory> {
    const inventory = new Inventory();
    let hash: Uint8Array = new Uint8Array();
    for await (const item of items) {
      hash = sha256(hash, utf8(`${item.kind} ${item.actor} ${item.name} `), item.data);
      inventory.#add(item);
    }
    inventory.id = toHex(hash);
    return inventory;
  }

  get namespaces(): readonly string[] {
    return [...new Set([...this.definitions.keys()].map(namespaceOf))];
  }

  /** The keyed definitions and job pools. */
  get shardedActors(): readonly string[] {
    return [...this.definitions].flatMap(([actor, { records, shardCount }]) =>
      records.size > 0 || shardCount !== undefined ? actor : [],
    );
  }

  /** Returns an empty inventory for an unknown definition. */
  get(actor: string): DefinitionInventory {
    return this.definitions.get(actor) ?? new DefinitionInventory();
  }

  #add(item: StoredItem): void {
    const { kind, actor, name, data } = item;
    if (kind === 'store') this.entries ??= new Map();
    if (kind === 'entry') this.entries?.set(name, data);
    if (kind === 'store' || kind === 'entry') return;
    const definition = this.get(actor);
    this.definitions.set(actor, definition);
    if (kind === 'shards')
      this.claims.push(...decodeClaims(data).map((claim) => ({ ...claim, storedIn: namespaceOf(actor) })));
    if (kind === 'singleton') {
      const { entries, inbox } = decodeCbor(data) as SingletonItem;
      if (Object.keys(entries).length + inbox.length > 0) definition.singletons.set(name, entries);
      return;
    }
    definition.itemBytesMax = Math.max(definition.itemBytesMax, data.length);
    if (kind === 'record') definition.records.set(name, isActorState(item));
    else if (kind === 'past') definition.histories.add(name);
    else if (kind === 'shards') definition.shardCount = Number(name);
    else definition.letters.set(name, (definition.letters.get(name) ?? new Set<string>()).add(hashOf(data)));
  }
}
