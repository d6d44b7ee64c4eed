/**
 * Failover for load-balanced requests that are safe but expensive to repeat, such as signing an admission token. They
 * are addressed to `any`, which stands for any validator (a node that can become the leader). Sending copies to several
 * validators (hedging) would multiply the load exactly when they are busy.
 *
 * The requester chooses a validator itself, in round-robin order, so that it knows which one has the request. While it
 * waits, it probes that validator with a cheap request. It moves on only if the validator fails, refuses or goes
 * silent. The validator cannot acknowledge the request instead, because the server permits only one reply.
 *
 * Trade-off: a validator that joined after the requester connected gets requests only if all the others fail.
 */
import type { Clock } from '../timing/clock.ts';
import type { FrameHeaders } from './bus.ts';
import type { Deadlines, Expirable } from './deadlines.ts';
import { AskTimeoutError, NoRespondersError, RemoteError } from './errors.ts';
import { isRetryable } from './hedgedRequests.ts';

/** The header that tells a validator how long the caller will wait, in ms. */
export const timeoutHeader = 'Isochron-Timeout';

export const parseTimeoutHeader = (headers: FrameHeaders | undefined): number | undefined => {
  const timeoutMs = Number(headers?.get(timeoutHeader, 'insensitive'));
  return timeoutMs > 0 ? timeoutMs : undefined;
};

/** How long to wait for a reply before the first probe. */
const probeDelayMs = 100;
/**
 * The wait doubles up to this limit, so that one slow request does not cost a metered link dozens of probes. A longer
 * wait could miss a validator's restart.
 */
const probeDelayMaxMs = 500;
/** A validator that sends no reply at all for this long is considered hung. */
const probeTimeoutMinMs = 500;
/** The probe timeout as a fraction of the request's timeout, so that patient callers tolerate slower validators. */
const probeTimeoutFraction = 0.1;
/**
 * How long a hung validator stays at the end of the failover order. A nats-server takes about this long to disconnect a
 * hung client.
 */
const suspicionMs = 10_000;

interface FailoverOptions {
  readonly validators: readonly string[];
  /** The position at which the round-robin order starts. It should differ between requesters. */
  readonly offset: number;
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  /** Returns the time within which this link cannot be expected to deliver a reply. */
  readonly linkDelayMs: () => number;
  readonly probe: (to: string, timeoutMs: number) => Promise<unknown>;
}

type SendAttempt = (to: string, timeoutMs: number) => Promise<unknown>;

export class FailoverRequests {
  readonly #options: FailoverOptions;
  /** The pending liveness probes, keyed by validator and timeout, so that concurrent requests share one probe. */
  readonly #probes = new Map<string, Promise<boolean>>();
  readonly #lastReplyMs = new Map<string, number>();
  readonly #suspectUntilMs = new Map<string, number>();
  /**
   * The round-robin position for each RPC method. With one shared position, a caller that alternates between two
   * methods could send each method to the same validator every time.
   */
  readonly #roundRobinCounters = new Map<string, number>();

  constructor(options: FailoverOptions) {
    this.#options = options;
  }

  /** Resolves with the first reply, which may still come from a validator that seemed hung. */
  ask(verb: string, timeoutMs: number, send: SendAttempt): Promise<unknown> {
    const { clock } = this.#options;
    const deadlineMs = clock.elapsed() + timeoutMs;
    const targets = this.#nextFailoverOrder(verb);
    return new Promise((resolve, reject) => {
      const attempts: Promise<void>[] = [];
      const errors: unknown[] = [];
      let isSettled = false;
      const attempt = async (to: string, remainingMs: number): Promise<void> => {
        try {
          resolve(await send(to, remainingMs));
          isSettled = true;
          this.#lastReplyMs.set(to, clock.elapsed());
        } catch (error) {
          if (error instanceof RemoteError) this.#lastReplyMs.set(to, clock.elapsed());
          errors.push(error);
          if (isRetryable(error)) return;
          isSettled = true;
          reject(error);
        }
      };
      const tryAll = async (): Promise<void> => {
        let remainingMs = timeoutMs;
        for (const to of targets) {
          const attemptFinished = attempt(to, remainingMs);
          attempts.push(attemptFinished);
          await (to === 'any' ? attemptFinished : this.#waitWhileAlive(to, attemptFinished, timeoutMs));
          if (isSettled) return;
          remainingMs = Math.floor(deadlineMs - clock.elapsed());
          if (remainingMs <= 0) break;
        }
        await Promise.all(attempts);
        throw mostSpecificError(errors, verb, timeoutMs);
      };
      tryAll().catch(reject);
    });
  }

  /** Returns the failover order: each known validator, and then `any`, which also reaches newly joined validators. */
  #nextFailoverOrder(verb: string): readonly string[] {
    const { clock, offset, validators } = this.#options;
    // With no known validators, try `any` twice, because an old nats-server may wrongly report "no responders" once
    // (hedgedRequests.ts).
    if (validators.length === 0) return ['any', 'any'];
    const counter = this.#roundRobinCounters.get(verb) ?? offset;
    this.#roundRobinCounters.set(verb, counter + 1);
    const suspectedValidators = validators.filter((name) => clock.elapsed() < (this.#suspectUntilMs.get(name) ?? 0));
    const healthyValidators = validators.filter((name) => !suspectedValidators.includes(name));
    const startIndex = counter % Math.max(1, healthyValidators.length);
    return [
      ...healthyValidators.slice(startIndex),
      ...healthyValidators.slice(0, startIndex),
      ...suspectedValidators,
      'any',
    ];
  }

  /** Resolves when an attempt has finished, or when its validator has stopped responding. */
  #waitWhileAlive(name: string, attemptFinished: Promise<void>, timeoutMs: number): Promise<void> {
    const { deadlines } = this.#options;
    // Cap each wait at a third of the timeout, so that even a short timeout leaves time to try another validator.
    const waitMsMax = Math.ceil(timeoutMs / 3);
    const linkDelayMs = this.#options.linkDelayMs();
    const probeTimeoutMs = Math.max(probeTimeoutMinMs, linkDelayMs, Math.ceil(timeoutMs * probeTimeoutFraction));
    return new Promise((resolve) => {
      let isFinished = false;
      let nextProbe: Expirable;
      const probeValidator = async (delayMs: number): Promise<void> => {
        const isAlive = await this.#isAlive(name, Math.min(probeTimeoutMs, waitMsMax));
        if (isAlive && !isFinished) scheduleProbe(Math.min(2 * delayMs, probeDelayMaxMs));
        else resolve();
      };
      const scheduleProbe = (delayMs: number): void => {
        const waitMs = Math.min(Math.max(delayMs, linkDelayMs), waitMsMax);
        nextProbe = { timeoutMs: waitMs, deadline: 0, expire: () => void probeValidator(delayMs) };
        deadlines.add(nextProbe);
      };
      scheduleProbe(probeDelayMs);
      void attemptFinished.then(() => {
        isFinished = true;
        deadlines.remove(nextProbe);
        resolve();
      });
    });
  }

  async #isAlive(name: string, timeoutMs: number): Promise<boolean> {
    if (this.#hasRepliedWithin(name, probeDelayMs)) return true;
    const key = `${name} ${timeoutMs}`;
    const probe = this.#probes.get(key) ?? this.#probe(name, timeoutMs).finally(() => this.#probes.delete(key));
    this.#probes.set(key, probe);
    return probe;
  }

  async #probe(name: string, timeoutMs: number): Promise<boolean> {
    const { clock, probe } = this.#options;
    const dueMs = clock.elapsed() + timeoutMs;
    const failure = await probe(name, timeoutMs).then(
      () => undefined,
      (error: unknown) => error,
    );
    // The validator has disconnected, so the request may be lost even if later probes succeed.
    if (failure instanceof NoRespondersError) return false;
    if (failure === undefined || failure instanceof RemoteError) this.#lastReplyMs.set(name, clock.elapsed());
    // The probe may be queued behind other requests, whose replies also show that the validator is alive.
    if (this.#hasRepliedWithin(name, timeoutMs)) return true;
    // A late timeout means that this process was blocked, and the reply may be waiting unread. Assume that the
    // validator is alive until the next probe.
    if (clock.elapsed() > dueMs + probeDelayMs) return true;
    this.#suspectUntilMs.set(name, clock.elapsed() + suspicionMs);
    return false;
  }

  #hasRepliedWithin(name: string, periodMs: number): boolean {
    const lastMs = this.#lastReplyMs.get(name);
    return lastMs !== undefined && this.#options.clock.elapsed() - lastMs < periodMs;
  }
}

/** Picks the most informative error: a validator's error reply, then a timeout, and only then "no responders". */
const mostSpecificError = (errors: readonly unknown[], verb: string, timeoutMs: number): unknown => {
  const remoteError = errors.findLast((error) => error instanceof RemoteError);
  if (remoteError !== undefined) return remoteError;
  const error = errors.findLast((failure) => !(failure instanceof NoRespondersError)) ?? errors.at(-1);
  return error instanceof AskTimeoutError ? new AskTimeoutError('any', verb, timeoutMs) : error;
};
