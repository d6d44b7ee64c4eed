/** Authenticates the signed requests of share holders (clients), rejects replays and enforces their rate limit. */
import { fromBase64 } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import type { Curve } from '../../protocol/delivery/curve.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import { requestSigningInput, type SignedFields, type SignedRequestKind } from '../../protocol/delivery/seal.ts';
import type { Clock } from '../../timing/clock.ts';
import type { RegisteredClient } from './storage/records.ts';

export class RequestVerifier {
  readonly #options: RequestVerifierOptions;
  readonly #startedAtMs: number;
  #windowIndex = 0;
  #currentWindow = emptyWindow();
  #previousWindow = emptyWindow();

  constructor(options: RequestVerifierOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.elapsed();
  }

  /**
   * Authenticates a request and returns the client that signed it.
   * @param signedValues the values that the signature covers besides the request's common fields
   * @param publicKey the key that the request claims, if it includes one
   * @throws DeliveryError
   */
  authenticate(
    kind: SignedRequestKind,
    request: SignedRequest,
    signedValues: readonly (string | Uint8Array)[],
    publicKey?: Uint8Array,
  ): RegisteredClient {
    const { client_id, nonce, timestamp, signature } = request;
    const { clock, cluster, curve, findClient } = this.#options;
    const now = Math.floor(clock.now());
    const uptimeMs = clock.elapsed() - this.#startedAtMs;
    // Reject requests signed before this process started. They could be replays, because nonces are not persisted.
    if (Math.abs(now - timestamp) > clockToleranceMs || timestamp < Math.floor(now - uptimeMs)) {
      const reason = "the request signature has expired or the signer's clock is wrong; sign it again";
      throw new DeliveryError('REQUEST_EXPIRED', reason, { now });
    }
    const client = findClient(client_id);
    if (client === undefined) throw new DeliveryError('CLIENT_UNKNOWN', `no client is registered as '${client_id}'`);
    if (publicKey !== undefined && !equalBytes(publicKey, client.publicKey))
      throw new DeliveryError('KEY_MISMATCH', `'${client_id}' is registered with another key`);
    if (
      !curve.verify(client.publicKey, requestSigningInput(cluster, kind, request, signedValues), fromBase64(signature))
    )
      throw new DeliveryError(
        'SIGNATURE_INVALID',
        `this request was not signed with the key registered for '${client_id}'`,
      );
    this.#recordNonce(client_id, nonce);
    return client;
  }

  /**
   * Records the nonce and enforces the rate limit. Call it only after verifying the signature, so that an attacker
   * cannot use up a client's quota.
   */
  #recordNonce(clientId: string, nonce: string): void {
    const windowIndex = Math.floor(this.#options.clock.elapsed() / windowMs);
    if (windowIndex !== this.#windowIndex) {
      this.#previousWindow = windowIndex === this.#windowIndex + 1 ? this.#currentWindow : emptyWindow();
      this.#currentWindow = emptyWindow();
      this.#windowIndex = windowIndex;
    }
    const key = `${clientId} ${nonce}`;
    if (this.#currentWindow.nonces.has(key) || this.#previousWindow.nonces.has(key))
      throw new DeliveryError('REQUEST_REPEATED', 'duplicate request: this nonce has already been used');
    const count = (this.#currentWindow.counts.get(clientId) ?? 0) + 1;
    if (count > requestsPerWindowMax)
      throw new DeliveryError(
        'RATE_LIMITED',
        `'${clientId}' has exceeded the rate limit of ${requestsPerWindowMax} requests a minute; retry later`,
      );
    this.#currentWindow.nonces.add(key);
    this.#currentWindow.counts.set(clientId, count);
  }
}

interface RequestVerifierOptions {
  readonly cluster: string;
  readonly curve: Curve;
  readonly clock: Pick<Clock, 'elapsed' | 'now'>;
  readonly findClient: (clientId: string) => RegisteredClient | undefined;
}

type SignedRequest = SignedFields & { readonly signature: string };

/** Maximum difference between a request's timestamp and the server's clock. */
const clockToleranceMs = 30_000;
/** Maximum number of requests per client in `windowMs`. No application that fetches shares needs more. */
export const requestsPerWindowMax = 600;

/** Nonces are remembered for at least this long, which covers the whole period in which a request is accepted. */
const windowMs = 2 * clockToleranceMs;

const emptyWindow = () => ({ nonces: new Set<string>(), counts: new Map<string, number>() });
