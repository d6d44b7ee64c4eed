/**
 * Builds, checks and encodes admission tokens (`mat`), both for the validator that coordinates a threshold signature
 * and for its co-signers. A token names its device only by a pseudonym, the device's identifier for one epoch.
 */

import type { BusRequest } from '../../bus/bus.ts';
import { fromBase64, fromHex, toBase64, toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Members } from '../../protocol/membership/types.ts';
import { type Mat, type MatFields, signatureBytes } from '../../protocol/messages.ts';
import { epochStart } from '../../protocol/time/epochs.ts';
import { decodeToken, generateTokenId } from '../../protocol/tokens/mats.ts';
import type { Commitment } from '../../protocol/tokens/thresholdSigner.ts';
import type { CommitmentJson, SignRequest, TokenReply } from '../../protocol/tokens/verbs.ts';
import { signedBytes } from '../../protocol/wire.ts';
import { assertEpochTolerated, clusterNow, epochTiming, membersFact } from '../facts.ts';
import { perIncarnation } from '../perIncarnation.ts';
import type { NodeActorWorld } from '../world.ts';
import { PendingRequests } from './pendingRequests.ts';
import { tokenRules } from './tokenRules.ts';

/** This validator has no share of the group key. */
export class NoShareError extends IsochronError {
  constructor() {
    super('NO_GROUP_SHARE', 503, 'this validator has no share of the group key');
  }
}

/** Another validator requested a signature on a token that this one would not issue. */
export class UnsignableError extends IsochronError {
  constructor(field: string) {
    super('MAT_UNSIGNABLE', 403, `this validator refuses to sign the token: ${field} is not acceptable`, {
      details: { field },
    });
  }
}

// ── Pending requests ──

/** A request for a token. */
export interface TokenRequest {
  readonly devicePseudonym: string;
  readonly epoch: number;
  /** The device's proof of its keys, or undefined for a token that an operator grants. */
  readonly proof?: string | undefined;
  readonly deviceMac?: string | undefined;
}

export type TokenCaller = Pick<BusRequest, 'from' | 'timeoutMs'>;

/** The token requests that are waiting for a threshold signature. Each resolves with the signed token. */
export const pendingTokens = perIncarnation(
  (world) => new PendingRequests<TokenRequest, Uint8Array>(world, 'the validators'),
);

// ── Token encoding ──

/**
 * Builds the fields of an unsigned token. `issuers` are the MACs of the validators that will sign it. Its lifetime is
 * `matTtlMs`, unless verifiers stop accepting its epoch before that.
 */
export const newToken = (
  world: Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'identity' | 'random'>,
  request: TokenRequest,
  issuers: readonly Uint8Array[],
): MatFields => {
  const { epochTolerance } = world.config.parameters;
  const { matRegion, matTtlMs } = tokenRules(world);
  const issuedAtMs = Math.floor(clusterNow(world));
  const lastValidMs = epochStart(request.epoch + epochTolerance + 1, epochTiming(world)) - 1;
  return {
    type: 'mat',
    issuers: [...issuers].sort((a, b) => (toHex(a) < toHex(b) ? -1 : 1)),
    devicePseudonym: fromHex(request.devicePseudonym),
    epoch: request.epoch,
    ttlMs: Math.max(0, Math.min(matTtlMs, lastValidMs - issuedAtMs)),
    region: matRegion,
    matId: generateTokenId({ clusterId: world.identity.cluster, genesisMs: world.config.genesisMs }, (length) =>
      world.random.bytes(length),
    ),
    issuedAtMs,
  };
};

/**
 * Decodes a token that another validator wants signed, and checks that this one would issue it too.
 * @throws UnsignableError naming the unacceptable field, EpochNotToleratedError
 */
export const validateSignRequest = (world: NodeActorWorld, { token, commitments }: SignRequest): Mat => {
  const mat = decodeToken(fromBase64(token));
  if (mat === undefined) throw new UnsignableError('token');
  const { beaconFreshnessMs } = world.config.parameters;
  const { matRegion, matTtlMs } = tokenRules(world);
  const members = world.facts.get(membersFact);
  const areIssuersValidators = mat.issuers.every((mac) => members?.byMac(mac)?.role === 'validator');
  const ownMac = toHex(world.identity.mac);
  if (
    !areIssuersValidators ||
    mat.issuers.length !== commitments.length ||
    !mat.issuers.some((mac) => toHex(mac) === ownMac)
  )
    throw new UnsignableError('issuers');
  if (mat.region !== matRegion) throw new UnsignableError('region');
  if (mat.ttlMs > matTtlMs) throw new UnsignableError('ttlMs');
  if (Math.abs(mat.issuedAtMs - clusterNow(world)) > beaconFreshnessMs) throw new UnsignableError('issuedAtMs');
  assertEpochTolerated(world, mat.epoch);
  return mat;
};

/** Returns the bytes that the signature covers. */
export const tokenSignedBytes = (mat: Mat, clusterId: string): Uint8Array =>
  signedBytes('mat', clusterId, mat.bytes.subarray(0, -signatureBytes));

export const buildTokenReply = (token: Uint8Array, members: Members | null | undefined): TokenReply => {
  const mat = decodeToken(token);
  if (mat === undefined) throw new TypeError('cannot decode the newly signed token');
  const { epoch, issuedAtMs, region, ttlMs } = mat;
  return {
    mat: {
      matId: toHex(mat.matId),
      issuers: mat.issuers.map((mac) => members?.byMac(mac)?.name ?? ''),
      devicePseudonym: toHex(mat.devicePseudonym),
      epoch,
      ttlMs,
      region,
      issuedAtMs,
    },
    token: toBase64(token),
  };
};

export const commitmentToJson = ({ index, hiding, binding }: Commitment): CommitmentJson => ({
  index,
  hiding: toHex(hiding),
  binding: toHex(binding),
});
export const commitmentFromJson = ({ index, hiding, binding }: CommitmentJson): Commitment => ({
  index,
  hiding: fromHex(hiding),
  binding: fromHex(binding),
});
