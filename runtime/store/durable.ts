/**
 * Durable: an actor whose state survives its incarnation and its process. After each dispatch that changed it, the
 * state is stored, and the next incarnation starts from there (docs/durable.md). If a state cannot be restored, the
 * actor starts afresh, logs the reason and keeps the old state under another key.
 *
 * Price: pending delays are read from a private field of XState (`_scheduledEvents`); tests fail when a release
 * changes it.
 *
 * Format of the state of durable actors. Where: entry `actor.<id>` of a store. What: `{version, state: {value,
 * context, history, delayed, invoked}}`; `version` is that of the definition. An entry of `invoked` with `delayed` is
 * a spawned machine; version 0.1.0 has none. `actor.<id>.v<version>` is the state of a later version that was rolled
 * back.
 */
import { errorText, IsochronError } from '../../protocol/errors.ts';
import type { AnyDefinition } from '../define.ts';
import type { Engine } from '../engine.ts';
import { DefinitionError } from '../errors.ts';
import type { StoreValue, World } from '../world.ts';
import { differOnlyIn, type StateToRestore, type TakenState } from './machineState.ts';
import { countsRemaining, type DurableOptions, findUnrestorable, type PersistedState } from './restore.ts';
import { StoreError } from './storeErrors.ts';

/** The stored state of an actor cannot be used, and its definition does not want it to start without. */
class StateUnreadableError extends IsochronError {
  constructor(id: string, why: string) {
    super('STATE_UNREADABLE', 500, `'${id}' does not start without its state: ${why}`, { details: { id } });
  }
}

const keyPrefix = 'actor.';

/** The entry of the store under `actor.<id>`. */
interface DurableEntry {
  readonly version: number;
  readonly state: PersistedState;
}

/**
 * Saves the state of one incarnation for later ones, in the store (`durable`), with its supervisor (the remedy `resume`),
 * or both. Only actors with one of these have it.
 */
export class StateSaver {
  readonly #definition: AnyDefinition;
  readonly #world: Pick<World, 'store' | 'log' | 'metrics' | 'clock'>;
  readonly #durable: DurableState | undefined;
  readonly #tellSupervisor: ((state: PersistedState) => void) | undefined;
  #last: TakenState | undefined;

  constructor(
    definition: AnyDefinition,
    id: string,
    world: Pick<World, 'store' | 'log' | 'metrics' | 'clock'>,
    tellSupervisor: ((state: PersistedState) => void) | undefined,
  ) {
    const { name, durable } = definition;
    this.#definition = definition;
    this.#world = world;
    this.#durable = durable && new DurableState(name, id, durable, world);
    this.#tellSupervisor = tellSupervisor;
  }

  /** The state to start from: `restore`, or else the stored one. */
  first(restore: PersistedState | undefined): StateToRestore | undefined {
    const state = restore ?? this.#durable?.load();
    const { delays = {}, idempotent = [] } = this.#definition.restore ?? {};
    return state && { state, delays, idempotent };
  }

  /** The actor cannot start from that state. */
  reject(why: unknown): void {
    if (this.#durable !== undefined) {
      this.#durable.reject(why);
      return;
    }
    this.#world.log.warn('restore_failed', { why: errorText(why) });
    this.#world.metrics.count('restore_failures_total', { actor: this.#definition.name });
  }

  /** Saves a changed state after a dispatch. @throws DefinitionError when the state cannot be stored */
  dispatched(engine: Engine): void {
    const taken = engine.state.take(this.#last);
    if (taken === undefined || taken === this.#last) return;
    const { except = [] } = this.#definition.durable ?? {};
    const isStored = except.length > 0 && this.#last !== undefined && differOnlyIn(except, this.#last, taken);
    this.#save(engine, taken, isStored);
    this.#last = taken;
  }

  /** Before the end, saves the rest of each delay as of now. */
  ending(engine: Engine): void {
    if (this.#last === undefined || !countsRemaining(this.#definition.restore?.delays ?? {})) return;
    this.#save(engine, this.#last);
  }

  /** The last good state. */
  persist(engine: Engine): PersistedState | undefined {
    return this.#last && engine.state.persisted(this.#last, this.#definition.restore?.idempotent ?? []);
  }

  /** The actor ended by itself, so there is nothing to continue from. */
  forget(): void {
    this.#durable?.forget();
  }

  #save(engine: Engine, taken: TakenState, isStored = false): void {
    if ((isStored || this.#durable === undefined) && this.#tellSupervisor === undefined) return;
    const state = engine.state.persisted(taken, this.#definition.restore?.idempotent ?? []);
    if (!isStored) this.#durable?.save(state);
    this.#tellSupervisor?.(state);
  }
}

type DurableWorld = Pick<World, 'store' | 'log' | 'metrics' | 'clock'>;

/** The stored state of one actor. */
class DurableState {
  readonly #actor: string;
  readonly #key: string;
  readonly #options: DurableOptions;
  readonly #world: DurableWorld;
  #failing = false;

  constructor(actor: string, id: string, options: DurableOptions, world: DurableWorld) {
    this.#actor = actor;
    this.#key = `${keyPrefix}${id}`;
    this.#options = options;
    this.#world = world;
  }

  /** The state to start from; undefined if there is none or it does not fit. */
  load(): PersistedState | undefined {
    try {
      return this.#read();
    } catch (error) {
      this.reject(error);
      return undefined;
    }
  }

  /**
   * If the disk is full or fails, only the newest state is lost; the next change tries again.
   * @throws DefinitionError with the part of the state that is not plain data, or when it is too large for the store
   */
  save(state: PersistedState): void {
    const { version, except = [] } = this.#options;
    const kept = except.length === 0 ? state : { ...state, context: without(state.context, except) };
    const entry = { version, state: this.#storable(kept) };
    try {
      this.#world.store.put(this.#key, entry);
    } catch (error) {
      if (error instanceof StoreError && error.code === 'STORE_INVALID')
        throw this.#notPlain(`state: ${error.message.split(`${this.#key}: `).at(-1)}`);
      this.#notStored(error);
      return;
    }
    if (this.#failing) this.#world.log.info('store_recovered');
    this.#failing = false;
  }

  /** The actor has ended for good: the next one with this id starts afresh. */
  forget(): void {
    this.#quietly(() => this.#world.store.delete(this.#key));
  }

  /**
   * Logs why a state is not used, and keeps it under another key for inspection. That of a later version is kept for it,
   * too: the program may have been rolled back.
   * @throws StateUnreadableError if the actor is not to start without it
   */
  reject(why: unknown): void {
    const { clock, log, metrics, store } = this.#world;
    const text = errorText(why);
    if (this.#options.unreadable === 'refuse') throw new StateUnreadableError(this.#key.slice(keyPrefix.length), text);
    log.warn('restore_failed', { why: text, key: `${this.#key}.rejected` });
    metrics.count('restore_failures_total', { actor: this.#actor });
    this.#quietly(() => {
      const stored = store.get(this.#key) ?? null;
      const { version = 0 } = (stored ?? {}) as Partial<DurableEntry>;
      const isLater = stored !== null && version > this.#options.version;
      store.putAll({
        [`${this.#key}.rejected`]: { why: text, atMs: clock.now(), stored },
        ...(isLater && { [this.#keyOf(version)]: stored }),
      });
      store.delete(this.#key);
    });
  }

  #read(): PersistedState | undefined {
    const { store } = this.#world;
    const stored = this.#keptAside() ?? (store.get(this.#key) as Partial<DurableEntry> | undefined);
    if (stored === undefined) {
      // For a damaged entry the store logs the damage and returns nothing.
      if (store.keys(this.#key).includes(this.#key)) throw new Error('the stored state is damaged');
      return undefined;
    }
    return usableState(this.#options, stored);
  }

  #keyOf(version: number): string {
    return `${this.#key}.v${version}`;
  }

  /**
   * The state of this version, if an earlier version of the program has run since and has set it aside. It counts more
   * than what that one has stored.
   */
  #keptAside(): Partial<DurableEntry> | undefined {
    const { log, store } = this.#world;
    const key = this.#keyOf(this.#options.version);
    const kept = store.get(key);
    if (kept === undefined) return undefined;
    const between = store.get(this.#key);
    log.warn('state_resumed', { version: this.#options.version, key: `${this.#key}.rejected` });
    store.putAll({
      [this.#key]: kept,
      ...(between !== undefined && {
        [`${this.#key}.rejected`]: { why: 'an earlier version ran', atMs: this.#world.clock.now(), stored: between },
      }),
    });
    store.delete(key);
    return kept as Partial<DurableEntry>;
  }

  #storable(state: PersistedState): StoreValue {
    try {
      return storable(state, '');
    } catch (error) {
      if (!(error instanceof NotPlainError)) throw error;
      throw this.#notPlain(`${error.message.slice(1)}: durable state must be plain data`);
    }
  }

  #notPlain(message: string): DefinitionError {
    return new DefinitionError(this.#actor, 'durable', message);
  }

  #notStored(error: unknown): void {
    if (!(error instanceof StoreError)) throw error;
    const { log, metrics } = this.#world;
    metrics.count('store_failures_total', { code: error.code });
    if (!this.#failing) log.error('store_failed', { code: error.code, error: error.message });
    this.#failing = true;
  }

  #quietly(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#notStored(error);
    }
  }
}

/** The state in an entry, as this version of the definition has it. @throws Error that says why it cannot be used */
export const usableState = (options: DurableOptions, entry: Partial<DurableEntry>): PersistedState => {
  const state = migrated(options, entry);
  const fault = findUnrestorable(state);
  if (fault !== undefined) throw new Error(`the stored state ${fault}`);
  return state;
};

const migrated = (
  { version: wanted, migrate }: DurableOptions,
  { version, state }: Partial<DurableEntry>,
): PersistedState => {
  if (version === wanted) return state as PersistedState;
  if (!Number.isSafeInteger(version)) throw new Error('the stored state has no version');
  const versions = `of version ${version}, not ${wanted}`;
  if (migrate === undefined) throw new Error(`the stored state is ${versions}, and the definition has no \`migrate\``);
  try {
    return migrate(state as PersistedState, version as number);
  } catch (error) {
    throw new Error(`the stored state is ${versions}, and its migration failed: ${errorText(error)}`);
  }
};

const without = (context: unknown, fields: readonly string[]): object =>
  Object.fromEntries(Object.entries(context as object).filter(([field]) => !fields.includes(field)));

// ── Plain data ──────────────────────────────────────────────────────────────

class NotPlainError extends Error {}

/** Deepest nesting of a stored state; the store's own limit is slightly higher. It also ends cycles. */
const depthMax = 28;

/**
 * A copy that the store can hold. Leaves out undefined fields, because reading them gives the same.
 * @throws NotPlainError with the path of the first value that is not plain data
 */
export const storable = (value: unknown, path: string, depth = 0): StoreValue => {
  if (depth > depthMax) throw new NotPlainError(`${path} is nested more than ${depthMax} deep`);
  if (value === null || value instanceof Uint8Array) return value;
  switch (typeof value) {
    case 'string':
    case 'number':
    case 'bigint':
    case 'boolean':
      return value;
    case 'object':
      return Array.isArray(value) ? storableList(value, path, depth + 1) : storableFields(value, path, depth + 1);
    default:
      throw new NotPlainError(`${path} is ${typeof value}`);
  }
};

const storableList = (list: readonly unknown[], path: string, depth: number): StoreValue[] =>
  // `map` would skip holes.
  Array.from(list, (value, index) => storable(value, `${path}[${index}]`, depth));

const storableFields = (value: object, path: string, depth: number): StoreValue => {
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype && prototype !== null)
    throw new NotPlainError(`${path} is a ${value.constructor?.name ?? 'class'}`);
  const copy: Record<string, StoreValue> = {};
  for (const [field, part] of Object.entries(value)) {
    if (part !== undefined) copy[field] = storable(part, `${path}.${field}`, depth);
  }
  return copy;
};
