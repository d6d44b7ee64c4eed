/**
 * Reads the state of a keyed actor from its record, without running its machine. The record's entries are named after
 * the actor's *token*, which is its escaped key.
 *
 * To *match* a state is to migrate it and compare it with the current machine (evolution/matchStored.ts). The result is
 * cached under a *shape key*, which describes the state's structure without the actor's own data.
 */
import { isDeepStrictEqual } from 'node:util';
import { CborItem, toByteString } from '../../../../storage/cborItem.ts';
import { checksumBytes, decodeEntry, isEntryIntact } from '../../../../storage/entries.ts';
import type { Store, StoreValue } from '../../../../storage/store.ts';
import type { AnyDefinition } from '../../../core/definition/define.ts';
import { type Finding, findBlockingFinding } from '../../../core/evolution/findings.ts';
import {
  type MatchedDefinition,
  matchFinalState,
  matchForRestore,
  type StateEntry,
  type StoredFinalState,
} from '../../../core/evolution/matchStored.ts';
import { outlinePrefixOf } from '../../../core/evolution/outline.ts';
import { type TaskKeys, taskKeysSuffix } from '../../../core/evolution/taskKeys.ts';
import { unnumberedLife, withLife } from '../../../core/machine/life.ts';
import type { PersistedState } from '../../../core/machine/persistedState.ts';
import { type MachineView, storedStateToView, type VisibleState } from '../../../core/machine/view.ts';
import type { KeyStatus } from '../../../core/messaging/keyedActors.ts';
import { versionOf } from '../../../core/state/finished.ts';
import { collectChildren } from '../../../core/state/storedTree.ts';
import { decodeState, decodeValue, undefinedField } from '../../../core/state/values.ts';
import { decodeRecord, type KeyedRecord } from '../../record.ts';

export interface StoredActor extends VisibleState {
  readonly key: string;
  readonly status: 'active' | 'done';
  /** When the actor last handled an event or changed its state, in Unix milliseconds. */
  readonly atMs: number | undefined;
}

export interface NamedDefinition extends MatchedDefinition {
  readonly name: string;
  readonly every?: object | undefined;
}

/** Reads a record's entries like a store. A damaged entry counts as missing. */
export const entriesOf = ({ entries }: KeyedRecord): Pick<Store, 'get'> => ({
  get: (key) => entries[key] && decodeEntry(key, entries[key], () => {}),
});

/** Returns the entry of a record whose key has this suffix. */
export const readRecordEntry = (
  { name }: NamedDefinition,
  token: string,
  record: KeyedRecord,
  suffix = '',
): StoreValue | undefined => entriesOf(record).get(`actor.${name}/${token}${suffix}`);

/**
 * Whether a record seems to hold no actor only because the key of its state is damaged. An entry's checksum covers its
 * key, which tells such a record from one that holds just an outbox.
 */
export const hasDamagedStateKey = ({ name }: NamedDefinition, token: string, record: KeyedRecord): boolean =>
  (record.done ?? record.remnant ?? record.entries[`actor.${name}/${token}`]) === undefined &&
  Object.entries(record.entries).some(([key, entry]) => !isEntryIntact(key, entry));

/**
 * The result of comparing a record with the current machine. The state is migrated to the current version if it is
 * compatible.
 */
export interface RecordMatch {
  readonly findings: readonly Finding[];
  /** The state of an actor that has not finished. */
  readonly running?: PersistedState | undefined;
  /** The final state of an actor that has finished. */
  readonly done?: VisibleState;
  /** The added context fields whose values differ in each match, because they are not stored yet. */
  readonly computed?: Fields | undefined;
}

/** Migrates a record's state in memory, and lists what keeps it from fitting the current machine (`findings`). */
export const matchRecord = (
  definition: NamedDefinition,
  token: string,
  record: KeyedRecord,
  matchState = matchForRestore,
): RecordMatch => {
  if (record.done !== undefined) {
    const { state, ...match } = matchFinalState(definition, decodeValue(record.done) as StoredFinalState);
    return { ...match, done: state };
  }
  const readEntry = () => readRecordEntry(definition, token, record) as Partial<StateEntry> | undefined;
  const entry = readEntry();
  if (entry === undefined)
    return `actor.${definition.name}/${token}` in record.entries || hasDamagedStateKey(definition, token, record)
      ? { findings: [{ severity: 'unreadable', why: 'the stored state is damaged' }] }
      : { findings: [] };
  const keys = readRecordEntry(definition, token, record, taskKeysSuffix) as TaskKeys | undefined;
  const { state, ...match } = matchState(definition, entry, keys);
  // A failed migration may have changed the entry in place, so it is decoded again.
  return { ...match, running: state ?? decodeState(readEntry()?.state) };
};

/** A reader that stores nothing must not show a value that the actor will not keep. */
const withoutFields = (context: unknown, omitted: Fields | undefined): unknown =>
  omitted === undefined
    ? context
    : Object.fromEntries(Object.entries(context as Fields).filter(([name]) => !Object.hasOwn(omitted, name)));

/**
 * Returns the stored state, migrated to the definition's version if possible. It returns undefined if the record holds
 * only an outbox.
 */
export const toStoredActor = (
  definition: AnyDefinition,
  token: string,
  record: KeyedRecord,
  { done, running, computed }: RecordMatch = matchRecord(definition, token, record),
): StoredActor | undefined => {
  const { key, senders } = record;
  const times = Object.values(senders).map(({ atMs }) => atMs);
  const atMs = record.atMs ?? (times.length === 0 ? undefined : Math.max(...times));
  if (done !== undefined) return { ...done, context: withoutFields(done.context, computed), key, status: 'done', atMs };
  return (
    running && { key, status: 'active', value: running.value, context: withoutFields(running.context, computed), atMs }
  );
};

/** Like `toStoredActor`, but returns the state as callers see it. */
export const storedView = (
  definition: AnyDefinition,
  token: string,
  record: KeyedRecord,
  match?: RecordMatch,
): MachineView | undefined => {
  const actor = toStoredActor(definition, token, record, match);
  const { version = 0, life = unnumberedLife } = record;
  return actor && withLife({ ...storedStateToView(definition.machine, actor, actor.status), version }, life);
};

/** The fields of an actor that appear in a list. */
export interface ListedActor extends Pick<StoredActor, 'key' | 'value' | 'atMs'> {
  readonly status: KeyStatus;
  /** Set if the state records a task that has failed and will not run again by itself. */
  readonly hasAbandonedTask?: true;
  /** The context fields that are listed in `durable.index`. */
  readonly fields: Readonly<Record<string, unknown>>;
}

/**
 * Returns a reader for lists of millions of actors. It decodes only the listed fields, and leaves checksums to the
 * store or the server. The reader throws if a record is damaged.
 */
export const createListReader = (
  definition: AnyDefinition,
): ((token: string, data: Uint8Array) => ListedActor | undefined) => {
  const { name, durable } = definition;
  const { index = [] } = durable ?? {};
  /**
   * The shapes of states that are known to fit the current machine unchanged. Thousands of actors share a shape, so
   * each shape is checked only once.
   */
  const compatibleShapeKeys = new Set<string>();
  const prefix = `actor.${name}/`;
  const names = index.map((field) => [field, toByteString(field)] as const);
  return (token, data) => {
    const record = new CborItem(data);
    const done = record.field('done');
    const entries = record.field('entries');
    if (entries === undefined) throw new Error('this is not the record of an actor');
    const entry = done ?? entries.field(prefix, token)?.within(checksumBytes);
    if (entry === undefined && record.field('remnant') !== undefined) return undefined;
    if (entry === undefined && !hasDamagedStateKey(definition, token, decodeRecord(data))) return undefined;
    const state = done ?? entry?.field('state');
    if (entry === undefined || state === undefined) throw new Error('the stored state is damaged');
    // Only an escaped or hashed token contains `=`. Any other token is the key itself.
    const key = token.includes('=') ? String(record.field('key')?.decode()) : token;
    const atMs = lastChangeTimeMs(record);
    const fields: Record<string, unknown> = {};
    const value = state.field('value')?.decode();
    const status = done === undefined ? 'active' : 'done';
    const context = state.field('context');
    for (const [field, encodedName] of names)
      fields[field] = decodeContextField(state, field, context?.field(encodedName)?.decode());
    const listedActor: ListedActor = { key, value, status, fields, atMs };
    const shapeKey = shapeKeyOf(entry, state, listedActor);
    if (compatibleShapeKeys.has(shapeKey)) return listedActor;
    const matchedActor = { ...listedActor, ...matchListedActor(definition, token, data) };
    const isUnchanged = hasCurrentVersion(definition, entry, state) && isDeepStrictEqual(matchedActor, listedActor);
    if (isUnchanged && compatibleShapeKeys.size < shapeKeysMax) compatibleShapeKeys.add(shapeKey);
    return matchedActor;
  };
};

type Fields = Readonly<Record<string, unknown>>;

/** The slow path of a list: it decodes and matches the whole record, and returns the fields that this may change. */
const matchListedActor = (definition: AnyDefinition, token: string, data: Uint8Array): Partial<ListedActor> => {
  const { findings, running, done, computed } = matchRecord(definition, token, decodeRecord(data));
  const { value = null, context: fullContext } = done ?? running ?? {};
  const context = withoutFields(fullContext, computed);
  const fields: Record<string, unknown> = {};
  for (const field of definition.durable?.index ?? []) fields[field] = (context as Fields | undefined)?.[field];
  return {
    value,
    fields,
    ...(findBlockingFinding(findings) && { status: 'unreadable' }),
    ...(running !== undefined && hasAbandonedTask(running) && { hasAbandonedTask: true }),
  };
};

/** A task whose error the machine has handled records no failure. */
const hasAbandonedTask = (state: PersistedState): boolean =>
  [...collectChildren(state).values()].some(({ hasFailed, failure }) => hasFailed === true || failure !== undefined);

const shapeKeysMax = 10_000;
/** The fields of a stored state that enter its shape key, without the nested `perActorFields`. */
const shapeKeyFields = ['history', 'invoked', 'finished', 'timers', 'spent'];
const perActorFields = new Set([
  'input',
  'output',
  'error',
  'dueMs',
  'delayMs',
  'leftMs',
  'rewoundFromMs',
  'retry',
  'resumption',
]);

/**
 * Returns a cache key for a state's structure. Current-version states with the same key are equally compatible with the
 * machine.
 */
const shapeKeyOf = (entry: CborItem, state: CborItem, { status, value, fields }: ListedActor): string => {
  const absentFields = Object.keys(fields).filter((field) => fields[field] === undefined);
  let outline = `${status} ${entry.field('version')?.decode()} ${JSON.stringify(value)} ${absentFields}`;
  outline += `${state.field('fields')?.decode()} ${state.field('outline')?.decode()}`;
  // Read only the identifying fields of timers. Most actors have timers, and decoding them in full is several times
  // slower.
  for (const timer of state.field('delayed')?.items() ?? [])
    outline += ` ${timer.field('origin')?.decode() || timer.field('event')?.field('type')?.decode()}`;
  for (const name of shapeKeyFields) {
    const part = state.field(name);
    if (part !== undefined && !part.isEmpty) outline += name + JSON.stringify(part.decode(), withoutActorData);
  }
  return outline;
};

/** A `JSON.stringify` replacer that omits the values that differ between actors of the same shape. */
const withoutActorData = (name: string, part: unknown): unknown => {
  if (name === 'event') return (part as Fields).type;
  if (name === 'context') return Object.keys(part ?? {});
  return perActorFields.has(name) || typeof part === 'bigint' ? undefined : part;
};

/**
 * Whether a state was stored with the current version and context fields. If so, its compatibility can be checked
 * without decoding its context.
 */
const hasCurrentVersion = (definition: AnyDefinition, entry: CborItem, state: CborItem): boolean => {
  const { version, fields } = versionOf(definition);
  const outlinePrefix = outlinePrefixOf(definition.machine, definition.durable?.except);
  return (
    (entry.field('version')?.decode() ?? version) === version &&
    (state.field('fields')?.decode() ?? fields) === fields &&
    String(state.field('outline')?.decode() ?? outlinePrefix).startsWith(outlinePrefix)
  );
};

/**
 * Decodes one context field. Its nested `undefined` values are restored from the list of paths that is stored with the
 * state.
 */
const decodeContextField = (state: CborItem, field: string, stored: unknown): unknown => {
  if (typeof stored !== 'object') return stored;
  const paths = state.field(undefinedField)?.decode() ?? [];
  return decodeState({ context: { [field]: stored }, [undefinedField]: paths }).context[field];
};

/** A record that release 0.10 or earlier has written has only the times of its senders' last events. */
const lastChangeTimeMs = (record: CborItem): number | undefined => {
  const changedMs = record.field('atMs');
  if (changedMs !== undefined) return Number(changedMs.decode());
  let lastMs: number | undefined;
  for (const sender of record.field('senders')?.values() ?? [])
    lastMs = Math.max(lastMs ?? 0, Number(sender.field('atMs')?.decode()));
  return lastMs;
};
