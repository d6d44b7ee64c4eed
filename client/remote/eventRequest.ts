/**
 * Sends one event over HTTP, and retries until its outcome is known. An HTTP rejection only proves that this attempt
 * failed. If an earlier attempt may have reached the actor, the outcome is therefore unknown unless the actor itself
 * replies.
 */
import type { WireOutcome } from '../../protocol/keyed/messages.ts';
import { HttpError, isOutcome, readJsonBody } from './responses.ts';
import { isRetryableStatus, retryDelayMs, sleep } from './retry.ts';

/**
 * Statuses that prove that a proxy or a middleware did not forward the request. 404 and 405 are excluded, because nginx
 * can also return them for a forwarded request, if the response is lost and it cannot serve its error page.
 */
const proxyRejectionStatuses = [400, 401, 402, 403, 413, 414, 415, 422, 431];
/**
 * Errors that the actor itself returns for a duplicate request ID. They are final even if an earlier attempt may have
 * reached the actor.
 */
const actorErrorCodes = ['REPLY_EXPIRED', 'REQUEST_ID_REUSED'];

const isRejection = ({ status, code, isFromHandler }: HttpError): boolean => {
  if (!isFromHandler) return proxyRejectionStatuses.includes(status);
  return !isRetryableStatus(status) && (status < 500 || code === 'INTERNAL');
};

const isLoadSheddingError = (error: unknown): boolean =>
  error instanceof HttpError && (error.status === 429 || error.code === 'OVERLOADED');

export class EventRequest {
  /** The last network or HTTP error. */
  cause: unknown;
  readonly #post: () => Promise<Response>;
  #mayHaveArrived = false;

  constructor(post: () => Promise<Response>) {
    this.#post = post;
  }

  /**
   * Resolves with undefined if the outcome is unknown.
   * @throws HttpError if the request is certainly rejected
   */
  async run(signal: AbortSignal): Promise<WireOutcome | undefined> {
    for (let failures = 0; !signal.aborted; failures++) {
      let failure: unknown;
      try {
        const result = await this.#attempt();
        // The actor's stored state is unreadable, so there is no way to tell whether it handled an earlier attempt.
        if (result.reason === 'unreadable' && this.#mayHaveArrived) return undefined;
        if (result.outcome !== 'unknown') return result;
        this.#mayHaveArrived = true;
      } catch (error) {
        failure = error;
        this.cause = error;
        if (error instanceof HttpError && isRejection(error)) {
          if (this.#mayHaveArrived && !actorErrorCodes.includes(error.code)) return undefined;
          throw error;
        }
        this.#mayHaveArrived ||= !isLoadSheddingError(error);
      }
      await sleep(retryDelayMs(failures, failure), signal);
    }
    return undefined;
  }

  async #attempt(): Promise<WireOutcome> {
    const response = await this.#post();
    const body = await readJsonBody(response);
    if (isOutcome(body)) return body;
    throw new HttpError(response.status, body, response.headers);
  }
}
