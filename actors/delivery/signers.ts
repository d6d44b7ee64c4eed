/** Signature checks of a delivery server: clients sign their requests, and administrators sign the keys of clients. */
import { fromBase64, fromUtf8, toBase64 } from '../../protocol/bytes.ts';
import { ed25519Verify, equalBytes } from '../../protocol/crypto.ts';
import type { Curve } from '../../protocol/delivery/curve.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import { approvalBytes, requestBytes, type SignedFields, type SignedKind } from '../../protocol/delivery/seal.ts';
import type { Approval } from '../../protocol/delivery/verbs.ts';
import { envelopeSchema } from '../../protocol/membership/envelope.ts';
import type { AdminProof, SnapshotJson } from '../../protocol/membership/types.ts';
import { verifyAdminProof } from '../../protocol/membership/verify.ts';
import { decodeNkeyPublic } from '../../protocol/nkeys.ts';
import type { Clock } from '../../timing/clock.ts';
import { clusterNow, membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import type { KeyApproval, RegisteredClient } from './storage/records.ts';

// ── Client requests ──

export class RequestVerifier {
  readonly #options: RequestVerifierOptions;
  readonly #openedMs: number;
  #windowIndex = 0;
  #currentWindow = emptyWindow();
  #previousWindow = emptyWindow();

  constructor(options: RequestVerifierOptions) {
    this.#options = options;
    this.#openedMs = options.clock.elapsed();
  }

  /**
   * Authenticates a request and returns the client that signed it.
   * @param publicKey the key that the request claims, if it includes one
   * @throws DeliveryError
   */
  check(
    kind: SignedKind,
    request: SignedRequest,
    signedValues: readonly (string | Uint8Array)[],
    publicKey?: Uint8Array,
  ): RegisteredClient {
    const { client_id, nonce, timestamp, signature } = request;
    const { clock, cluster, curve, findClient } = this.#options;
    const now = Math.floor(clock.now());
    const openForMs = clock.elapsed() - this.#openedMs;
    // Reject requests signed before this process started. They could be replays, because nonces are not persisted.
    if (Math.abs(now - timestamp) > clockToleranceMs || timestamp < Math.floor(now - openForMs)) {
      const reason = "the request signature has expired or the signer's clock is wrong; sign it again";
      throw new DeliveryError('REQUEST_EXPIRED', reason, { now });
    }
    const client = findClient(client_id);
    if (client === undefined) throw new DeliveryError('CLIENT_UNKNOWN', `no client is registered as '${client_id}'`);
    if (publicKey !== undefined && !equalBytes(publicKey, client.publicKey))
      throw new DeliveryError('KEY_MISMATCH', `'${client_id}' is registered with another key`);
    if (!curve.verify(client.publicKey, requestBytes(cluster, kind, request, signedValues), fromBase64(signature)))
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
    if (count > requestsMax)
      throw new DeliveryError(
        'RATE_LIMITED',
        `'${clientId}' has exceeded the rate limit of ${requestsMax} requests a minute; retry later`,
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
export const requestsMax = 600;

/** Nonces are remembered for at least this long, which covers the whole period in which a request is accepted. */
const windowMs = 2 * clockToleranceMs;

const emptyWindow = () => ({ nonces: new Set<string>(), counts: new Map<string, number>() });

// ── Administrator approvals ──

/** Verifies an administrator's signature on a client's key. */
export class ApprovalVerifier {
  readonly #world: NodeActorWorld;
  /** Every signature covers this random challenge, so it cannot be replayed to another validator or after a restart. */
  #challenge: Uint8Array;
  readonly #usedSignatures = new Set<string>();

  constructor(world: NodeActorWorld) {
    this.#world = world;
    this.#challenge = world.random.bytes(challengeBytes);
  }

  /** The current challenge in base64. */
  get challenge(): string {
    return toBase64(this.#challenge);
  }

  /** The current generation of administrators. Each handover starts a new one. */
  get generation(): number {
    return this.#world.facts.get(membersFact)?.adminProof?.generation ?? 0;
  }

  /**
   * Verifies an administrator's statement that a client has this key instead of `previousKey`. Each signature can be
   * used once.
   * @throws DeliveryError, MembershipError
   */
  check(
    { signature, admin_proof }: Approval,
    clientId: string,
    publicKey: Uint8Array,
    previousKey: Uint8Array,
  ): KeyApproval {
    const { identity, random } = this.#world;
    const { generation = 0, peerId } = this.#authorization(admin_proof);
    const challenge = this.#challenge;
    const signedBytes = approvalBytes(identity.cluster, clientId, publicKey, previousKey, challenge);
    if (
      this.#usedSignatures.has(signature) ||
      !ed25519Verify(decodeNkeyPublic(peerId), signedBytes, fromBase64(signature))
    ) {
      const reason = `the request to register this key for '${clientId}' lacks a valid administrator signature`;
      throw new DeliveryError('APPROVAL_NEEDED', reason);
    }
    this.#usedSignatures.add(signature);
    if (this.#usedSignatures.size === usedSignaturesMax) {
      this.#usedSignatures.clear();
      this.#challenge = random.bytes(challengeBytes);
    }
    // Clients of release 0.3 omit the proof if it is the one in the membership.
    const proof = admin_proof ?? findAdminProof(this.#world, peerId);
    const adminProof = proof === undefined ? null : JSON.stringify(proof);
    return {
      clientId,
      publicKey,
      replaced: previousKey,
      challenge,
      signature: fromBase64(signature),
      adminProof,
      admin: peerId,
      generation,
    };
  }

  /** Returns the administrator's authorisation: the one in the membership, or a later one signed by the system key. */
  #authorization(proof: unknown): AdminProof {
    const { config, facts, identity } = this.#world;
    const membershipProof = facts.get(membersFact)?.adminProof;
    const adminProof = proof === undefined ? membershipProof : verifyAdminProof(proof, { systemKey: config.systemKey });
    const isExpired = adminProof === undefined || Number(adminProof.validToNs / 1_000_000n) < clusterNow(this.#world);
    if (
      isExpired ||
      adminProof.clusterId !== identity.cluster ||
      (adminProof.generation ?? 0) < (membershipProof?.generation ?? 0)
    ) {
      const reason =
        "this administrator's authorisation has expired or was replaced; membership renew creates a new one";
      throw new DeliveryError('APPROVAL_NEEDED', reason);
    }
    return adminProof;
  }
}

/** Returns this administrator's signed authorisation from the membership. */
const findAdminProof = ({ config, store }: NodeActorWorld, peerId: string): unknown => {
  for (const membership of [store.get('membership.snapshot'), config.membership]) {
    const envelope = envelopeSchema.safeParse(membership).data;
    const snapshot = envelope && (JSON.parse(fromUtf8(fromBase64(envelope.payload))) as Partial<SnapshotJson>);
    const proof = snapshot?.admin_proof;
    if (snapshot?.issuer_peer_id === peerId && proof !== undefined) return proof;
  }
  return undefined;
};

const challengeBytes = 16;
/**
 * Maximum number of used signatures to remember. At the limit, a new challenge is generated, which invalidates all
 * earlier signatures.
 */
const usedSignaturesMax = 10_000;
