/**
 * Encodes, signs, decodes and verifies the binary messages between nodes, such as the leader's time beacons
 * (docs/wire.md). They are called radio messages, although they travel over NATS or UDP. Every message has exactly one
 * encoding. Receivers must check freshness, election terms and membership themselves.
 *
 * A feature configuration is the part of a beacon that tells nodes how to measure the radio channel.
 */
import { concatBytes, utf8 } from './bytes.ts';
import { ed25519Verify, equalBytes } from './crypto.ts';
import {
  digestInputFields,
  type FeatureConfig,
  featureConfig,
  featureConfigFieldName,
  type MessageName,
  messageTypes,
  nestedTypes,
  type RadioMessage,
  readSigned,
  type Signed,
  signatureBytes,
  type UnsignedMessage,
  writeBody,
  writeFields,
  writer,
} from './messages.ts';
import { tlvHeaderBytes, WireError, WireReader } from './tlv.ts';

// ── Encoding ────────────────────────────────────────────────────────────────

/** Writes everything except the signature. The length in the header already includes the signature. */
const writeUnsigned = (message: UnsignedMessage): void => {
  writer.reset();
  writer.openMessage(messageTypes[message.type]);
  writeBody(message);
  writer.closeMessage(signatureBytes);
};

/**
 * Encodes a signed message.
 * @throws WireError for a value that a receiver would reject
 */
export const encodeMessage = (message: UnsignedMessage & Pick<Signed, 'signature'>): Uint8Array => {
  writeUnsigned(message);
  writer.bytes(message.signature, signatureBytes, 'signature');
  return writer.written().slice();
};

/** Encodes a feature configuration with its header, as in a beacon. */
export const encodeFeatureConfig = (config: FeatureConfig): Uint8Array => {
  writer.reset();
  featureConfig.write(config, featureConfigFieldName, config);
  return writer.written().slice();
};

/** Encodes a feature configuration up to `digest`. The result is a view that the next encoding overwrites. */
export const encodeDigestInput = (config: Omit<FeatureConfig, 'digest'>): Uint8Array => {
  writer.reset();
  writer.open(nestedTypes.featureConfig, featureConfigFieldName);
  writeFields(config, digestInputFields);
  return writer.written(tlvHeaderBytes);
};

// ── Decoding ────────────────────────────────────────────────────────────────

const messageNames = new Map<number | undefined, MessageName>(
  (Object.keys(messageTypes) as MessageName[]).map((name) => [messageTypes[name], name]),
);

/**
 * Decodes one complete radio message.
 * @returns the message. Its byte fields and `bytes` are views of `encoded`, which must not be modified afterwards.
 * @throws WireError that identifies the field and offset. No input causes any other error.
 */
export const decodeMessage = (encoded: Uint8Array): RadioMessage => {
  const reader = new WireReader(encoded);
  const type = reader.openMessage();
  const name = messageNames.get(type);
  if (name === undefined) {
    const hex = type.toString(16).padStart(2, '0');
    throw new WireError('WIRE_UNKNOWN_TYPE', 'type', 0, `unknown message type 0x${hex}`);
  }
  const message = readSigned(reader, name, 0);
  reader.closeMessage();
  return message;
};

/** Decodes a feature configuration, as `encodeFeatureConfig` writes it. @throws WireError */
export const decodeFeatureConfig = (encoded: Uint8Array): FeatureConfig => {
  const reader = new WireReader(encoded);
  const config = featureConfig.read(reader, featureConfigFieldName, {});
  reader.requireNoTrailingBytes();
  return config;
};

// ── Signatures ──────────────────────────────────────────────────────────────

/** Returns the bytes to sign: `isochron/<name>/v1`, 0, the cluster ID, 0, and the message up to its signature. */
export const signedBytes = (name: string, clusterId: string, body: Uint8Array): Uint8Array =>
  concatBytes(utf8(`isochron/${name}/v1\0${clusterId}\0`), body);

/** An encoded message that is waiting for its signature, for example during threshold signing. */
export interface SignableMessage {
  /** The bytes to sign. */
  readonly signed: Uint8Array;
  /**
   * Returns the complete encoded message.
   * @throws WireError if the signature has the wrong length
   */
  withSignature(signature: Uint8Array): Uint8Array;
}

/**
 * Encodes a message without its signature.
 * @throws WireError for a value that a receiver would reject
 */
export const encodeUnsigned = (message: UnsignedMessage, clusterId: string): SignableMessage => {
  writeUnsigned(message);
  const body = writer.written().slice();
  return {
    signed: signedBytes(message.type, clusterId, body),
    withSignature: (signature) => {
      const { length } = signature;
      if (length === signatureBytes) return concatBytes(body, signature);
      throw new WireError('WIRE_FIELD', 'signature', body.length, `${length} bytes, expected ${signatureBytes}`);
    },
  };
};

/**
 * Encodes and signs a message.
 * @param sign signs with the sender's Ed25519 member key (`Identity.sign`, `Signer.sign`)
 * @returns the complete encoded message, as `decodeMessage` reads it
 * @throws WireError for a value that a receiver would reject
 */
export const signMessage = (
  message: UnsignedMessage,
  clusterId: string,
  sign: (bytes: Uint8Array) => Uint8Array,
): Uint8Array => {
  const { signed: signedData, withSignature } = encodeUnsigned(message, clusterId);
  return withSignature(sign(signedData));
};

/**
 * Checks that `publicKey` signed the message for this cluster, but not that the key is authorised to do so. The beacon
 * inside a SYNC_REPLY has its own signature, which must be verified separately.
 */
export const verifyMessage = (
  message: RadioMessage | Uint8Array,
  clusterId: string,
  publicKey: Uint8Array,
): boolean => {
  const encoded = message instanceof Uint8Array ? message : message.bytes;
  const name = messageNames.get(encoded[0]);
  if (name === undefined || encoded.length <= signatureBytes) return false;
  const end = encoded.length - signatureBytes;
  return isSignedBy(publicKey, signedBytes(name, clusterId, encoded.subarray(0, end)), encoded.subarray(end));
};

/** Capacity of the verification cache. It exceeds the number of messages in flight at any time. */
const verificationCacheMax = 1_024;
/** Cached verification results by key and signature. Only simulations enable the cache. */
let verificationCache: Map<string, { readonly signed: Uint8Array; readonly isValid: boolean }> | undefined;

const verificationCacheKey = (...parts: readonly Uint8Array[]): string => Buffer.concat(parts).toString('latin1');

const cacheVerification = (key: string, signedData: Uint8Array, isValid: boolean): boolean => {
  if ((verificationCache?.size ?? 0) >= verificationCacheMax) verificationCache?.clear();
  verificationCache?.set(key, { signed: signedData, isValid });
  return isValid;
};

const isSignedBy = (publicKey: Uint8Array, signedData: Uint8Array, signature: Uint8Array): boolean => {
  if (verificationCache === undefined) return ed25519Verify(publicKey, signedData, signature);
  const key = verificationCacheKey(publicKey, signature);
  const cached = verificationCache.get(key);
  if (cached !== undefined && equalBytes(cached.signed, signedData)) return cached.isValid;
  return cacheVerification(key, signedData, ed25519Verify(publicKey, signedData, signature));
};

/**
 * Enables the verification cache for simulations, whose nodes share a process. Each signature is then verified once
 * rather than by every receiver. All other checks still run on every node.
 */
export const enableVerificationCache = (): void => {
  verificationCache ??= new Map();
};

/** For simulations: wraps a signer so that this process accepts its signatures without verifying them. */
export const withTrustedSignatures = (publicKey: Uint8Array, sign: (bytes: Uint8Array) => Uint8Array) => {
  return (signedData: Uint8Array): Uint8Array => {
    const signature = sign(signedData);
    cacheVerification(verificationCacheKey(publicKey, signature), signedData.slice(), /* isValid */ true);
    return signature;
  };
};
