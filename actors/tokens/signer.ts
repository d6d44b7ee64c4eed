/**
 * The `signer` actor (effects of `machines/signer.ts`), which computes this validator's part of the threshold
 * signatures (FROST) on admission tokens. It first publishes a commitment to a pair of nonces, and later signs one
 * token with them. The token service (`mat`) decides what is signed.
 *
 * The actor holds the key share and its prepared single-use nonces. The nonces exist only in this incarnation's memory,
 * so no restart, store or backup can bring a used one back. A validator that signs on its own needs no `signer`.
 */
import { type SignerOperation, type SignerRequest, type SigningItem, signerMachine } from '../../machines/signer.ts';
import { parseGroupShare } from '../../protocol/tokens/groupKey.ts';
import {
  type Commitment,
  createThresholdSigner,
  type PreparedCommitment,
  SigningError,
  type ThresholdSigner,
} from '../../protocol/tokens/thresholdSigner.ts';
import type { EffectsOf } from '../../runtime/core/definition/define.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';

export interface SigningFailure {
  readonly message: string;
  /** Indices of the signers whose commitments or signature shares were invalid. */
  readonly signers: readonly number[];
}
/** The signature or signature share of one token. One token's failure does not affect the rest of its batch. */
export type SigningResult = { readonly value: Uint8Array } | SigningFailure;
/** The result of an operation: its commitments or signing results, or why the signer cannot run it. */
export type SignerResult = { readonly value: unknown } | { readonly message: string };

/** Maximum number of nonces retained for unused commitments. The oldest are evicted. */
const preparedNoncesMax = 4_096;

const commitmentKey = ({ hiding }: Commitment): string => Buffer.from(hiding).toString('latin1');

/** The key share, and the nonces of its unused commitments. */
class SigningShare {
  readonly #signer: ThresholdSigner;
  readonly #random: (length: number) => Uint8Array;
  readonly #preparedNonces = new Map<string, PreparedCommitment>();

  constructor(signer: ThresholdSigner, random: (length: number) => Uint8Array) {
    this.#signer = signer;
    this.#random = random;
  }

  run(operation: SignerOperation): readonly Commitment[] | readonly SigningResult[] {
    return operation.type === 'prepare'
      ? Array.from({ length: operation.count }, () => this.#prepare())
      : operation.items.map((item) => this.#sign(item));
  }

  #prepare(): Commitment {
    const nonces = this.#signer.prepare(this.#random);
    this.#preparedNonces.set(commitmentKey(nonces.commitment), nonces);
    const [oldestKey] = this.#preparedNonces.keys();
    if (this.#preparedNonces.size > preparedNoncesMax && oldestKey !== undefined)
      this.#preparedNonces.delete(oldestKey);
    return nonces.commitment;
  }

  #sign({ commitments, unsignedToken, otherShares }: SigningItem): SigningResult {
    const key = commitments.map(commitmentKey).find((candidate) => this.#preparedNonces.has(candidate));
    const nonces = key === undefined ? undefined : this.#preparedNonces.get(key);
    if (key === undefined || nonces === undefined)
      return { message: 'this signer has no unused nonces for these commitments', signers: [] };
    // Delete the nonces before signing, because using them twice would reveal the key share.
    this.#preparedNonces.delete(key);
    try {
      return otherShares === undefined
        ? { value: this.#signer.sign(nonces, commitments, unsignedToken).part }
        : { value: this.#signer.aggregate(nonces, commitments, unsignedToken, otherShares) };
    } catch (error) {
      if (!(error instanceof SigningError)) throw error;
      return { message: error.message, signers: error.signers };
    }
  }
}

const signerEffects = (world: NodeActorWorld): EffectsOf<typeof signerMachine> => {
  let signingShare: SigningShare | undefined;
  const reply = ({ replyTo, requestId }: SignerRequest, outcome: SignerResult): void =>
    void world.actor(replyTo).send({ type: 'signer.replied', requestId, outcome });
  return {
    loadKeyShare: async () => {
      const share = await parseGroupShare(world.identity.groupShare() ?? new Uint8Array());
      if (share.scheme !== 'frost') throw new Error('this key share has a threshold of 1, so it needs no signer');
      signingShare = new SigningShare(await createThresholdSigner(share), (length) => world.random.bytes(length));
      return null;
    },
    runOperations: ({ requests }) => {
      for (const request of requests) reply(request, { value: signingShare?.run(request.operation) });
    },
    rejectOperations: ({ requests, reason }) => {
      for (const request of requests) reply(request, { message: reason });
    },
  };
};

export const signer = defineNodeActor({
  name: 'signer',
  machine: signerMachine,
  effects: signerEffects,
  operable: ['operator.open'],
});
