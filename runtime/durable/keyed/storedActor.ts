/** Reads the state of a keyed actor from its record, without running its machine. */
import { errorText } from '../../../protocol/errors.ts';
import { CborItem, toByteString } from '../../../storage/cborItem.ts';
import { checksumBytes, decodeEntry } from '../../../storage/entries.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { AnyDefinition } from '../../core/define.ts';
import type { PersistedState } from '../../core/persistedState.ts';
import { type MachineView, type VisibleState, viewOfStored } from '../../core/view.ts';
import { createActor, getStateNodes } from '../../core/xstate.ts';
import { decodeRecord, type KeyedRecord } from '../record.ts';
import { validateAndMigrate } from '../state/durable.ts';
import { Restoration, rootSnapshotOf } from '../state/restoration.ts';
import { decodeState, decodeValue, undefinedField } from '../state/values.ts';

export interface StoredActor extends VisibleState {
  readonly key: string;
  readonly status: 'active' | 'done';
  /** When the actor last received an external event, in Unix milliseconds. */
  readonly atMs: number | undefined;
}

interface StoredEntry {
  readonly version?: number;
  readonly state?: PersistedState;
}

/** Returns the entry of a record whose key has this suffix. */
export const entryOf = (
  { name }: AnyDefinition,
  token: string,
  { entries }: KeyedRecord,
  suffix = '',
): StoreValue | undefined => {
  const key = `actor.${name}/${token}${suffix}`;
  const entry = entries[key];
  return entry && decodeEntry(key, entry, () => {});
};
const stateEntryOf = (...of: readonly [AnyDefinition, string, KeyedRecord]) =>
  entryOf(...of) as StoredEntry | undefined;

/**
 * Returns the stored state, migrated to the definition's version if possible. It returns undefined if the record holds
 * only an outbox.
 */
export const toStoredActor = (
  definition: AnyDefinition,
  token: string,
  record: KeyedRecord,
): StoredActor | undefined => {
  const { key, done, senders } = record;
  const times = Object.values(senders).map(({ atMs }) => atMs);
  const atMs = times.length === 0 ? undefined : Math.max(...times);
  if (done !== undefined) return { ...(decodeValue(done) as VisibleState), key, status: 'done', atMs };
  const entry = stateEntryOf(definition, token, record);
  if (entry?.state === undefined) return undefined;
  const { value, context } = migrateIfPossible(definition, entry.state, entry);
  return { key, status: 'active', value, context, atMs };
};

/** Like `toStoredActor`, but returns the state as callers see it. */
export const storedView = (definition: AnyDefinition, token: string, record: KeyedRecord): MachineView | undefined => {
  const actor = toStoredActor(definition, token, record);
  return actor && { ...viewOfStored(definition.machine, actor, actor.status), version: record.version ?? 0 };
};

/** The fields of an actor that appear in a list. */
export interface ListedActor extends Pick<StoredActor, 'key' | 'value' | 'atMs'> {
  /** The context fields that are listed in `durable.index`. */
  readonly fields: Readonly<Record<string, unknown>>;
}

/**
 * Returns a reader for lists of up to 100,000 actors. It decodes only the listed fields, and leaves checksums to the
 * store or the server. The reader throws if a record is damaged.
 */
export const createListReader = (
  definition: AnyDefinition,
): ((token: string, data: Uint8Array) => ListedActor | undefined) => {
  const { name, durable } = definition;
  const { index = [], version } = durable ?? {};
  const prefix = `actor.${name}/`;
  const names = index.map((field) => [field, toByteString(field)] as const);
  return (token, data) => {
    const record = new CborItem(data);
    const [done, entries] = [record.field('done'), record.field('entries')];
    if (entries === undefined) throw new Error('this is not the record of an actor');
    const entry = done ?? entries.field(prefix, token)?.within(checksumBytes);
    const state = done ?? entry?.field('state');
    if (entry === undefined || state === undefined) return undefined;
    const key = token.includes('=') ? String(record.field('key')?.decode()) : token;
    const atMs = lastEventTimeMs(record);
    const fields: Record<string, unknown> = {};
    if (done === undefined && version !== undefined && entry.field('version')?.decode() !== version) {
      const stored = entry.decode() as Required<StoredEntry>;
      const { value, context } = migrateIfPossible(definition, stored.state, stored);
      for (const field of index) fields[field] = (context as Readonly<Record<string, unknown>> | undefined)?.[field];
      return { key, value, fields, atMs };
    }
    const context = state.field('context');
    for (const [field, inRecord] of names)
      fields[field] = decodeContextField(state, field, context?.field(inRecord)?.decode());
    return { key, value: state.field('value')?.decode(), fields, atMs };
  };
};

/** The `undefined` fields inside an object are listed at the top of its state. */
const decodeContextField = (state: CborItem, field: string, stored: unknown): unknown => {
  if (typeof stored !== 'object') return stored;
  const paths = state.field(undefinedField)?.decode() ?? [];
  return decodeState({ context: { [field]: stored }, [undefinedField]: paths }).context[field];
};

const lastEventTimeMs = (record: CborItem): number | undefined => {
  let lastMs: number | undefined;
  for (const sender of record.field('senders')?.values() ?? [])
    lastMs = Math.max(lastMs ?? 0, Number(sender.field('atMs')?.decode()));
  return lastMs;
};

const migrateIfPossible = ({ durable }: AnyDefinition, state: PersistedState, entry: StoredEntry): PersistedState => {
  if (durable === undefined || entry.version === durable.version) return decodeState(state);
  try {
    return validateAndMigrate(durable, entry);
  } catch {
    return decodeState(state);
  }
};

/** Returns why a stored actor could not resume with this definition, or undefined if it could. */
export const findIncompatibility = (definition: AnyDefinition, token: string, data: Uint8Array): string | undefined => {
  const { durable = { version: 0 }, machine, restore } = definition;
  try {
    const record = decodeRecord(data);
    const entry = record.done === undefined ? stateEntryOf(definition, token, record) : undefined;
    if (entry === undefined) return undefined;
    const { version = 0 } = entry;
    if (version > durable.version) return `the stored state is of the later version ${version}, not ${durable.version}`;
    const state = validateAndMigrate(durable, entry);
    const { idempotent = [] } = restore ?? {};
    const root = createActor(machine, { snapshot: rootSnapshotOf(machine, state) });
    const { status, error } = root.getSnapshot() as MachineView;
    if (status === 'error') return errorText(error);
    // This checks the states of the child machines, and starts nothing.
    new Restoration(root, { state, delays: {}, idempotent });
    return findMissingDelay(definition, state);
  } catch (error) {
    return errorText(error);
  }
};

/** A delay that was added after the actor entered its state never starts, so the actor would silently wait forever. */
const findMissingDelay = ({ machine }: AnyDefinition, { value, delayed }: PersistedState): string | undefined => {
  const running = new Set(delayed.map(({ event }) => event.type));
  // A delay with a guard or without a target may already have fired.
  for (const node of getStateNodes(machine.root, value as never))
    for (const { delay, eventType, guard, target } of node.after)
      if (guard === undefined && target !== undefined && !running.has(eventType))
        return `the delay '${String(delay)}' of the state '${node.path.join('.')}' would never end: it is new, so add it to \`delayed\``;
  return undefined;
};
