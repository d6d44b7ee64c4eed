/**
 * Runs the steps, such as requesting or applying blocks, that a sync strategy starts while it is in its state
 * `downloading`. Each step ends by sending an event to the strategy. The steps are not invoked tasks, because a state
 * invokes a fixed number of those, and starting one costs as much CPU time as processing a small block.
 */
import type { FailureTracker } from '../failure.ts';

interface OpenSession<Event> {
  readonly signal: AbortSignal;
  readonly send: (event: Event) => void;
  readonly fail: (error: unknown) => void;
}

export class DownloadSession<Event> {
  readonly #failures: FailureTracker;
  #session: OpenSession<Event> | undefined;

  constructor(failures: FailureTracker) {
    this.#failures = failures;
  }

  /**
   * Accepts steps until `signal` aborts. Rejects if a step throws, which it does only for a local fault or a conflict.
   */
  open(signal: AbortSignal, send: (event: Event) => void): Promise<void> {
    const sessionEnd = new Promise<void>((resolve, fail) => {
      this.#session = { signal, send, fail };
      signal.addEventListener('abort', () => resolve());
    });
    return this.#failures.track(signal, () => sessionEnd);
  }

  async runStep(step: (signal: AbortSignal) => Event | Promise<Event>): Promise<void> {
    // XState runs entry actions before it starts the activity that opens the session, so let the transition finish.
    await Promise.resolve();
    const session = this.#session;
    if (session === undefined || session.signal.aborted) return;
    try {
      session.send(await step(session.signal));
    } catch (error) {
      session.fail(error);
    }
  }
}
