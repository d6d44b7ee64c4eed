/** Verifies admission tokens against a local copy of the validators' state, which is refreshed in the background. */

import { askVerb } from '../bus/askVerb.ts';
import type { Bus } from '../bus/bus.ts';
import { BusOptionError } from '../bus/errors.ts';
import { downloadMembership } from '../bus/membershipTransfer.ts';
import { startPolling } from '../bus/polling.ts';
import { toHex } from '../protocol/bytes.ts';
import { errorText } from '../protocol/errors.ts';
import type { RandomBytes } from '../protocol/identity/identity.ts';
import type { Mat } from '../protocol/messages.ts';
import { decodeToken, decodeTokenBase64, type MatReason } from '../protocol/tokens/mats.ts';
import { StateTrust, type StateTrustOptions } from '../protocol/tokens/stateTrust.ts';
import { refreshesPerMaxAge, VerifierStateReplica } from '../protocol/tokens/verifierState.ts';
import type { Clock } from '../timing/clock.ts';

/** What a valid token says about its holder. */
export interface TokenClaims {
  /** The token ID in hex, which `revokeToken` accepts. */
  readonly matId: string;
  /** The device's pseudonym in hex. A validator's application can pass it to `keysByPseudonym`. */
  readonly devicePseudonym: string;
  /** The epoch for which the token was issued. */
  readonly epoch: number;
  /** The region in which the token is valid. */
  readonly region: string;
  /** When the token was issued, in Unix milliseconds of cluster time. */
  readonly issuedAtMs: number;
  /** When the token expires, in Unix milliseconds of cluster time. */
  readonly expiresAtMs: number;
}

/** An offline verifier of admission tokens. Create one with `client.tokenVerifier()`. */
export interface TokenVerifier {
  /**
   * Verifies a token by the validators' rules, without sending a request. While the verifier's information is too old,
   * an otherwise valid token is rejected with the reason `stale_view`. Only a valid token has `claims`.
   * @param token raw bytes, or base64
   */
  verify(token: Uint8Array | string): {
    readonly valid: boolean;
    readonly reason: MatReason;
    readonly claims?: TokenClaims;
  };
  /**
   * Returns for how long the verifier may have missed revocations, whether that is too long, and why the last refresh
   * failed, if it did.
   */
  status(): { readonly ageMs: number; readonly stale: boolean; readonly error: string | undefined };
  /** Stops refreshing, so the verifier soon rejects all tokens. Closing the client has the same effect. */
  close(): void;
}

const refreshIntervalMaxMs = 1_000;
const maxAgeMinMs = 100;

interface VerifierOptions extends Pick<StateTrustOptions, 'membership' | 'systemKey'> {
  readonly clock: Clock;
  readonly random: RandomBytes;
  readonly maxAgeMs?: number | undefined;
  /** Whether the verifier is returned even if its first refresh fails. */
  readonly startOffline?: boolean;
}

const claimsOf = ({ devicePseudonym, epoch, issuedAtMs, matId, region, ttlMs }: Mat): TokenClaims => ({
  matId: toHex(matId),
  devicePseudonym: toHex(devicePseudonym),
  epoch,
  region,
  issuedAtMs,
  expiresAtMs: issuedAtMs + ttlMs,
});

/** @throws BusOptionError, or the error of the first request */
export const openTokenVerifier = async (bus: Bus, options: VerifierOptions): Promise<TokenVerifier> => {
  const { clock, maxAgeMs, membership, random, startOffline = false, systemKey } = options;
  if (maxAgeMs !== undefined && !(maxAgeMs >= maxAgeMinMs))
    throw new BusOptionError('maxAgeMs', `at least ${maxAgeMinMs} milliseconds`);
  const { cluster } = bus;
  const fetchMembership = (validator: string) => downloadMembership({ bus, clock }, validator);
  const trust = new StateTrust({ cluster, systemKey, membership, fetchMembership });
  const replica = new VerifierStateReplica({
    cluster,
    clock,
    maxAgeMs,
    fetchPage: (to, request) => askVerb(bus, to, 'mat.state', request),
    trust: {
      random,
      authenticate: (reply) => trust.authenticate(reply),
      countKeyRevocations: () => trust.keyRevocations,
    },
  });

  let lastError: string | undefined;
  const poll = async (): Promise<void> => {
    lastError = await replica.refresh().then(() => undefined, errorText);
  };
  await (startOffline ? poll() : replica.refresh());
  // The default of `maxAgeMs` is 0 until the first reply reveals the token lifetime.
  const intervalMs = () =>
    Math.min(refreshIntervalMaxMs, replica.maxAgeMs / refreshesPerMaxAge || refreshIntervalMaxMs);
  return {
    verify: (token) => {
      const mat = decodeToken(typeof token === 'string' ? decodeTokenBase64(token) : token);
      const reason = replica.verify(mat);
      return reason === 'ok' && mat !== undefined
        ? { valid: true, reason, claims: claimsOf(mat) }
        : { valid: false, reason };
    },
    status: () => ({ ageMs: replica.ageMs, stale: replica.isStale, error: lastError }),
    close: startPolling({ bus, clock, hintTopic: 'gossip.revoked', intervalMs, poll }),
  };
};
