/**
 * The idempotency keys of a keyed actor's or singleton's tasks. Each invocation of a task has a random key, which is
 * stored with the state that contains the invocation, and committed before the task may use it. A task that is
 * restarted from that state gets the same key again.
 */
import { randomId } from '../../../protocol/bytes.ts';
import { ownValue } from '../../../protocol/ownValue.ts';
import type { World } from '../../world/world.ts';
import { UnitStateError } from '../errors.ts';
import type { DurableState } from './durable.ts';

export interface TaskInvocation {
  /** The ids that lead from the root machine to the task, joined with slashes. Successive invocations share a path. */
  readonly path: string;
  /** An object that stands for this invocation alone. */
  readonly identity: object;
  /** Whether the invocation had already started before a restart. */
  readonly isResumed: boolean;
}

export class IdempotencyKeys {
  readonly #id: string;
  readonly #durable: DurableState;
  readonly #random: World['random'];
  readonly #whenCommitted: () => Promise<unknown>;
  readonly #keysByInvocation = new WeakMap<object, string>();
  /** Shared by the requests of the dispatch in progress. */
  #dispatch: { hasFailed: boolean } | undefined;

  constructor(id: string, durable: DurableState, random: World['random'], whenCommitted: () => Promise<unknown>) {
    this.#id = id;
    this.#durable = durable;
    this.#random = random;
    this.#whenCommitted = whenCommitted;
  }

  /**
   * Resolves with a key once it is committed. Without an invocation, the key is not stored.
   * @throws if the dispatch that started the effect fails, because a retry of its event starts the effect with another key
   */
  async get(invocation: TaskInvocation | undefined): Promise<string> {
    const key = invocation === undefined ? randomId(this.#random) : this.#keyOf(invocation);
    this.#dispatch ??= { hasFailed: false };
    const dispatch = this.#dispatch;
    // Yield first, so that the commit does not begin in the middle of the dispatch.
    await Promise.resolve();
    if (dispatch.hasFailed) throw new UnitStateError(this.#id, 'has rolled back the event that started this effect');
    await this.#whenCommitted();
    return key;
  }

  #keyOf({ path, identity, isResumed }: TaskInvocation): string {
    const storedKeys = this.#durable.idempotencyKeys;
    const knownKey = this.#keysByInvocation.get(identity) ?? (isResumed ? ownValue(storedKeys, path) : undefined);
    const key = knownKey ?? randomId(this.#random);
    this.#keysByInvocation.set(identity, key);
    if (knownKey === undefined) this.#durable.idempotencyKeys = { ...storedKeys, [path]: key };
    return key;
  }

  /**
   * Discards the key of a task's previous invocation when a new one has to wait for a concurrency slot. After a restart,
   * the waiting invocation would otherwise look like a retry and reuse that key.
   */
  forget(path: string): void {
    const { [path]: key, ...remainingKeys } = this.#durable.idempotencyKeys;
    if (key !== undefined) this.#durable.idempotencyKeys = remainingKeys;
  }

  onDispatchEnded(hasFailed: boolean): void {
    if (this.#dispatch !== undefined) this.#dispatch.hasFailed = hasFailed;
    this.#dispatch = undefined;
  }
}
