/**
 * The protocol with which a device and a validator turn their measurements of the radio channel between them into the
 * same bits, which are an input to the device's keys. It takes two requests (docs/hardware.md):
 *
 * 1. The device offers its measured windows and subcarriers. The validator answers with the common ones and its mask.
 * 2. The device sends its mask, a secure sketch and a proof of the common bits. The validator derives the keys.
 *
 * A window is a short period in which both ends measure the radio channel. Subcarriers are counted per antenna
 * pair. A mask marks the subcarriers that an end keeps, because their amplitude gives a clear bit (`quantise.ts`). The
 * sketch is error-correction data (`bch.ts`). Everything except the bits is public. Each message is authenticated with
 * the link secret (the ends' long-term shared secret), the epoch, a nonce, both MAC addresses and the measurement
 * settings, so it cannot be modified, replayed or reflected. The field `mac` holds that authentication code.
 */
import { z } from 'zod';
import { fromBase64, lengthPrefixed, packBits, toBase64, u32Bytes, unpackBits, utf8 } from '../bytes.ts';
import { equalBytes, hkdfSha256, hmacSha256 } from '../crypto.ts';
import { epochSchema, hex } from '../declaration.ts';
import type { FeatureBits, KeyContext } from '../identity/featureKeys.ts';
import type { RandomBytes } from '../identity/identity.ts';
import { makeSketch, recoverFromSketch, sketchBitsMax } from './bch.ts';
import {
  inferAntennaCounts,
  isSameWindow,
  isWithinAntennaCounts,
  type LinkVector,
  vectorLength,
  type WindowId,
} from './history.ts';
import {
  AgreementError,
  applyMask,
  type Bits,
  featureBitsOf,
  type QuantiserConfig,
  quantise,
  selectUsableSubcarriers,
} from './quantise.ts';

/** Maximum number of windows that one agreement uses. */
const agreedWindowsMax = 4;
/** Maximum number of windows that a device offers. */
const offeredWindowsMax = 8;
/**
 * Minimum number of bits that both ends must extract, because fewer could match by chance. Even with 16 bits, unrelated
 * channels matched in 26 of 3,000 trials with one measurement window.
 */
const commonBitsMin = 16;
/**
 * Minimum fraction of the local key bits that the peer must also have extracted. Without this limit, an attacker could
 * select only the few bits that are easy to guess. Simulated links reach 0.6 at an SNR of 10 dB, but real links may
 * reach less.
 */
const maskOverlapMin = 0.5;
/**
 * Minimum fraction of this end's measured subcarriers that the peer must also have measured. On a real link, nearly all
 * match.
 */
const measuredOverlapMin = 0.75;

/** The context of an agreement, which must be the same at both ends. */
export type AgreementContext = Omit<KeyContext, 'counter'>;

/** The inputs of the device or the validator to a key agreement. */
export interface AgreementParty {
  readonly terms: AgreementContext;
  /** The 32-byte link secret. */
  readonly linkSecret: Uint8Array;
  readonly config: QuantiserConfig;
  /** The measured windows. The agreement uses those that both ends have. */
  readonly windows: readonly LinkVector[];
}

/** The device's first request. In all agreement messages, bitmaps are packed with the most significant bit first. */
interface SubcarrierOffer {
  readonly windows: readonly WindowId[];
  /** One bit per subcarrier and antenna pair, set if the channel was measured there in all of these windows. */
  readonly usable: Uint8Array;
  readonly mac: Uint8Array;
}

export interface SubcarrierReply extends SubcarrierOffer {
  /** One flag per window and position, set if this side extracted a key bit there. */
  readonly mask: Uint8Array;
}
export interface SketchMessage extends SubcarrierReply {
  /** The helper data of the secure sketch, with which the validator corrects a differing bit. */
  readonly helper: Uint8Array;
  /** HMAC of the common bits. */
  readonly proof: Uint8Array;
}

// ── The steps ────────────────────────────────────────────────────────────────

/**
 * Builds the device's first request. It prefers the previous epoch's windows, so that a late agreement, such as one
 * with a new leader, leaves the current epoch's windows for the next epoch's keys.
 * @throws AgreementError NO_WINDOW
 */
export const createSubcarrierOffer = (device: AgreementParty): SubcarrierOffer => {
  const selectedWindows = device.windows.toSorted((a, b) => a.epoch - b.epoch).slice(0, offeredWindowsMax);
  if (selectedWindows.length === 0) throw new AgreementError('NO_WINDOW');
  const windows = selectedWindows.map(({ epoch, window }) => ({ epoch, window }));
  const offer = { windows, usable: packBits(findUsableSubcarriers(selectedWindows)) };
  return { ...offer, mac: offerMac(device, offer) };
};

/**
 * Builds the validator's reply from the first offered windows that it has also measured.
 * @throws AgreementError
 */
export const replyToSubcarrierOffer = (validator: AgreementParty, offer: SubcarrierOffer): SubcarrierReply => {
  requireMac(offer.mac, offerMac(validator, offer));
  const windows = offer.windows
    .filter((id) => validator.windows.some((vector) => isSameWindow(vector, id)))
    .slice(0, agreedWindowsMax);
  const selectedWindows = selectWindows(validator, windows);
  const usable = commonUsableSubcarriers(selectedWindows, offer.usable);
  const answer = {
    windows,
    usable: packBits(usable),
    mask: packBits(quantiseAll(validator, selectedWindows, usable).mask),
  };
  return { ...answer, mac: replyMac(validator, offer, answer) };
};

/**
 * Builds the device's second request and returns it with the common bits.
 * @throws AgreementError
 */
export const createSketchMessage = (
  device: AgreementParty,
  offer: SubcarrierOffer,
  answer: SubcarrierReply,
  random: RandomBytes,
): { readonly sketch: SketchMessage; readonly bits: FeatureBits } => {
  requireMac(answer.mac, replyMac(device, offer, answer));
  const { windows, usable } = answer;
  const selectedWindows = selectWindows(device, windows);
  const localBits = quantiseAll(device, selectedWindows, commonUsableSubcarriers(selectedWindows, usable));
  const bits = selectCommonBits(localBits, answer.mask);
  const proof = createAuthenticator(device)('proof', bits);
  const sketch = { windows, usable, mask: packBits(localBits.mask), helper: packBits(makeSketch(bits, random)), proof };
  return { sketch: { ...sketch, mac: sketchMac(device, sketch) }, bits: featureBitsOf(bits) };
};

/**
 * Recovers the device's bits on the validator from the second request.
 * @throws AgreementError
 */
export const recoverBits = (validator: AgreementParty, sketch: SketchMessage): FeatureBits => {
  requireMac(sketch.mac, sketchMac(validator, sketch));
  const selectedWindows = selectWindows(validator, sketch.windows);
  const localBits = selectCommonBits(
    quantiseAll(validator, selectedWindows, commonUsableSubcarriers(selectedWindows, sketch.usable)),
    sketch.mask,
  );
  const bits = recoverFromSketch(unpackBits(sketch.helper, localBits.length), localBits);
  if (bits === undefined || !equalBytes(createAuthenticator(validator)('proof', bits), sketch.proof))
    throw new AgreementError('NOT_RECIPROCAL');
  return featureBitsOf(bits);
};

/** Returns the amplitudes from which this end has quantised the bits of an agreement, window after window. */
export const measuredVector = (
  party: AgreementParty,
  { windows, usable }: Pick<SubcarrierOffer, 'windows' | 'usable'>,
): readonly number[] => {
  const selectedWindows = selectWindows(party, windows);
  const positions = selectUsableSubcarriers(party.config, commonUsableSubcarriers(selectedWindows, usable));
  return selectedWindows.flatMap(({ values }) => positions.map((position) => values[position] ?? 0));
};

// ── Subcarriers and bits of one end ───────────────────────────────────────────────

/**
 * Returns this end's windows in the order of `ids`. Duplicates are rejected so that no bit counts twice.
 * @throws AgreementError WINDOW_UNKNOWN
 */
const selectWindows = (party: AgreementParty, ids: readonly WindowId[]): readonly LinkVector[] => {
  const matchingWindows = party.windows.filter((vector) => ids.some((id) => isSameWindow(vector, id)));
  if (matchingWindows.length === 0 || matchingWindows.length !== ids.length) throw new AgreementError('WINDOW_UNKNOWN');
  return ids.flatMap((id) => matchingWindows.filter((vector) => isSameWindow(vector, id)));
};

/** Returns the subcarriers where the channel was measured in all windows. */
const findUsableSubcarriers = (windows: readonly LinkVector[]): Bits => {
  const positionCount = Math.min(...windows.map(({ usable }) => usable.length));
  return Uint8Array.from({ length: positionCount }, (_, position) =>
    windows.every(({ usable }) => usable[position] === 1) ? 1 : 0,
  );
};

const countOnes = (bits: Bits): number => bits.reduce((sum, bit) => sum + bit, 0);
const bitwiseAnd = (a: Bits, b: Bits): Bits => a.map((bit, i) => bit & (b[i] ?? 0));

/**
 * Returns a mask of the subcarriers that both ends have measured. The ends may see different numbers of antennas, so
 * the required overlap counts only the antenna pairs that they have in common. The peer's antenna count is inferred
 * from the length of `peerBitmap`.
 * @throws AgreementError TOO_FEW_PLACES
 */
const commonUsableSubcarriers = (windows: readonly LinkVector[], peerBitmap: Uint8Array): Bits => {
  const localBits = findUsableSubcarriers(windows);
  const subcarrierCount = windows[0]?.tones ?? localBits.length;
  const localAntennas = inferAntennaCounts(localBits.length, subcarrierCount);
  const peerAntennas = inferAntennaCounts(8 * peerBitmap.length, subcarrierCount);
  const commonAntennas = {
    validator: Math.min(localAntennas.validator, peerAntennas.validator),
    device: Math.min(localAntennas.device, peerAntennas.device),
  };
  const commonSubcarriers = bitwiseAnd(localBits, unpackBits(peerBitmap, localBits.length)).subarray(
    0,
    vectorLength(commonAntennas, subcarrierCount),
  );
  const measuredCount = countOnes(
    localBits.filter((_, position) => isWithinAntennaCounts(commonAntennas, position, subcarrierCount)),
  );
  const places = countOnes(commonSubcarriers);
  if (places === 0 || places < measuredOverlapMin * measuredCount)
    throw new AgreementError('TOO_FEW_PLACES', { places, measured: measuredCount });
  return commonSubcarriers;
};

/**
 * Returns the concatenated bits and masks of all windows.
 * @throws AgreementError TOO_FEW_PLACES
 */
const quantiseAll = ({ config }: AgreementParty, windows: readonly LinkVector[], usable: Bits) => {
  const selectedIndices = selectUsableSubcarriers(config, usable);
  const quantisedWindows = windows.map(({ values }) =>
    quantise(
      selectedIndices.map((position) => values[position] ?? 0),
      config.quantizationAlpha,
    ),
  );
  return {
    mask: Uint8Array.from(quantisedWindows.flatMap(({ mask }) => [...mask])),
    bits: Uint8Array.from(quantisedWindows.flatMap(({ bits }) => [...bits])),
  };
};

/**
 * Returns the local key bits for the subcarriers on which both ends extracted a bit.
 * @throws AgreementError TOO_FEW_BITS, NOT_RECIPROCAL
 */
const selectCommonBits = (localBits: { readonly mask: Bits; readonly bits: Bits }, peerBitmap: Uint8Array): Bits => {
  const bits = applyMask(localBits.bits, bitwiseAnd(localBits.mask, unpackBits(peerBitmap, localBits.mask.length)));
  if (bits.length < commonBitsMin)
    throw new AgreementError('TOO_FEW_BITS', { bits: bits.length, bitsMin: commonBitsMin });
  if (bits.length < maskOverlapMin * countOnes(localBits.mask)) throw new AgreementError('NOT_RECIPROCAL');
  return bits.subarray(0, sketchBitsMax);
};

// ── Authentication ───────────────────────────────────────────────────────────

const createAuthenticator = ({ linkSecret, terms: context }: AgreementParty) => {
  const { domain, epoch, nonce, deviceMac, validatorMac, planDigest } = context;
  const label = utf8('isochron/agreement');
  const info = lengthPrefixed([label, utf8(domain), u32Bytes(epoch), deviceMac, validatorMac, planDigest]);
  const key = hkdfSha256(linkSecret, nonce, info, 32);
  return (purpose: string, ...parts: readonly Uint8Array[]) =>
    hmacSha256(key, lengthPrefixed([utf8(purpose), ...parts]));
};

const encodeWindowIds = (windows: readonly WindowId[]): Uint8Array =>
  lengthPrefixed(windows.flatMap(({ epoch, window }) => [u32Bytes(epoch), u32Bytes(window)]));

const offerMac = (party: AgreementParty, { windows, usable }: Omit<SubcarrierOffer, 'mac'>): Uint8Array =>
  createAuthenticator(party)('offer', encodeWindowIds(windows), usable);
const replyMac = (
  party: AgreementParty,
  offer: SubcarrierOffer,
  { windows, usable, mask }: Omit<SubcarrierReply, 'mac'>,
) => createAuthenticator(party)('answer', offer.mac, encodeWindowIds(windows), usable, mask);
const sketchMac = (party: AgreementParty, { windows, usable, mask, helper, proof }: Omit<SketchMessage, 'mac'>) =>
  createAuthenticator(party)('sketch', encodeWindowIds(windows), usable, mask, helper, proof);

const requireMac = (mac: Uint8Array, expected: Uint8Array): void => {
  if (!equalBytes(mac, expected)) throw new AgreementError('HELPER_FORGED');
};

// ── As JSON ──────────────────────────────────────────────────────────────────

/** Base64 length of a bitmap with 65,536 bits. */
const bitmapBase64LengthMax = 10_924;
const bitmapSchema = z.base64().max(bitmapBase64LengthMax);
const mac = z.base64().length(44).describe('HMAC-SHA256 with a key derived from the link secret.');
const windowSchema = z.object({ epoch: epochSchema, window: z.int().min(0).max(0xffff_ffff) });
const agreedWindowsSchema = z.array(windowSchema).min(1).max(agreedWindowsMax);

const agreementContextSchema = z.object({
  deviceMac: hex(6).describe("The calling device's MAC address: 6 bytes, lower-case hex."),
  epoch: epochSchema,
  nonce: hex(16).describe('Unique to each agreement, and the same in both requests.'),
  planDigest: hex(32).describe('Digest of the current feature configuration.'),
});

export const agreeRequestSchema = agreementContextSchema.extend({
  windows: z
    .array(windowSchema)
    .min(1)
    .max(offeredWindowsMax)
    .describe('Windows that the device has measured, in the order in which it prefers them.'),
  usable: bitmapSchema.describe(
    'One bit per channel position (ordered by device antenna, then by the eight validator antennas, then by subcarrier), set if the position was measured in every listed window.',
  ),
  mac,
});
export type AgreeRequest = z.infer<typeof agreeRequestSchema>;

export const agreeReplySchema = z.object({
  windows: agreedWindowsSchema.describe('Windows that both ends have measured.'),
  usable: bitmapSchema.describe('Channel positions that both ends have measured.'),
  mask: bitmapSchema.describe(
    'One flag per window and selected position, set if the validator extracted a key bit there.',
  ),
  mac,
});

export const confirmRequestSchema = agreementContextSchema.extend({
  windows: agreedWindowsSchema,
  usable: bitmapSchema,
  mask: bitmapSchema.describe(
    'One flag per window and selected position, set if the device extracted a key bit there.',
  ),
  helper: bitmapSchema.describe('BCH code-offset sketch of the key bits that both ends retained.'),
  proof: mac.describe('HMAC of the key bits, which proves that the device has them without revealing them.'),
  mac,
});
export type ConfirmRequest = z.infer<typeof confirmRequestSchema>;

/** An agreement message with its bytes in base64. */
type Json<M> = { [F in keyof M]: M[F] extends Uint8Array ? string : M[F] };

export const agreementToJson = <M extends SubcarrierOffer>(message: M): Json<M> =>
  Object.fromEntries(
    Object.entries(message).map(([name, value]) => [name, value instanceof Uint8Array ? toBase64(value) : value]),
  ) as Json<M>;

const decodeBase64Fields = <F extends string>(json: Readonly<Record<F, string>>, ...fields: readonly F[]) =>
  Object.fromEntries(fields.map((field) => [field, fromBase64(json[field], field)])) as Record<F, Uint8Array>;

export const offerFromJson = ({ windows, ...json }: Json<SubcarrierOffer>): SubcarrierOffer => ({
  windows,
  ...decodeBase64Fields(json, 'usable', 'mac'),
});
export const replyFromJson = ({ windows, ...json }: Json<SubcarrierReply>): SubcarrierReply => ({
  windows,
  ...decodeBase64Fields(json, 'usable', 'mac', 'mask'),
});
export const sketchFromJson = ({ windows, ...json }: Json<SketchMessage>): SketchMessage => ({
  windows,
  ...decodeBase64Fields(json, 'usable', 'mac', 'mask', 'helper', 'proof'),
});
