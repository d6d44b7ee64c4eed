/**
 * The calls that one durable actor or job makes to other children. It remembers which keyed actors and jobs the caller
 * is waiting for, so that a drain can expedite them (keyed/draining.ts).
 */
import type { AnyEventObject } from 'xstate';
import type { JobDefinition, Pool } from '../../core/definition/job.ts';
import type { RequestOptions, RequestOutcome } from '../../core/definition/replies.ts';
import type { SendResult } from '../../core/messaging/mailbox.ts';
import { type ActorRouter, type PoolFinder, throwRequestUnavailable } from '../../core/messaging/recipient.ts';
import { idPartOf } from '../record.ts';

/** A call that cannot finish until its receiver has run a task or a job. */
export interface BlockedCall {
  expedite(): void;
}

export class OutgoingCalls {
  readonly #router: ActorRouter;
  #blockedCalls: Set<BlockedCall> | undefined;

  constructor(router: ActorRouter) {
    this.#router = router;
  }

  get blocked(): Iterable<BlockedCall> {
    return this.#blockedCalls ?? [];
  }

  get #target(): Pick<ActorRouter, 'send' | 'request' | 'pool'> {
    return this.#router.durableRouter ?? this.#router;
  }

  send(id: string, event: AnyEventObject): SendResult {
    return this.#target.send(id, event);
  }

  request(id: string, event: AnyEventObject, options?: RequestOptions): Promise<RequestOutcome> {
    const request = () => (this.#target.request ?? throwRequestUnavailable)(id, event, options);
    return options?.until === undefined ? request() : this.#track(id, request);
  }

  pool<Input, Output>(job: JobDefinition<Input, Output>, name?: string): Pool<Input, Output> {
    const pool = (this.#target.pool as PoolFinder)(job, name);
    const track = async (id: string | undefined, wait: () => Promise<Output>): Promise<Output> =>
      id === undefined ? wait() : this.#track(`${pool.id}/${idPartOf(job.name, id)}`, wait);
    return {
      ...pool,
      run: (input, options) => track(options?.id, () => pool.run(input, options)),
      resultOf: (id, options) => track(id, () => pool.resultOf(id, options)),
    };
  }

  async #track<T>(id: string, wait: () => Promise<T>): Promise<T> {
    const call = { expedite: () => this.#router.durableRouter?.expedite(id) };
    this.#blockedCalls ??= new Set();
    this.#blockedCalls.add(call);
    try {
      return await wait();
    } finally {
      this.#blockedCalls.delete(call);
    }
  }
}
