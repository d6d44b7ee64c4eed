/**
 * Verifies approvals. An approval is an administrator's signed statement that a public key belongs to a client, which
 * is a person or application that can hold secret shares.
 */
import { fromBase64, fromUtf8, toBase64 } from '../../protocol/bytes.ts';
import { ed25519Verify } from '../../protocol/crypto.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import { approvalSigningInput } from '../../protocol/delivery/seal.ts';
import type { Approval } from '../../protocol/delivery/verbs.ts';
import { envelopeSchema } from '../../protocol/membership/envelope.ts';
import type { AdminProof, SnapshotJson } from '../../protocol/membership/types.ts';
import { verifyAdminProof } from '../../protocol/membership/verify.ts';
import { decodeNkeyPublic } from '../../protocol/nkeys.ts';
import { clusterNow, membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import type { KeyApproval } from './storage/records.ts';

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

  /** The current administrator generation, a number that increases whenever the administrator is replaced. */
  get generation(): number {
    return this.#world.facts.get(membersFact)?.adminProof?.generation ?? 0;
  }

  /**
   * Verifies an administrator's statement that a client has this key instead of `previousKey`. Each signature can be
   * used once.
   * @throws DeliveryError, MembershipError
   */
  verify(
    { signature, admin_proof }: Approval,
    clientId: string,
    publicKey: Uint8Array,
    previousKey: Uint8Array,
  ): KeyApproval {
    const { identity } = this.#world;
    const { generation = 0, peerId } = this.#requireValidAdminProof(admin_proof);
    const challenge = this.#challenge;
    const signedBytes = approvalSigningInput(identity.cluster, clientId, publicKey, previousKey, challenge);
    const isReused = this.#usedSignatures.has(signature);
    // A registration can fail after its signature was used. Signing the same challenge again gives the same signature,
    // so only a new challenge lets the administrator repeat the command.
    if (isReused) this.#renewChallenge();
    if (isReused || !ed25519Verify(decodeNkeyPublic(peerId), signedBytes, fromBase64(signature))) {
      const reason = `the request to register this key for '${clientId}' lacks a valid administrator signature`;
      throw new DeliveryError('APPROVAL_NEEDED', reason);
    }
    this.#usedSignatures.add(signature);
    if (this.#usedSignatures.size === usedSignaturesMax) this.#renewChallenge();
    // A client may omit the administrator's authorisation if the membership already contains it.
    const proof = admin_proof ?? findAdminProof(this.#world, peerId);
    const adminProof = proof === undefined ? null : JSON.stringify(proof);
    return {
      clientId,
      publicKey,
      previousKey,
      challenge,
      signature: fromBase64(signature),
      adminProof,
      admin: peerId,
      generation,
    };
  }

  #renewChallenge(): void {
    this.#usedSignatures.clear();
    this.#challenge = this.#world.random.bytes(challengeBytes);
  }

  /** Returns the administrator's authorisation: the one in the membership, or a later one signed by the system key. */
  #requireValidAdminProof(proof: unknown): AdminProof {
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
