/**
 * Ledger recovery: an administrator's signed authorisation for named voters to act in place of a validator set that has
 * lost its quorum. It adds one quorum to that set, consisting of all the voters, and leaves every voting rule
 * unchanged. The safety argument is in docs/contributing/ledger-safety.md.
 *
 * The system key is the cluster's root key, and an admin proof is its certificate for the administrator's key.
 */
import { z } from 'zod';
import { fromHex, fromUtf8, toHex, utf8 } from '../bytes.ts';
import type { Signer } from '../cryptoTypes.ts';
import { hex } from '../declaration.ts';
import { errorText, IsochronError } from '../errors.ts';
import { type Envelope, envelopeSchema, openEnvelope, signEnvelope } from '../membership/envelope.ts';
import { type AdminProof, Members, type Snapshot } from '../membership/types.ts';
import { verifyAdminProof } from '../membership/verify.ts';
import { type LedgerValidator, ValidatorSet } from './certificate.ts';

const recoveryPayloadType = 'application/vnd.isochron.ledger-recovery+json';

const recoverySchema = z.object({
  cluster_id: z.string(),
  set: z.int().nonnegative(),
  set_hash: hex(32),
  after_height: z.int().nonnegative(),
  voters: z.array(hex(32)),
  issued_at_ms: z.int().nonnegative(),
  admin_proof: envelopeSchema,
});
type RecoveryJson = z.infer<typeof recoverySchema>;

/** A recovery authorisation is invalid, or does not apply to the current ledger. */
export class RecoveryError extends IsochronError {
  constructor(reason: string, cause?: unknown) {
    super('LEDGER_RECOVERY_REFUSED', 409, `the ledger cannot be recovered: ${reason}`, { cause });
  }
}

/** Returns the validators of a membership. Each has one vote. */
export const ledgerValidatorsOf = (snapshot: Pick<Snapshot, 'members'>): readonly LedgerValidator[] =>
  new Members(snapshot).validators.map(({ peerKey }) => ({ key: peerKey, power: 1 }));

/** Returns the validators with these hex keys. Each has one vote. */
export const validatorsWithKeys = (keys: readonly string[]): readonly LedgerValidator[] =>
  keys.map((key) => ({ key: fromHex(key), power: 1 }));

/** Returns the voting power that these validators have in a set. */
const votingPower = (set: ValidatorSet, validators: readonly LedgerValidator[]): number =>
  validators.reduce((sum, { key }) => sum + (set.validators[set.indexOf(key)]?.power ?? 0), 0);

/** Whether the validators that remain in the cluster are too few to form a quorum of `set`. */
export const needsRecovery = (set: ValidatorSet, currentValidators: readonly LedgerValidator[]): boolean =>
  !set.isQuorum(votingPower(set, currentValidators));

/** Whether a membership change leaves too few of the earlier validators to commit blocks. */
export const changeNeedsRecovery = (before: Pick<Snapshot, 'members'>, after: Pick<Snapshot, 'members'>): boolean => {
  const previousValidators = ledgerValidatorsOf(before);
  return (
    previousValidators.length > 0 && needsRecovery(new ValidatorSet(0, previousValidators), ledgerValidatorsOf(after))
  );
};

/**
 * Whether the system key must co-sign a recovery. It must if the lost validators form a quorum by themselves, because
 * they could have committed a block that none of the remaining voters has seen.
 */
export const needsSystemKey = (set: ValidatorSet, voters: readonly LedgerValidator[]): boolean =>
  set.isQuorum(votingPower(set, set.validators) - votingPower(set, voters));

export interface RecoveryFields {
  readonly chain: string;
  /** The set that has lost its quorum. */
  readonly set: ValidatorSet;
  /** The height of the last committed block. The voters can certify only later blocks. */
  readonly afterHeight: number;
  readonly voters: readonly LedgerValidator[];
  readonly issuedAtMs: number;
  readonly adminProof: Envelope;
}

/**
 * Signs a recovery authorisation.
 * @param signers the administrator, and also the system key if `needsSystemKey` is true
 */
export const signRecovery = (fields: RecoveryFields, signers: readonly [Signer, ...Signer[]]): Envelope => {
  const json: RecoveryJson = {
    cluster_id: fields.chain,
    set: fields.set.number,
    set_hash: toHex(fields.set.hash),
    after_height: fields.afterHeight,
    voters: fields.voters.map(({ key }) => toHex(key)),
    issued_at_ms: Math.floor(fields.issuedAtMs),
    admin_proof: fields.adminProof,
  };
  const signWith = (signer: Signer) => signEnvelope(recoveryPayloadType, utf8(JSON.stringify(json)), signer);
  const [admin, ...cosigners] = signers;
  const envelope = signWith(admin);
  return { ...envelope, signatures: [envelope, ...cosigners.map(signWith)].flatMap(({ signatures }) => signatures) };
};

/** Encodes an authorisation in the form that certificates carry. */
export const encodeRecovery = (envelope: Envelope): Uint8Array => utf8(JSON.stringify(envelope));

/** The voters of a verified authorisation. They form a quorum only if all of them vote. */
export class RecoveryVoters extends ValidatorSet {
  /** The encoded authorisation. */
  readonly authorisation: Uint8Array;
  readonly afterHeight: number;
  readonly adminProof: AdminProof;

  constructor(authorisation: Uint8Array, json: RecoveryJson, adminProof: AdminProof) {
    super(json.set, validatorsWithKeys(json.voters));
    this.authorisation = authorisation;
    this.afterHeight = json.after_height;
    this.adminProof = adminProof;
  }

  override isQuorum(power: number): boolean {
    return power === this.validators.length;
  }
}

export interface RecoveryTrust {
  readonly chain: string;
  /** The public system key (`U…`). */
  readonly systemKey: string;
}

/** @throws RecoveryError if the bytes are malformed, or the admin proof was not valid at the time of signing */
const parseRecoveryEnvelope = (bytes: Uint8Array, systemKey: string) => {
  try {
    const envelope = envelopeSchema.parse(JSON.parse(fromUtf8(bytes)));
    const { payload, signers } = openEnvelope(envelope);
    const json = recoverySchema.parse(JSON.parse(fromUtf8(payload)));
    const adminProof = verifyAdminProof(json.admin_proof, { systemKey, nowMs: json.issued_at_ms });
    return { type: envelope.payloadType, json, signers, voters: new RecoveryVoters(bytes, json, adminProof) };
  } catch (cause) {
    const detail = cause instanceof IsochronError ? errorText(cause) : 'it is malformed';
    throw new RecoveryError(`the authorisation is invalid (${detail})`, cause);
  }
};

/**
 * Verifies an authorisation for a set. The result does not depend on the current time or membership, so that a node
 * that syncs years later reaches the same result.
 * @throws RecoveryError
 */
export const verifyRecovery = (bytes: Uint8Array, set: ValidatorSet, trust: RecoveryTrust): RecoveryVoters => {
  const { type, json, signers, voters } = parseRecoveryEnvelope(bytes, trust.systemKey);
  const { clusterId, peerId } = voters.adminProof;
  if (type !== recoveryPayloadType || !signers.includes(peerId))
    throw new RecoveryError('the authorisation was not signed by an administrator');
  if (json.cluster_id !== trust.chain || clusterId !== trust.chain)
    throw new RecoveryError('the authorisation is for another cluster');
  if (json.set !== set.number || json.set_hash !== toHex(set.hash))
    throw new RecoveryError('the authorisation is for another validator set');
  if (needsSystemKey(set, voters.validators) && !signers.includes(trust.systemKey))
    throw new RecoveryError('fewer than a third of its validators remain, so the system key must also sign');
  return voters;
};
