/**
 * Facts are node-local publish/subscribe with retained values. One actor publishes a fact and others subscribe to it.
 * Because the last value is retained, the start order does not matter. Facts do not use NATS, so they work without a
 * server.
 */

import { isBytes, isPlainObject } from '../../../protocol/valueTypes.ts';
import { checkOptions } from '../../options/check.ts';
import { optionTable } from '../../options/table.ts';

/**
 * A fact is a named, typed value that one actor publishes (`states`) and other actors on the same node subscribe to
 * (`hears`). Its last value is retained, so late subscribers receive it too. Create one with `fact()`.
 */
export interface Fact<T> {
  /** The name under which the value is published. */
  readonly name: string;
  /** Compares two values. A value that equals the previous one is not published. */
  readonly same: (a: T, b: T) => boolean;
  /** Computes the value to publish when the publishing actor exits. If undefined, the last value is retained. */
  readonly orphaned: ((last: T) => T) | undefined;
}

export interface FactOptions<T> {
  /** Compares two values, to suppress duplicates. Default: shallow equality. */
  readonly same?: (a: T, b: T) => boolean;
  /** Computes the value to publish when the publishing actor exits. Default: the last value is retained. */
  readonly orphaned?: (last: T) => T;
}

/**
 * Declares a fact: a retained value that one actor publishes and other actors on the same node subscribe to. Name it
 * `<feature>.<fact>`. Its values must be plain data.
 */
export const fact = <T>(name: string, options: FactOptions<T> = {}): Fact<T> => {
  checkOptions(name, options, optionTable.fact);
  const { same = shallowEqual, orphaned } = options;
  return { name, same, orphaned };
};

/**
 * Returns whether a value can be compared by its own properties. Dates, maps, sets and other class instances cannot,
 * because they may hold internal data.
 */
const isComparableByKeys = (value: unknown): value is Readonly<Record<string, unknown>> =>
  isPlainObject(value) || Array.isArray(value) || isBytes(value);

const shallowEqual = (a: unknown, b: unknown): boolean => {
  if (Object.is(a, b)) return true;
  if (!isComparableByKeys(a) || !isComparableByKeys(b) || Array.isArray(a) !== Array.isArray(b)) return false;
  const keys = Object.keys(a);
  if (keys.length !== Object.keys(b).length) return false;
  return keys.every((key) => Object.hasOwn(b, key) && Object.is(a[key], b[key]));
};

type FactListener = (value: unknown) => void;

/** Read-only access to a node's facts. */
export interface FactReader {
  /** Returns the last published value, or undefined if there is none yet. */
  get<T>(fact: Fact<T>): T | undefined;
}

export class FactBoard implements FactReader {
  readonly #values = new Map<string, unknown>();
  readonly #listeners = new Map<string, Set<FactListener>>();
  readonly #wildcardListeners = new Set<(name: string, value: unknown) => void>();

  /** Returns the retained value of a fact, or undefined if none was published. */
  get<T>(fact: Fact<T>): T | undefined {
    return this.#values.get(fact.name) as T | undefined;
  }

  /** Publishes `value`: retains it and notifies the subscribers, unless it equals the previous value. */
  state<T>(fact: Fact<T>, value: T): void {
    const hasValue = this.#values.has(fact.name);
    if (hasValue && fact.same(this.#values.get(fact.name) as T, value)) return;
    this.#values.set(fact.name, value);
    for (const listener of this.#listeners.get(fact.name) ?? []) listener(value);
    for (const listener of this.#wildcardListeners) listener(fact.name, value);
  }

  /** Returns all retained facts, to initialise a replica in another thread or process. */
  entries(): readonly (readonly [name: string, value: unknown])[] {
    return [...this.#values];
  }

  /** Subscribes to all facts, to keep a replica in another thread or process up to date. */
  hearAll(listener: (name: string, value: unknown) => void): () => void {
    this.#wildcardListeners.add(listener);
    return () => this.#wildcardListeners.delete(listener);
  }

  /**
   * Publishes the fact's `orphaned` value after its publisher exits. For example, a node whose election actor has
   * crashed is no longer the leader.
   */
  orphan<T>(fact: Fact<T>): void {
    if (fact.orphaned === undefined || !this.#values.has(fact.name)) return;
    this.state(fact, fact.orphaned(this.#values.get(fact.name) as T));
  }

  /** Calls `listener` with the retained value, if any, and with every new value. */
  hear<T>(fact: Fact<T>, listener: (value: T) => void): () => void {
    const listeners = this.#listeners.get(fact.name) ?? new Set();
    this.#listeners.set(fact.name, listeners);
    listeners.add(listener as FactListener);
    if (this.#values.has(fact.name)) listener(this.#values.get(fact.name) as T);
    return () => listeners.delete(listener as FactListener);
  }
}
