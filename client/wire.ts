/**
 * The `isochron/wire` entry point: encodes, decodes and verifies beacons, tokens and feature configurations
 * (docs/wire.md). It needs no connection and also runs in browsers. Byte arguments also accept the text form that other
 * methods return.
 */
import { fromBase64, fromHex } from '../protocol/bytes.ts';
import type { FeatureConfig, RadioMessage, UnsignedMessage } from '../protocol/messages.ts';
import { decodeNkeyPublic, nkeySigner } from '../protocol/nkeys.ts';
import { type AnyFeatureConfig, featureConfigOf } from '../protocol/time/featureConfig.ts';
import * as wire from '../protocol/wire.ts';

export { IsochronError } from '../protocol/errors.ts';
export type {
  Beacon,
  BeaconFields,
  FeatureConfig,
  Mat,
  MatFields,
  PilotPlan,
  RadioMessage,
  UnsignedMessage,
} from '../protocol/messages.ts';
export {
  type AnyFeatureConfig,
  featureConfigDigest,
  isFeatureConfigIntact,
  pilotTimes,
  selectSubcarriers,
} from '../protocol/time/featureConfig.ts';
export { WireError } from '../protocol/tlv.ts';
export { encodeMessage } from '../protocol/wire.ts';

const asBytes = (message: Uint8Array | string): Uint8Array =>
  typeof message === 'string' ? fromBase64(message, 'message') : message;

/**
 * Decodes a beacon, a token or any other message. The `type` field identifies which one it is.
 * @param message raw bytes, or base64 as in replies that contain tokens
 * @throws WireError with the invalid field and its offset; BytesTextError
 */
export const decodeMessage = (message: Uint8Array | string): RadioMessage => wire.decodeMessage(asBytes(message));

/**
 * Encodes and signs a message.
 * @param seed the sender's key seed, as in `member.nk` (`SU…`)
 * @throws WireError for a value that a receiver would reject; NkeyError
 */
export const signMessage = (message: UnsignedMessage, cluster: string, seed: string): Uint8Array =>
  wire.signMessage(message, cluster, nkeySigner(seed).sign);

/**
 * Checks that a message was signed for this cluster with the given key. The caller must check that the message is fresh
 * and that the key's owner is authorised to send it.
 * @param publicKey a member's `peer_id`, or the `group_key` for tokens, either as written in the membership or as 32
 * bytes
 * @throws BytesTextError, NkeyError for a malformed key
 */
export const verifyMessage = (
  message: RadioMessage | Uint8Array | string,
  cluster: string,
  publicKey: Uint8Array | string,
): boolean =>
  wire.verifyMessage(typeof message === 'string' ? asBytes(message) : message, cluster, verifyingKey(publicKey));

const verifyingKey = (key: Uint8Array | string): Uint8Array => {
  if (typeof key !== 'string') return key;
  return key.startsWith('U') ? decodeNkeyPublic(key, 'publicKey') : fromHex(key, 32, 'publicKey');
};

/**
 * Encodes a feature configuration in the form that beacons carry.
 * @throws WireError, BytesTextError
 */
export const encodeFeatureConfig = (config: AnyFeatureConfig): Uint8Array =>
  wire.encodeFeatureConfig(featureConfigOf(config));

/**
 * Decodes the output of `encodeFeatureConfig`. Use `isFeatureConfigIntact` to check its digest.
 * @throws WireError
 */
export const decodeFeatureConfig = (encoded: Uint8Array): FeatureConfig => wire.decodeFeatureConfig(encoded);
