/**
 * Effects of `machines/signer.ts`: signs with this validator's key share. `mat` decides what is signed.
 *
 * One FROST signature share takes 9 to 18 ms of CPU time, which would delay beacons and heartbeats. The `signer` actor
 * therefore runs in its own thread, where it holds the key share and its prepared single-use nonces. The key share is
 * the only secret that leaves `identity`. Trade-off: it is in the memory of two threads. A validator that signs on its
 * own needs no `signer`, because plain Ed25519 is faster than a message to a thread.
 */
import { type SignerRequest, type SignerTask, signerMachine } from '../../machines/signer.ts';
import { parseGroupShare } from '../../protocol/tokens/groupKey.ts';
import {
  type Commitment,
  createThresholdSigner,
  type PreparedCommitment,
  type ThresholdSigner,
} from '../../protocol/tokens/thresholdSigner.ts';
import type { EffectsOf } from '../../runtime/core/definition/define.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';

/** The result of a task. It is plain data, because it is passed between threads. */
export type SignerResult =
  | { readonly value: unknown }
  | {
      readonly message: string;
      /** Indices of the signers whose signature shares were invalid. */
      readonly signers: readonly number[];
    };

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

  /** @throws SigningError */
  run(task: SignerTask): unknown {
    switch (task.type) {
      case 'prepare':
        return Array.from({ length: task.count }, () => this.#prepare());
      case 'sign':
        return this.#sign(task.commitments, task.unsignedToken);
      case 'join':
        return this.#signer.join(task.commitments, task.unsignedToken, task.parts);
    }
  }

  #prepare(): Commitment {
    const nonces = this.#signer.prepare(this.#random);
    this.#preparedNonces.set(commitmentKey(nonces.commitment), nonces);
    const [oldestKey] = this.#preparedNonces.keys();
    if (this.#preparedNonces.size > preparedNoncesMax && oldestKey !== undefined)
      this.#preparedNonces.delete(oldestKey);
    return nonces.commitment;
  }

  #sign(commitments: readonly Commitment[], message: Uint8Array): unknown {
    const key = commitments.map(commitmentKey).find((candidate) => this.#preparedNonces.has(candidate));
    const nonces = key === undefined ? undefined : this.#preparedNonces.get(key);
    if (key === undefined || nonces === undefined)
      throw new Error('this signer has no unused nonces for these commitments');
    // Delete the nonces before signing, because using them twice would reveal the key share.
    this.#preparedNonces.delete(key);
    return this.#signer.sign(nonces, commitments, message);
  }
}

const signerEffects = (world: NodeActorWorld): EffectsOf<typeof signerMachine> => {
  let signingShare: SigningShare | undefined;
  const runTask = ({ task }: SignerRequest): SignerResult => {
    try {
      return { value: signingShare?.run(task) };
    } catch (error) {
      const { message, signers = [] } = error as Error & { readonly signers?: readonly number[] };
      return { message, signers };
    }
  };
  const reply = ({ replyTo, requestId }: SignerRequest, outcome: SignerResult): void =>
    void world.actor(replyTo).send({ type: 'signer.replied', requestId, outcome });
  return {
    loadKeyShare: async () => {
      const share = await parseGroupShare(world.identity.groupShare() ?? new Uint8Array());
      if (share.scheme !== 'frost') throw new Error('this key share has a threshold of 1, so it needs no signer');
      signingShare = new SigningShare(await createThresholdSigner(share), (length) => world.random.bytes(length));
      return null;
    },
    runTasks: ({ requests }) => {
      for (const request of requests) reply(request, runTask(request));
    },
    rejectTasks: ({ requests, reason }) => {
      for (const request of requests) reply(request, { message: reason, signers: [] });
    },
  };
};

export const signer = defineNodeActor({
  name: 'signer',
  module: import.meta.url,
  machine: signerMachine,
  effects: signerEffects,
  operable: ['operator.open'],
});
