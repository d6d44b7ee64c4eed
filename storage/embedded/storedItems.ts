/** Reads everything that durable actors have stored in a local store. */
import { encodeCbor } from '../../bus/codec.ts';
import type { SingletonItem, StoredItem } from '../actorStorage.ts';
import { encodeEntry } from '../entries.ts';
import type { Store } from '../store.ts';
import { splitWithToken } from '../tokens.ts';
import { deadLetterPrefix } from './deadLetterLog.ts';
import { historyPrefix } from './historyLog.ts';
import { duePrefix, recordPrefix } from './partition.ts';

export async function* readLocalItems(store: Pick<Store, 'get' | 'keys'>): AsyncGenerator<StoredItem> {
  for (const key of store.keys(historyPrefix)) {
    const [actor = '', name = ''] = splitWithToken(key.slice(historyPrefix.length, key.lastIndexOf('.')));
    const data = store.get(key);
    if (data instanceof Uint8Array) yield { kind: 'past', actor, name, data };
  }
  for (const key of store.keys(deadLetterPrefix)) {
    const [actor = '', , name = ''] = splitWithToken(key.slice(deadLetterPrefix.length));
    const data = store.get(key);
    if (data instanceof Uint8Array) yield { kind: 'letter', actor, name, data };
  }
  yield* readLocalStates(store);
}

/** Omits the dead letters and the history segments. */
export function* readLocalStates(store: Pick<Store, 'get' | 'keys'>): Generator<StoredItem> {
  for (const key of store.keys(recordPrefix)) {
    const [actor = '', name = ''] = splitWithToken(key.slice(recordPrefix.length));
    const [data, due] = [store.get(key), store.get(`${duePrefix}${actor}.${name}`)];
    const dueMs = typeof due === 'number' ? due : undefined;
    if (data instanceof Uint8Array) yield { kind: 'record', actor, name, data, dueMs };
  }
  yield* readSingletonItems(store);
}

/** A plain durable actor has the same entries as a singleton, so it is included too. */
function* readSingletonItems(store: Pick<Store, 'get' | 'keys'>): Generator<StoredItem> {
  const actors = new Map<string, Record<string, Uint8Array>>();
  for (const key of store.keys('actor.')) {
    const [, process, name, suffix] = /^actor\.([^/]*)\/([^.]+)(.*)$/s.exec(key) ?? [];
    const value = store.get(key);
    if (name === undefined || value === undefined) continue;
    const portable = `actor.${name}${suffix}`;
    const id = `${process}/${name}`;
    actors.set(id, { ...actors.get(id), [portable]: encodeEntry(id, portable, value) });
  }
  for (const [id, entries] of actors) {
    const [name = '', actor = ''] = id.split('/');
    yield { kind: 'singleton', actor, name, data: encodeCbor({ entries, inbox: [] } satisfies SingletonItem) };
  }
}
