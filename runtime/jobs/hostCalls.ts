/** Performs the calls to pools and keyed actors that a job makes from its thread or process (guestCalls.ts). */
import type { AnyEventObject } from 'xstate';
import type { RunOptions } from '../core/definition/job.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { ActorRouter } from '../core/messaging/recipient.ts';
import { serializeError, serializeView } from '../isolation/serialization.ts';
import type { CallMessage, CallReply, GuestCall } from './guestCalls.ts';

type ReplyFields = Omit<CallReply, 'type' | 'number'>;
export type CallRouter = Required<Pick<ActorRouter, 'pool' | 'request'>>;

export class HostCalls {
  readonly #router: CallRouter;
  readonly #send: (reply: CallReply) => void;
  readonly #controllers = new Map<number, AbortController>();

  constructor(router: CallRouter, send: (reply: CallReply) => void) {
    this.#router = router;
    this.#send = send;
  }

  receive({ number, request }: CallMessage): void {
    if (request === undefined) this.#controllers.get(number)?.abort();
    else void this.#serve(number, request);
  }

  /** Ends all waits, because the worker has exited. */
  abortAll(): void {
    for (const controller of this.#controllers.values()) controller.abort();
    this.#controllers.clear();
  }

  async #serve(number: number, request: GuestCall): Promise<void> {
    const controller = new AbortController();
    const { signal } = controller;
    const reply = (fields: ReplyFields): void => {
      if (signal.aborted) return;
      try {
        this.#send({ type: 'reply', number, ...fields });
      } catch (error) {
        // The value cannot be copied to the worker, so the call fails with that error.
        this.#send({ type: 'reply', number, error: serializeError(error) });
      }
    };
    const onProgress = (value: unknown): void => reply({ isProgress: true, value });
    this.#controllers.set(number, controller);
    const result = this.#perform(request, { signal, ...(request.wantsProgress && { onProgress }) });
    reply(await result.catch((error: unknown) => ({ error: serializeError(error) })));
    // A restarted worker uses the same numbers again.
    if (this.#controllers.get(number) === controller) this.#controllers.delete(number);
  }

  async #perform({ method, id, argument, options }: GuestCall, waitOptions: RunOptions): Promise<ReplyFields> {
    if (method === 'request') {
      const outcome = await this.#router.request(id, argument as AnyEventObject, options);
      const view = outcome.view as MachineView | undefined;
      return { value: { ...outcome }, view: view && { ...serializeView(view), version: view.version } };
    }
    const pool = this.#router.pool({ name: id, retries: 0, retriesErrors: false });
    return { value: await pool[method](argument as never, { ...options, ...waitOptions } as never) };
  }
}
