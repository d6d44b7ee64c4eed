/**
 * The co-signer's side of a threshold signature (FROST) on admission tokens (`mat`). The coordinating validator first
 * requests nonce commitments (`signer.prepare`), and then this validator's signature shares (`signer.sign`).
 *
 * A co-signer validates each token independently. Only an operator's grant, which has no device proof, is accepted on
 * the coordinator's word.
 */
import type { SigningItem } from '../../machines/signer.ts';
import { toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { readShareHeader } from '../../protocol/tokens/groupKey.ts';
import type { SignRequest } from '../../protocol/tokens/verbs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { NodeActorWorld } from '../world.ts';
import { checkProof } from './keys.ts';
import { prepareOwnCommitments, SignerError, signWithOwnShare } from './signerOperations.ts';
import {
  commitmentFromJson,
  commitmentToJson,
  NoShareError,
  tokenSignedBytes,
  UnsignableError,
  validateSignRequest,
} from './signing.ts';

/** @throws NoShareError, UnsignableError, SignerError */
export const prepareCommitments = async (
  world: NodeActorWorld,
  count: number,
): Promise<VerbReply<'signer.prepare'>> => {
  const keyShare = world.identity.groupShare();
  if (keyShare === undefined) throw new NoShareError();
  const { groupKey, threshold } = readShareHeader(keyShare);
  if (threshold === 1) throw new UnsignableError('threshold');
  const commitments = await prepareOwnCommitments(world, count);
  return { groupKey: toHex(groupKey), commitments: commitments.map(commitmentToJson), batches: true };
};

const checkToken = async (world: NodeActorWorld, from: string, request: SignRequest): Promise<SigningItem> => {
  const mat = validateSignRequest(world, request);
  const { deviceMac, proof } = request;
  if (proof === undefined) {
    world.log.info('grant_signed', { from, matId: toHex(mat.matId) });
    world.metrics.count('tokens_granted_total');
  } else await checkProof(world, { epoch: mat.epoch, devicePseudonym: toHex(mat.devicePseudonym), deviceMac, proof });
  return {
    commitments: request.commitments.map(commitmentFromJson),
    unsignedToken: tokenSignedBytes(mat, world.identity.cluster),
  };
};

const toRefusal = (error: unknown): IsochronError => {
  if (error instanceof IsochronError) return error;
  throw error;
};

/**
 * Signs the acceptable tokens of a request: its first token, and any further ones in `more`. The reply has a signature
 * share (`part`) or a refusal for each. Version 0.10 omits `more` for a single token, and expects a refusal as an
 * error reply.
 */
export const createSignatureShares = async (
  world: NodeActorWorld,
  from: string,
  { more, ...first }: VerbRequest<'signer.sign'>,
): Promise<VerbReply<'signer.sign'>> => {
  const checks = [first, ...(more ?? [])].map((request) => checkToken(world, from, request).catch(toRefusal));
  const checked = await Promise.all(checks);
  const items = checked.flatMap((item) => (item instanceof IsochronError ? [] : item));
  const results = items.length === 0 ? [] : await signWithOwnShare(world, items);
  const outcomes = checked.map((item) => {
    if (item instanceof IsochronError) return item;
    const result = results[items.indexOf(item)] ?? { message: 'the signer skipped this token' };
    return 'value' in result ? toHex(result.value) : new SignerError(result.message);
  });
  if (more !== undefined)
    return { parts: outcomes.map((outcome) => (typeof outcome === 'string' ? outcome : { refused: outcome.message })) };
  const [outcome = new SignerError('the signer skipped this token')] = outcomes;
  if (outcome instanceof IsochronError) throw outcome;
  return { part: outcome };
};
