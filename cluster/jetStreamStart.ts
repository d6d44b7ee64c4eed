/**
 * Holds back a validator's durable actors until JetStream has started. A validator's server runs without JetStream until
 * enough of the others are there, which after a rebuild means all of them.
 */
import { BusUnavailableError } from '../bus/errors.ts';
import type { SharedJetStream } from '../storage/jetstream/connection.ts';
import { backoffMs } from '../timing/backoff.ts';
import { delay, settlesWithin } from '../timing/waiting.ts';

const pollIntervalMs = 250;
/** An election leaves a request unanswered, so the timeout starts short, and grows only for the sake of slow links. */
const requestTimeouts = { minMs: 500, maxMs: 8_000 };
/** How long the actors may delay the start of their node. `isochron up` kills a node that needs a minute. */
const nodeStartDelayMaxMs = 30_000;

type Access = Pick<SharedJetStream, 'clock' | 'open'>;

export class JetStreamStart {
  /** Whether an actor has asked for JetStream, which has not responded yet. */
  isAwaited = false;
  #hasNodeStarted = false;
  readonly #access: Access;
  #started: Promise<void> | undefined;
  #isInTime: Promise<boolean> | undefined;

  constructor(access: Access) {
    this.#access = access;
  }

  onNodeStarted(): void {
    this.#hasNodeStarted = true;
  }

  /**
   * Resolves once JetStream has responded. A node must finish its start without a quorum, so it eventually fails the
   * actors that hold it up. Their supervisor restarts them, and they then wait without a limit.
   * @throws BusUnavailableError, or the errors of `open`
   */
  async wait(): Promise<void> {
    this.#started ??= this.#poll();
    this.#isInTime ??= settlesWithin(this.#access.clock, nodeStartDelayMaxMs, this.#started);
    if (!this.#hasNodeStarted && !(await this.#isInTime) && this.isAwaited)
      throw new BusUnavailableError("JetStream is still waiting for the other validators' servers");
    await this.#started;
  }

  async #poll(): Promise<void> {
    this.isAwaited = true;
    const connection = await this.#access.open();
    let timeoutCount = 0;
    while (!connection.isClosed()) {
      const timeout = backoffMs(timeoutCount, requestTimeouts);
      // Every failure means the same: no server runs JetStream yet, or none leads it.
      const reply = await connection.request('$JS.API.INFO', '', { timeout }).catch((error: Error) => {
        if (error.name === 'TimeoutError') timeoutCount++;
      });
      if (reply && reply.json<{ readonly error?: object }>().error === undefined) break;
      await delay(this.#access.clock, pollIntervalMs);
    }
    this.isAwaited = false;
  }
}
