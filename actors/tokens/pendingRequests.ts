/**
 * Correlates requests with their results, which arrive through a statechart. Events carry only a request ID, because
 * operators can inspect events and a request can contain secrets.
 */

import { memo } from '../../runtime/world/memory.ts';
import { DeadlineError } from '../../timing/waiting.ts';
import type { NodeActorWorld } from '../world.ts';

interface PendingRequest<Request, Result> {
  readonly request: Request;
  resolve(result: Result | Promise<Result>): void;
  reject(error: unknown): void;
}

interface SubmitOptions {
  readonly timeoutMs: number;
  /** Sends the event that starts the work. */
  readonly start: (requestId: number) => unknown;
  readonly onTimeout?: (requestId: number) => unknown;
}

/**
 * The last request ID. It survives an actor restart, as the mailbox does, because a reused ID would let an old queued
 * event complete the wrong request.
 */
const requestIds = memo('mat.requestIds', () => ({ last: 0 }));

export class PendingRequests<Request, Result> {
  readonly #world: NodeActorWorld;
  readonly #description: string;
  readonly #requests = new Map<number, PendingRequest<Request, Result>>();

  /** @param description names the work in a timeout error */
  constructor(world: NodeActorWorld, description: string) {
    this.#world = world;
    this.#description = description;
  }

  /** @throws DeadlineError, or the error with which the request is rejected */
  async submit(request: Request, { timeoutMs, start, onTimeout }: SubmitOptions): Promise<Result> {
    const { clock } = this.#world;
    const requestId = ++requestIds.of(this.#world).last;
    const timer = clock.after(timeoutMs, () => {
      this.get(requestId)?.reject(new DeadlineError(this.#description, timeoutMs));
      onTimeout?.(requestId);
    });
    try {
      return await new Promise<Result>((resolve, reject) => {
        this.#requests.set(requestId, { request, resolve, reject });
        start(requestId);
      });
    } finally {
      clock.cancel(timer);
      this.#requests.delete(requestId);
    }
  }

  /** Returns undefined if the request has completed or timed out, or belongs to an earlier incarnation. */
  get(requestId: number): PendingRequest<Request, Result> | undefined {
    return this.#requests.get(requestId);
  }
}
