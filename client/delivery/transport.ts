/**
 * The delivery client's transport interface, server failover and retry policy. NATS, REST and gRPC carry the same
 * messages.
 */

import { askVerb, type RequestSender } from '../../bus/askVerb.ts';
import type { AskOptions } from '../../bus/bus.ts';
import { BusOptionError } from '../../bus/errors.ts';
import type {
  BatchReply,
  BatchRequest,
  Confirmation,
  ConfirmationReply,
  Contribution,
  ContributionReply,
  DeliveryRecord,
  ShareReply,
  ShareRequest,
  StatusQuery,
} from '../../protocol/delivery/verbs.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import type { GivenRequest, Verb, VerbReply } from '../../protocol/verbs.ts';
import type { Random } from '../../runtime/world/world.ts';
import { backoffMs } from '../../timing/backoff.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';

export interface DeliveryTransport {
  /** Requests the holder's share of one backup. */
  request(message: ShareRequest, limits: CallLimits): Promise<ShareReply>;
  /** Requests the holder's shares of several backups. */
  requestBatch(message: BatchRequest, limits: CallLimits): Promise<BatchReply>;
  /** Reports whether a share was received. */
  confirm(message: Confirmation, limits: CallLimits): Promise<ConfirmationReply>;
  /** Requests the record of a delivery. */
  status(message: StatusQuery, limits: CallLimits): Promise<DeliveryRecord>;
  /** Required only for holders that take part in resharing. */
  contribute?(message: Contribution, limits: CallLimits): Promise<ContributionReply>;
  /** Closes the connection, if there is one. */
  close(): Promise<void>;
}

export interface CallLimits {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Creates a transport over an existing NATS connection, which `close` leaves open. Requests are routed to whichever of
 * `validators` currently stores the deliveries.
 */
export const createBusTransport = (bus: RequestSender, validators: string | readonly string[]): DeliveryTransport => {
  const router = new DeliveryRouter(bus, [validators].flat());
  const options = ({ timeoutMs, signal }: CallLimits) => (signal === undefined ? { timeoutMs } : { timeoutMs, signal });
  return {
    request: (message, limits) => router.ask('delivery.request', () => message, options(limits)),
    requestBatch: (message, limits) => router.ask('delivery.batch', () => message, options(limits)),
    confirm: (message, limits) => router.ask('delivery.confirm', () => message, options(limits)),
    status: (message, limits) => router.ask('delivery.status', () => message, options(limits)),
    contribute: (message, limits) => router.ask('delivery.contribute', () => message, options(limits)),
    close: async () => undefined,
  };
};

/** Error codes that mean the validator is unreachable or does not store the deliveries, so another should be tried. */
const failoverCodes: ReadonlySet<string> = new Set(['DELIVERY_AWAY', 'NO_RESPONDERS', 'UNKNOWN_VERB']);

export class DeliveryRouter {
  readonly #bus: RequestSender;
  /** The validators in the order to try them, starting with the one that replied most recently. */
  #validators: readonly string[];

  constructor(bus: RequestSender, validators: readonly string[]) {
    this.#bus = bus;
    this.#validators = validators;
  }

  /** @throws the last validator's error if none of them stores the deliveries */
  async ask<V extends Verb>(
    verb: V,
    message: (validator: string) => GivenRequest<V>,
    options?: AskOptions,
  ): Promise<VerbReply<V>> {
    const untriedValidators = [...this.#validators];
    for (;;) {
      const validator = untriedValidators.shift() ?? '';
      try {
        const reply = await askVerb(this.#bus, validator, verb, message(validator), options);
        this.#validators = [validator, ...this.#validatorsExcept(validator)];
        return reply;
      } catch (error) {
        if (!(error instanceof IsochronError)) throw error;
        // After a timeout, try this validator last next time. Do not fail over now, because it may have executed the
        // request.
        if (error.code === 'ASK_TIMEOUT') this.#validators = [...this.#validatorsExcept(validator), validator];
        if (untriedValidators.length === 0 || !failoverCodes.has(error.code)) throw error;
        // If the error names the validator that stores the deliveries, try that validator next.
        const { keeper: primary } = error.details;
        untriedValidators.sort((a, b) => Number(b === primary) - Number(a === primary));
      }
    }
  }

  #validatorsExcept(validator: string): readonly string[] {
    return this.#validators.filter((server) => server !== validator);
  }
}

/** Combines several servers of one cluster. After a failure, the next attempt goes to the next server. */
export const createFailoverTransport = (transports: readonly Required<DeliveryTransport>[]): DeliveryTransport => {
  let currentIndex = 0;
  const withFailover = async <T>(call: (transport: Required<DeliveryTransport>) => Promise<T>): Promise<T> => {
    for (let remainingServers = transports.length - 1; ; remainingServers--) {
      const attemptedIndex = currentIndex;
      const transport = transports[attemptedIndex];
      if (transport === undefined) throw new BusOptionError('url', 'at least one');
      try {
        return await call(transport);
      } catch (error) {
        const isUntrusted = error instanceof TlsError;
        // Advance to the next server, unless a concurrent request has already done so.
        if ((isUntrusted || classifyFailure(error) !== 'permanent') && currentIndex === attemptedIndex)
          currentIndex = (attemptedIndex + 1) % transports.length;
        if (!isUntrusted || remainingServers === 0) throw error;
      }
    }
  };
  return {
    request: (message, limits) => withFailover((server) => server.request(message, limits)),
    requestBatch: (message, limits) => withFailover((server) => server.requestBatch(message, limits)),
    confirm: (message, limits) => withFailover((server) => server.confirm(message, limits)),
    status: (message, limits) => withFailover((server) => server.status(message, limits)),
    contribute: (message, limits) => withFailover((server) => server.contribute(message, limits)),
    close: async () => void (await Promise.all(transports.map((server) => server.close()))),
  };
};

/** The server at this address could not be reached. */
export class ServerUnreachableError extends IsochronError {
  constructor(url: string, cause: unknown) {
    super('SERVER_UNREACHABLE', 503, `${url} cannot be reached: ${errorText(cause)}`, { cause });
  }
}

/** Certificate or pin verification failed. This needs manual intervention, so it is not retried. */
export class TlsError extends IsochronError {
  constructor(url: string, cause: unknown) {
    const reason = extractTlsReason(errorText(cause));
    const isUnsigned = /self.signed|verify|issuer/.test(reason);
    const hint = isUnsigned ? '; specify the CA that signed its certificate (ca)' : '';
    super('TLS_FAILED', 403, `${url} is not trusted: ${reason}${hint}`, { cause });
  }
}

/** Extracts the reason from a verbose OpenSSL or gRPC message. */
const extractTlsReason = (text: string): string =>
  /SSL routines:[^:]*:([^:]*)/.exec(text)?.[1] ??
  /Last error: (?:Error: )?(.*?)\. Resolution note/.exec(text)?.[1] ??
  text;

// ── Retry policy ──

/**
 * Runs `operation` until it succeeds, fails permanently or runs out of retries.
 * @throws the last error
 */
export const withRetries = async <T>(operation: () => Promise<T>, context: RetryContext): Promise<T> => {
  const {
    clock,
    random,
    retries,
    totalMs,
    signal,
    onRetry,
    pauseMs = (failure) => defaultBackoffMs(failure, random),
  } = context;
  const deadlineMs = clock.elapsed() + totalMs;
  let failureCount = 0;
  for (let attempt = 0; ; attempt++) {
    try {
      return await operation();
    } catch (error) {
      const failureKind = classifyFailure(error);
      if (failureKind === 'temporary') failureCount += 1;
      // A request that expired in transit only needs a fresh signature, so it is retried after the shortest backoff.
      const isStale = error instanceof IsochronError && error.code === 'REQUEST_EXPIRED';
      const waitMs = pauseMs(isStale ? 0 : attempt);
      const shouldStop = failureKind === 'permanent' || failureCount > retries || clock.elapsed() + waitMs > deadlineMs;
      if (shouldStop || signal?.aborted) throw error;
      onRetry(error, waitMs);
      await delay(clock, waitMs, signal);
    }
  }
};

interface RetryContext extends RetryOptions {
  readonly clock: Clock;
  readonly random: Pick<Random, 'fraction'>;
  readonly signal?: AbortSignal | undefined;
  /** Called before each backoff. */
  readonly onRetry: (error: unknown, waitMs: number) => void;
}

export interface RetryOptions {
  /** Maximum number of retries when a server replies with a temporary error. Default: 5. */
  readonly retries: number;
  /** Total time for all attempts in milliseconds. An unreachable server is retried until then. Default: 5 minutes. */
  readonly totalMs: number;
  /**
   * Returns the backoff in milliseconds after a failure, numbered from 0. `Infinity` stops retrying. Default: 100 ms,
   * doubling up to 30 s, plus up to 25% jitter.
   */
  readonly pauseMs?: (failure: number) => number;
}

export const retryDefaults: RetryOptions = { retries: 5, totalMs: 300_000 };

const classifyFailure = (error: unknown): FailureKind => {
  if (!(error instanceof IsochronError)) return 'permanent';
  if (unavailableCodes.has(error.code)) return 'unreachable';
  const isTemporary = error.status >= 500 || error.status === tooManyRequestsStatus || error.status === timeoutStatus;
  return isTemporary || error.code === 'REQUEST_EXPIRED' ? 'temporary' : 'permanent';
};

/** An `unreachable` server is retried until the deadline, and a `temporary` error a limited number of times. */
export type FailureKind = 'unreachable' | 'temporary' | 'permanent';

/**
 * Error codes that are retried until the deadline: no server replies, no validator currently stores the deliveries, or
 * this client is rate-limited.
 */
const unavailableCodes: ReadonlySet<string> = new Set([
  'ASK_TIMEOUT',
  'BUS_UNAVAILABLE',
  'DELIVERY_AWAY',
  'NO_RESPONDERS',
  'RATE_LIMITED',
  'SERVER_UNREACHABLE',
  // A validator returns this code while it is starting and does not serve deliveries yet.
  'UNKNOWN_VERB',
]);

const tooManyRequestsStatus = 429;
const timeoutStatus = 408;

/** Exponential backoff up to 30 s, with up to 25% jitter to spread out clients. */
const defaultBackoffMs = (attempt: number, random: Pick<Random, 'fraction'>): number => {
  const baseMs = backoffMs(attempt, defaultBackoff);
  return baseMs + (baseMs / 4) * random.fraction();
};

const defaultBackoff = { minMs: 100, maxMs: 30_000 };
