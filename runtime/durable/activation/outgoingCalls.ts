/**
 * The calls that one durable actor or job makes to other children. It remembers which keyed actors and jobs the caller
 * is waiting for, so that a drain can expedite them (drain.ts).
 */
import type { AnyEventObject } from 'xstate';
import type { JobDefinition, Pool } from '../../core/definition/job.ts';
import type { RequestOptions, RequestOutcome } from '../../core/definition/replies.ts';
import type { SendResult } from '../../core/messaging/mailbox.ts';
import { type ActorRouter, type PoolFinder, throwRequestUnavailable } from '../../core/messaging/recipient.ts';
import { idPartOf } from '../record.ts';

/** A call that cannot finish until its receiver has run a task or a job. */
export interface BlockedCall {
  expedite(depth?: number): void;
}

const recentReceiversMax = 16;
/** These two limits bound the number of messages when actors call each other in a cycle. */
const expediteDepthMax = 4;
const expediteIntervalMinMs = 100;

export class OutgoingCalls {
  readonly #router: ActorRouter;
  #blockedCalls: Set<BlockedCall> | undefined;
  /** Stands for the unfinished job whose status the caller has read last, and which it is probably polling. */
  #polledJob: BlockedCall | undefined;
  /** The ids of the latest receivers, for whose reply events the caller may be waiting. */
  #recentReceivers: string[] | undefined;
  #expeditedAtMs: number | undefined;
  /** The receivers of the calls that have no result yet. */
  #pendingCalls: Map<Promise<unknown>, string> | undefined;

  constructor(router: ActorRouter) {
    this.#router = router;
  }

  get blocked(): Iterable<BlockedCall> {
    return [...(this.#blockedCalls ?? []), this.#polledJob ?? []].flat();
  }

  /** Counts the calls that are queued for a child which is down, and for which `predicate` is true. */
  countWaitingFor(predicate: (childId: string) => boolean): number {
    const childIds = [...(this.#pendingCalls?.values() ?? [])].map((id) =>
      this.#router.durableRouter?.findUnavailableHost(id),
    );
    return childIds.filter((id) => id !== undefined && predicate(id)).length;
  }

  #notePending<T>(id: string, call: Promise<T>): Promise<T> {
    const remove = () => this.#pendingCalls?.delete(call);
    this.#pendingCalls = (this.#pendingCalls ?? new Map()).set(call, id);
    call.then(remove, remove);
    return call;
  }

  noteReceiver(id: string): void {
    this.#recentReceivers ??= [];
    if (!this.#recentReceivers.includes(id)) this.#recentReceivers.push(id);
    if (this.#recentReceivers.length > recentReceiversMax) this.#recentReceivers.shift();
  }

  /** Expedites everything for which the caller may be waiting, because running work is waiting for the caller. */
  expediteReceivers(depth: number, nowMs: number): void {
    const isTooSoon = this.#expeditedAtMs !== undefined && nowMs < this.#expeditedAtMs + expediteIntervalMinMs;
    if (depth > expediteDepthMax || isTooSoon) return;
    this.#expeditedAtMs = nowMs;
    const recentCalls = (this.#recentReceivers ?? []).map((id) => this.#createBlockedCall(id));
    for (const call of [...this.blocked, ...recentCalls]) call.expedite(depth);
  }

  #createBlockedCall(id: string): BlockedCall {
    return { expedite: (depth = 0) => this.#router.durableRouter?.expedite(id, depth) };
  }

  get #target(): Pick<ActorRouter, 'send' | 'request' | 'pool'> {
    return this.#router.durableRouter ?? this.#router;
  }

  send(id: string, event: AnyEventObject, definition?: string): SendResult {
    const result = this.#target.send(id, event, definition);
    this.noteReceiver(id);
    return typeof result === 'boolean' ? result : this.#notePending(id, result);
  }

  request(id: string, event: AnyEventObject, options?: RequestOptions): Promise<RequestOutcome> {
    const request = () => (this.#target.request ?? throwRequestUnavailable)(id, event, options);
    return options?.until === undefined ? this.#notePending(id, request()) : this.#track(id, request);
  }

  pool<Input, Output>(job: JobDefinition<Input, Output>, name?: string): Pool<Input, Output> {
    const pool = (this.#target.pool as PoolFinder)(job, name);
    const actorIdOf = (id: string): string => `${pool.id}/${idPartOf(job.name, id)}`;
    const track = async (id: string | undefined, wait: () => Promise<Output>): Promise<Output> =>
      id === undefined ? this.#notePending(pool.id, wait()) : this.#track(actorIdOf(id), wait);
    return {
      ...pool,
      run: (input, options) => track(options?.id, () => pool.run(input, options)),
      submit: async (input, options) => {
        const result = await this.#notePending(pool.id, pool.submit(input, options));
        this.noteReceiver(actorIdOf(options.id));
        return result;
      },
      statusOf: async (id) => {
        const status = await this.#notePending(pool.id, pool.statusOf(id));
        // Even a running job may be blocked, by a held task or job that it has called.
        const isUnfinished = status.state === 'waiting' || status.state === 'running';
        this.#polledJob = isUnfinished ? this.#createBlockedCall(actorIdOf(id)) : undefined;
        return status;
      },
      resultOf: (id, options) => track(id, () => pool.resultOf(id, options)),
      controlLane: (key, command) => this.#notePending(pool.id, pool.controlLane(key, command)),
    };
  }

  async #track<T>(id: string, wait: () => Promise<T>): Promise<T> {
    const call = this.#createBlockedCall(id);
    this.#blockedCalls ??= new Set();
    this.#blockedCalls.add(call);
    try {
      return await this.#notePending(id, wait());
    } finally {
      this.#blockedCalls.delete(call);
    }
  }
}
