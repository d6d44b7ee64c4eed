/**
 * Reads everything that durable actors have stored in a local store, for example to back it up. In the items, `actor`
 * is the kind of actor, and `name` is the encoded key of a keyed actor or the process name of a singleton.
 */
import { encodeCbor } from '../../bus/codec.ts';
import type { SingletonItem, StoredItem } from '../actorStorage.ts';
import { unreadableRecord } from '../distributed/layout.ts';
import { encodeEntry, encodeValidEntry } from '../entries.ts';
import { restoreMarkerKey } from '../restoreMarker.ts';
import type { Store } from '../store.ts';
import { duePrefix } from '../store.ts';
import { pageToken, splitKeepingTokenIntact } from '../tokens.ts';
import { deadLetterPrefix } from './deadLetterLog.ts';
import { historyPrefix } from './historyLog.ts';
import { recordPrefix, toStoreKey } from './partition.ts';
import { damagedState } from './singletonStore.ts';
import { getOr, readKeyBatches } from './storeAccess.ts';

type ReadableStore = Pick<Store, 'get' | 'getOr' | 'keys'>;

/** Yields the history segments (`past`), the dead letters (`letter`) and then the states of all actors. */
export async function* readLocalItems(store: ReadableStore): AsyncGenerator<StoredItem> {
  for (const key of store.keys(historyPrefix)) {
    const [actor = '', name = ''] = splitKeepingTokenIntact(key.slice(historyPrefix.length, key.lastIndexOf('.')));
    const data = store.get(key);
    if (data instanceof Uint8Array) yield { kind: 'past', actor, name, data };
  }
  for (const key of store.keys(deadLetterPrefix)) {
    const [actor = '', , name = ''] = splitKeepingTokenIntact(key.slice(deadLetterPrefix.length));
    const data = store.get(key);
    if (data instanceof Uint8Array) yield { kind: 'letter', actor, name, data };
  }
  yield* readLocalStates(store);
}

/** Yields the stored states of all actors, without their dead letters and history segments. */
export function* readLocalStates(store: ReadableStore): Generator<StoredItem> {
  for (const key of store.keys(recordPrefix)) {
    const [actor = '', name = ''] = splitKeepingTokenIntact(key.slice(recordPrefix.length));
    const data = store.get(key);
    const dueEntry = getOr(store, `${duePrefix}${actor}.${name}`, 0);
    const item = { kind: 'record', actor, name, dueMs: typeof dueEntry === 'number' ? dueEntry : undefined } as const;
    const readPage = (slot: number) => store.get(toStoreKey(actor, pageToken(name, slot))) as Uint8Array | undefined;
    if (data instanceof Uint8Array) yield { ...item, data, readPage };
    else yield { ...item, data: unreadableRecord, damage: 'its record is damaged' };
  }
  yield* readSingletonItems(store);
}

/** Whether the store holds keyed actors or jobs with this name, or the singleton under any process name. */
export const hasLocalData = (
  store: Store,
  { kind, name }: { readonly kind: string; readonly name: string },
): boolean => {
  if (kind === 'singleton') return store.keys('actor.').some((key) => /\/([^.]*)/.exec(key)?.[1] === name);
  const [firstKeys] = readKeyBatches(store, `${recordPrefix}${name}.`, 1);
  return firstKeys !== undefined;
};

/** The keys that hold actors, which other kinds of items cover, and the runtime's bookkeeping about them. */
const runtimeKeyPattern =
  /^(?:keyed|keyed-due|pg|past|past-swept|letter|letters|clock\.keyed|holder\.(?:keyed|singleton))\.|^actor\.[^/]*\/[^.]/;

/** Returns the keys that actors have written to `world.store` outside their records. */
export const listApplicationKeys = (store: ReadableStore): readonly string[] =>
  store.keys('').filter((key) => !runtimeKeyPattern.test(key) && key !== restoreMarkerKey);

/**
 * Checks whether the store belongs to a cluster node. Its entries include the node's secret keys, its term and its
 * revocations, which must neither leave it in a backup of actors nor return to an earlier state.
 */
export const isNodeStore = (store: ReadableStore): boolean =>
  ['epoch.record', 'election.term'].some((key) => store.keys(key).includes(key));

/** Yields a `store` item that marks the source as a local store, and then the entries of `listApplicationKeys`. */
export function* readApplicationEntries(store: ReadableStore): Generator<StoredItem> {
  if (isNodeStore(store)) return;
  yield { kind: 'store', actor: '', name: '', data: new Uint8Array() };
  for (const name of listApplicationKeys(store)) {
    const value = store.get(name);
    const item = { kind: 'entry', actor: '', name } as const;
    if (value === undefined) yield { ...item, data: new Uint8Array(), damage: 'this entry of the store is damaged' };
    else yield { ...item, data: encodeValidEntry(name, name, value, Number.POSITIVE_INFINITY) };
  }
}

/** Yields the states of singletons, and those of plain durable actors, which are stored under the same kind of key. */
function* readSingletonItems(store: ReadableStore): Generator<StoredItem> {
  const damagedIds = new Set<string>();
  const entriesById = new Map<string, Record<string, Uint8Array>>();
  for (const key of store.keys('actor.')) {
    // The key is `actor.<process>/<name>`, with a suffix for any entry other than the state.
    const [, processName, name, suffix] = /^actor\.([^/]*)\/([^.]+)(.*)$/s.exec(key) ?? [];
    // A damaged state stays present but unreadable, as it is for the running actor.
    const value = suffix === '' ? getOr(store, key, damagedState) : store.get(key);
    if (name === undefined || value === undefined) continue;
    const portableKey = `actor.${name}${suffix}`;
    const id = `${processName}/${name}`;
    if (value === damagedState) damagedIds.add(id);
    entriesById.set(id, { ...entriesById.get(id), [portableKey]: encodeEntry(id, portableKey, value) });
  }
  for (const [id, entries] of entriesById) {
    const name = id.slice(0, id.indexOf('/'));
    const actor = id.slice(name.length + 1);
    yield {
      kind: 'singleton',
      actor,
      name,
      data: encodeCbor({ entries, inbox: [] } satisfies SingletonItem),
      ...(damagedIds.has(id) && { damage: 'its state is damaged' }),
    };
  }
}
