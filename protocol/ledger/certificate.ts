/**
 * Validator sets, votes, quorum certificates and commit proofs (HotStuff-2). A certificate is a quorum of votes for one
 * block in one view. A single certificate commits nothing, because two blocks at the same height can each be certified
 * in different views.
 *
 * A view is a numbered consensus round. A ballot is what a vote signs: a phase, a view and a block. Each `find…Fault`
 * function returns the first violated rule, or undefined if its input is valid.
 */
import { concatBytes, u32Bytes, u64Bytes } from '../bytes.ts';
import { ed25519Verify, equalBytes, sha256 } from '../crypto.ts';
import { WireError, WireReader } from '../tlv.ts';
import { signedBytes } from '../wire.ts';
import { type BlockHeader, blockHash, encodeHeader, hashBytes, readHeader } from './block.ts';

// ── Validators ────────────────────────────────────────────────────────────────

/** Maximum size of a validator set. With more validators, a certificate would be larger than a block. */
const validatorsMax = 1_000;
const votingPowerMax = 1_000_000;
const keyBytes = 32;

export interface LedgerValidator {
  /** The 32-byte Ed25519 public key. */
  readonly key: Uint8Array;
  /** Voting power, from 1 to 1,000,000. */
  readonly power: number;
}

/** A numbered validator set. A chain's first set is number 0, and each change increments the number. */
export class ValidatorSet {
  /** The set's number. The first set is 0, and each change of validators adds 1. */
  readonly number: number;
  /** The validators, in the order to which votes and certificates refer. */
  readonly validators: readonly LedgerValidator[];
  /** SHA-256 hash of the encoded validators, as in `BlockHeader.nextSet`. */
  readonly hash: Uint8Array;
  readonly #totalPower: number;

  /** @throws WireError if the set is empty, too large or contains a duplicate key */
  constructor(number: number, validators: readonly LedgerValidator[]) {
    checkValidators(validators);
    this.number = number;
    this.validators = validators;
    this.hash = sha256(encodeValidators(validators));
    this.#totalPower = validators.reduce((sum, { power }) => sum + power, 0);
  }

  /** Checks whether `power` is more than two thirds of the total voting power. */
  isQuorum(power: number): boolean {
    return power * 3 > this.#totalPower * 2;
  }

  /** Returns the index of a key, or −1 if it is not in the set. */
  indexOf(key: Uint8Array): number {
    return this.validators.findIndex((validator) => validator.key.every((byte, i) => byte === key[i]));
  }
}

const rejectField = (field: string, message: string): never => {
  throw new WireError('WIRE_FIELD', field, 0, message);
};

const checkValidators = (validators: readonly LedgerValidator[]): void => {
  const { length } = validators;
  if (length === 0 || length > validatorsMax) rejectField('validators', `${length}, expected 1 to ${validatorsMax}`);
  const keys = new Set(validators.map(({ key }) => key.join()));
  if (keys.size < length) rejectField('validators.key', 'the same key appears twice');
  for (const { key, power } of validators) {
    if (key.length !== keyBytes) rejectField('validators.key', `${key.length} bytes, expected ${keyBytes}`);
    if (!Number.isInteger(power) || power < 1 || power > votingPowerMax) {
      rejectField('validators.power', `${power}, expected 1 to ${votingPowerMax}`);
    }
  }
};

/** Encodes `n u16`, followed by `key 32, power u32` for each validator. */
const encodeValidators = (validators: readonly LedgerValidator[]): Uint8Array =>
  concatBytes(
    Uint8Array.of(validators.length >> 8, validators.length & 0xff),
    ...validators.flatMap(({ key, power }) => [key, u32Bytes(power)]),
  );

const readValidators = (reader: WireReader): readonly LedgerValidator[] => {
  const count = reader.u16('validators');
  if (count > validatorsMax) rejectField('validators', `${count}, more than ${validatorsMax}`);
  return Array.from({ length: count }, () => ({
    key: reader.bytes(keyBytes, 'validators.key').slice(),
    power: reader.u32('validators.power'),
  }));
};

// ── Votes ─────────────────────────────────────────────────────────────────────

const signatureBytes = 64;
const bitsPerByte = 8;

/** A `prepare` vote is for a block. A `commit` vote is for the certificate that the block received in the same view. */
const phases = { prepare: 1, commit: 2 } as const;
export type Phase = keyof typeof phases;

export interface Ballot {
  /** The voting phase. */
  readonly phase: Phase;
  /** Number of the validator set that votes. */
  readonly set: number;
  /** The view (round) in which the vote is cast. */
  readonly view: number;
  /** Height of the block. */
  readonly height: number;
  /** Hash of the block. */
  readonly block: Uint8Array;
}

export interface Vote {
  /** What the validator voted for. */
  readonly ballot: Ballot;
  /** Index of the validator in its set. */
  readonly voter: number;
  /** The validator's signature over the ballot. */
  readonly signature: Uint8Array;
}

export interface Certificate extends Ballot {
  /** A bitmap, least significant bit first, in which bit i is set if validator i signed. */
  readonly signers: Uint8Array;
  /** The signatures, in signer order. */
  readonly signatures: readonly Uint8Array[];
  /** A recovery authorisation (`recovery.ts`). If it is present, `signers` refers to the voters that it lists. */
  readonly recovery?: Uint8Array;
}

/** Proves that a block and all blocks before it are final. */
export type CommitProof =
  /** The block has a prepare certificate and a commit certificate from the same view. */
  | { readonly kind: 'double'; readonly prepared: Certificate; readonly committed: Certificate }
  /** The block and its child were certified in consecutive views. */
  | {
      readonly kind: 'consecutive';
      readonly prepared: Certificate;
      readonly child: BlockHeader;
      readonly childPrepared: Certificate;
    };

/** The reasons why a certificate or a commit proof is invalid. */
export type ProofFault =
  | 'unknown_set'
  | 'no_quorum'
  | 'bad_signer'
  | 'bad_signature'
  | 'wrong_phase'
  | 'wrong_block'
  | 'wrong_height'
  | 'wrong_view'
  | 'not_the_child'
  | 'not_consecutive';

/** Looks up a validator set by its number. */
export type SetLookup = (number: number) => ValidatorSet | undefined;

/**
 * Verifies a recovery authorisation, and returns the voters that replace the set at this height, or undefined if it is
 * invalid.
 */
export type RecoveryLookup = (recovery: Uint8Array, set: ValidatorSet, height: number) => ValidatorSet | undefined;

// ── Encoding ──

/** The first byte of a certificate with a recovery authorisation. Other certificates start with their phase. */
const recoveryMarker = 3;

const ballotBytes = ({ phase, set, view, height, block }: Ballot): Uint8Array =>
  concatBytes(Uint8Array.of(phases[phase]), u32Bytes(set), u64Bytes(view), u64Bytes(height), block);

/** Returns the bytes that a validator signs to vote for a block. */
export const votedBytes = (chain: string, ballot: Ballot): Uint8Array =>
  signedBytes('ledger_vote', chain, ballotBytes(ballot));

/**
 * Encodes the ballot, followed by `length u8, signers length, signature 64 × signers`. A recovery authorisation
 * precedes the ballot, as `marker u8, length u32, authorisation`.
 */
export const encodeCertificate = (certificate: Certificate): Uint8Array => {
  const { signers, signatures, recovery } = certificate;
  const prefix = recovery === undefined ? [] : [Uint8Array.of(recoveryMarker), u32Bytes(recovery.length), recovery];
  return concatBytes(...prefix, ballotBytes(certificate), Uint8Array.of(signers.length), signers, ...signatures);
};

const decodePhase = (code: number, offset: number): Phase => {
  if (code === phases.prepare) return 'prepare';
  if (code === phases.commit) return 'commit';
  throw new WireError('WIRE_FIELD', 'phase', offset, `${code}, expected 1 or 2`);
};

const isSigner = (signers: Uint8Array, index: number): boolean =>
  (((signers[Math.floor(index / bitsPerByte)] ?? 0) >> (index % bitsPerByte)) & 1) === 1;

const signerIndexes = (signers: Uint8Array): readonly number[] =>
  Array.from({ length: signers.length * bitsPerByte }, (_, i) => i).filter((i) => isSigner(signers, i));

/** @throws WireError */
export const readCertificate = (reader: WireReader): Certificate => {
  const first = reader.u8('phase');
  const recovery = first === recoveryMarker ? reader.bytes(reader.u32('recovery'), 'recovery') : undefined;
  const phase = decodePhase(recovery === undefined ? first : reader.u8('phase'), reader.offset - 1);
  const ballot = {
    phase,
    set: reader.u32('set'),
    view: reader.u64('view'),
    height: reader.u64('height'),
    block: reader.bytes(hashBytes, 'block'),
  };
  const signers = reader.bytes(reader.u8('signers'), 'signers');
  const signatures = signerIndexes(signers).map(() => reader.bytes(signatureBytes, 'signature'));
  return { ...ballot, signers, signatures, ...(recovery && { recovery }) };
};

const proofKinds = { double: 1, consecutive: 2 } as const;

/** Encodes `kind u8`, followed by `certificate, certificate` or `certificate, header, certificate`. */
const encodeProof = (proof: CommitProof): Uint8Array => {
  const first = [Uint8Array.of(proofKinds[proof.kind]), encodeCertificate(proof.prepared)];
  return proof.kind === 'double'
    ? concatBytes(...first, encodeCertificate(proof.committed))
    : concatBytes(...first, encodeHeader(proof.child), encodeCertificate(proof.childPrepared));
};

const readProof = (reader: WireReader): CommitProof => {
  const { offset } = reader;
  const kind = reader.u8('kind');
  if (kind !== proofKinds.double && kind !== proofKinds.consecutive) {
    throw new WireError('WIRE_FIELD', 'kind', offset, `${kind}, expected 1 or 2`);
  }
  const prepared = readCertificate(reader);
  return kind === proofKinds.double
    ? { kind: 'double', prepared, committed: readCertificate(reader) }
    : { kind: 'consecutive', prepared, child: readHeader(reader), childPrepared: readCertificate(reader) };
};

/** A header with its commit proof. Peers report their chain tip in this form. */
export interface ProvenHeader {
  /** The header of a final block. */
  readonly header: BlockHeader;
  /** The certificates that prove that the block is final. */
  readonly proof: CommitProof;
}

/** Encodes a header and its commit proof for transfer between peers. */
export const encodeProven = ({ header, proof }: ProvenHeader): Uint8Array =>
  concatBytes(encodeHeader(header), encodeProof(proof));

/** @throws WireError */
export const decodeProven = (bytes: Uint8Array): ProvenHeader => {
  const reader = new WireReader(bytes);
  const provenHeader = { header: readHeader(reader), proof: readProof(reader) };
  reader.requireNoTrailingBytes();
  return provenHeader;
};

// ── Collecting votes ──────────────────────────────────────────────────────────

/** Builds a certificate from votes that the caller has verified. Duplicate votes from one voter count once. */
export const certify = (ballot: Ballot, votes: readonly Vote[], set: ValidatorSet): Certificate => {
  const signers = new Uint8Array(Math.ceil(set.validators.length / bitsPerByte));
  const signaturesByVoter = new Map(votes.map(({ voter, signature }) => [voter, signature]));
  const sortedVotes = [...signaturesByVoter].sort(([a], [b]) => a - b);
  for (const [voter] of sortedVotes) {
    const byte = Math.floor(voter / bitsPerByte);
    signers[byte] = (signers[byte] ?? 0) | (1 << (voter % bitsPerByte));
  }
  return { ...ballot, signers, signatures: sortedVotes.map(([, signature]) => signature) };
};

export const isVoteValid = (chain: string, { ballot, voter, signature }: Vote, set: ValidatorSet): boolean => {
  const key = set.validators[voter]?.key;
  return key !== undefined && ed25519Verify(key, votedBytes(chain, ballot), signature);
};

// ── Verifying proofs ──

/**
 * Verifies that a quorum of the validator set has signed a certificate. With a recovery authorisation, all of the
 * voters that it lists must have signed. Returns the fault, if any.
 */
export const findCertificateFault = (
  chain: string,
  certificate: Certificate,
  lookUpSet: SetLookup,
  lookUpRecovery?: RecoveryLookup,
): ProofFault | undefined => {
  const { recovery, height } = certificate;
  const validatorSet = lookUpSet(certificate.set);
  const set = validatorSet && recovery ? lookUpRecovery?.(recovery, validatorSet, height) : validatorSet;
  if (set === undefined) return 'unknown_set';
  const voters = signerIndexes(certificate.signers);
  if (voters.some((voter) => set.validators[voter] === undefined)) return 'bad_signer';
  // Check the quorum first, so that a certificate with too few votes costs no signature verification.
  if (!set.isQuorum(voters.reduce((sum, voter) => sum + (set.validators[voter]?.power ?? 0), 0))) return 'no_quorum';
  const signedMessage = votedBytes(chain, certificate);
  const isSigned = (voter: number, i: number): boolean => {
    const key = set.validators[voter]?.key;
    const signature = certificate.signatures[i];
    return key !== undefined && signature !== undefined && ed25519Verify(key, signedMessage, signature);
  };
  return voters.every(isSigned) ? undefined : 'bad_signature';
};

const findBallotFault = (certificate: Certificate, header: BlockHeader, phase: Phase, view: number) => {
  if (certificate.phase !== phase) return 'wrong_phase';
  if (certificate.height !== header.height) return 'wrong_height';
  // The certificate's view may be later than the header's, because an uncommitted block can be proposed again.
  if (certificate.view !== view || view < header.view) return 'wrong_view';
  if (certificate.set !== header.set) return 'unknown_set';
  return equalBytes(certificate.block, blockHash(header)) ? undefined : 'wrong_block';
};

/** Verifies that a commit proof makes the header's block final. Returns the fault, if any. */
export const findProofFault = (
  chain: string,
  { header, proof }: ProvenHeader,
  lookUpSet: SetLookup,
  lookUpRecovery?: RecoveryLookup,
): ProofFault | undefined => {
  const { prepared } = proof;
  const { view } = prepared;
  const secondCertificate = proof.kind === 'double' ? proof.committed : proof.childPrepared;
  return (
    findBallotFault(prepared, header, 'prepare', view) ??
    (proof.kind === 'double'
      ? findBallotFault(proof.committed, header, 'commit', view)
      : (findChildFault(header, proof.child, view) ??
        findBallotFault(proof.childPrepared, proof.child, 'prepare', view + 1))) ??
    findCertificateFault(chain, prepared, lookUpSet, lookUpRecovery) ??
    findCertificateFault(chain, secondCertificate, lookUpSet, lookUpRecovery)
  );
};

/**
 * Checks that `child` directly follows `header` in both height and view. With a gap in the views, another block could
 * have been certified in between.
 */
const findChildFault = (header: BlockHeader, child: BlockHeader, view: number): ProofFault | undefined => {
  if (child.height !== header.height + 1 || !equalBytes(child.parent, blockHash(header))) return 'not_the_child';
  return child.view === view + 1 ? undefined : 'not_consecutive';
};

// ── Validator set changes ──

/**
 * A change of the validator set. Each block commits to the set that votes on the next block. A node that trusts one set
 * can therefore follow the changes to the newest set without reading the blocks in between.
 */
export interface SetChange {
  /** The last block of the old set, which commits to the new set. */
  readonly proven: ProvenHeader;
  readonly set: ValidatorSet;
}

/** Encodes each change as `length u32, header and proof`, followed by the validators. */
export const encodeSetChanges = (changes: readonly SetChange[]): Uint8Array =>
  concatBytes(
    ...changes.flatMap(({ proven: provenHeader, set }) => {
      const encoded = encodeProven(provenHeader);
      return [u32Bytes(encoded.length), encoded, encodeValidators(set.validators)];
    }),
  );

/** @throws WireError */
export const decodeSetChanges = (bytes: Uint8Array): readonly SetChange[] => {
  const reader = new WireReader(bytes);
  const changes: SetChange[] = [];
  while (reader.offset < bytes.length) {
    const provenHeader = decodeProven(reader.bytes(reader.u32('length'), 'proven'));
    changes.push({ proven: provenHeader, set: new ValidatorSet(provenHeader.header.set + 1, readValidators(reader)) });
  }
  return changes;
};

/**
 * Verifies that the old validator set, which must be known, has committed to the new set. Returns the fault, if any.
 */
export const findSetChangeFault = (
  chain: string,
  { proven: provenHeader, set }: SetChange,
  lookUpSet: SetLookup,
  lookUpRecovery?: RecoveryLookup,
): ProofFault | undefined => {
  if (set.number !== provenHeader.header.set + 1 || !equalBytes(set.hash, provenHeader.header.nextSet))
    return 'unknown_set';
  return findProofFault(chain, provenHeader, lookUpSet, lookUpRecovery);
};
