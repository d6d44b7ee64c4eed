/**
 * Makes the state of a plain durable actor or a local singleton independent of the system's `name`. Its entries are
 * stored under its id, `<name>/<child name>`, so they move to the current name before it starts.
 *
 * Format: earlier releases could leave entries under several names. `holder.singleton.<child name>` then has the name
 * that is in use, and the entry `actor.<id>.chosen` keeps that name in use even while the actor has no state.
 */
import {
  damagedState,
  listOwnKeys,
  singletonNameOf,
  unknownProcessName,
} from '../../../storage/embedded/singletonStore.ts';
import { writeAll } from '../../../storage/embedded/storeAccess.ts';
import type { Store, StoreValue } from '../../../storage/store.ts';
import type { ProgramContext } from '../child/child.ts';
import { StateUnreadableError } from './durable.ts';

const holderPrefix = 'holder.singleton.';

/** A system scans its store only once, because it may start ten thousand durable actors. */
const storedNamesBySystem = new WeakMap<object, readonly string[]>();

const listStoredNames = (store: Store): readonly string[] => [
  ...new Set(store.keys('actor.').flatMap((key) => /^actor\.([^/]*)\//.exec(key)?.[1] ?? [])),
];

/** @throws StateUnreadableError if several former names have a state, and none is known to be the latest; StoreError */
export const adoptState = ({ id, world: { store }, reach }: ProgramContext): void => {
  const childName = singletonNameOf(id);
  const ownName = id.slice(0, id.indexOf('/'));
  const keysOf = (name: string): readonly string[] => listOwnKeys(store, `${name}/${childName}`);
  const storedNames = storedNamesBySystem.get(reach) ?? listStoredNames(store);
  storedNamesBySystem.set(reach, storedNames);
  const otherNames = storedNames.filter((name) => name !== ownName && keysOf(name).length > 0);
  if (otherNames.length === 0) return;

  const ownKeys = keysOf(ownName);
  const names = ownKeys.length === 0 ? otherNames : [ownName, ...otherNames];
  const holderKey = holderPrefix + childName;
  const formerName = names.length === 1 ? names[0] : store.get(holderKey);
  // The state to continue from: one that was restored from NATS, or else this name's own, or else the former name's.
  const source = [unknownProcessName, ownName, formerName].flatMap((wanted) =>
    names.filter((name) => name === wanted),
  )[0];
  if (source === undefined) {
    const choices = otherNames.map((name) => `name: '${name}'`).join(' or ');
    const advice = `Choose one by starting once with ${choices} in createSystem; any name then continues from it`;
    throw new StateUnreadableError(id, `the store has its states from several system names. ${advice}`);
  }
  const movedKeys = source === ownName ? [] : keysOf(source);
  const entries: Record<string, StoreValue> = {};
  for (const key of movedKeys)
    entries[`actor.${ownName}${key.slice(`actor.${source}`.length)}`] = store.get(key) ?? damagedState;
  if (otherNames.some((name) => name !== source))
    Object.assign(entries, { [holderKey]: ownName, [`actor.${id}.chosen`]: true });
  const replacedKeys = source === ownName ? [] : ownKeys.filter((key) => !(key in entries));
  // An unchanged store is not written, so that the actor can start on a full disk.
  if (Object.entries(entries).some(([key, value]) => store.get(key) !== value) || movedKeys.length > 0)
    writeAll(store, entries, [...movedKeys, ...replacedKeys]);
};
