/** Verifies admission tokens against a local copy of the validators' state, which is refreshed in the background. */
import type { Bus } from '../bus/bus.ts';
import { BusOptionError } from '../bus/errors.ts';
import { startPolling } from '../bus/polling.ts';
import { askVerb } from '../bus/requester.ts';
import { errorText } from '../protocol/errors.ts';
import { decodeTokenBase64, type MatReason } from '../protocol/tokens/mats.ts';
import { VerifierStateReplica } from '../protocol/tokens/verifierState.ts';
import type { Clock } from '../timing/clock.ts';

/** An offline verifier of admission tokens. Create one with `client.tokenVerifier()`. */
export interface TokenVerifier {
  /**
   * Verifies a token by the validators' rules, without sending a request. While the verifier's information is too old,
   * an otherwise valid token is rejected with the reason `stale_view`.
   * @param token raw bytes, or base64
   */
  verify(token: Uint8Array | string): { readonly valid: boolean; readonly reason: MatReason };
  /** Returns the age of the verifier's information, whether it is too old, and why the last refresh failed, if it did. */
  status(): { readonly ageMs: number; readonly stale: boolean; readonly error: string | undefined };
  /** Stops refreshing, so the verifier soon rejects all tokens. Closing the client has the same effect. */
  close(): void;
}

const refreshIntervalMaxMs = 1_000;
/**
 * The state is refreshed at least this many times per `maxAgeMs`, so that one failed refresh does not make it stale.
 */
const refreshesPerMaxAge = 4;
const maxAgeMinMs = 100;

/** @throws BusOptionError, or the error of the first request */
export const openTokenVerifier = async (bus: Bus, clock: Clock, maxAgeMs?: number): Promise<TokenVerifier> => {
  if (maxAgeMs !== undefined && !(maxAgeMs >= maxAgeMinMs))
    throw new BusOptionError('maxAgeMs', `at least ${maxAgeMinMs} milliseconds`);
  const replica = new VerifierStateReplica({
    cluster: bus.cluster,
    clock,
    maxAgeMs,
    fetchPage: (to, request) => askVerb(bus, to, 'mat.state', request),
  });
  await replica.refresh();

  let lastError: string | undefined;
  const poll = async (): Promise<void> => {
    lastError = await replica.refresh().then(() => undefined, errorText);
  };
  const intervalMs = Math.min(refreshIntervalMaxMs, replica.maxAgeMs / refreshesPerMaxAge);
  return {
    verify: (token) => {
      const reason = replica.verify(typeof token === 'string' ? decodeTokenBase64(token) : token);
      return { valid: reason === 'ok', reason };
    },
    status: () => ({ ageMs: replica.ageMs, stale: replica.isStale, error: lastError }),
    close: startPolling({ bus, clock, hintTopic: 'gossip.revoked', intervalMs, poll }),
  };
};
