/**
 * Turns radio measurements into channel bits: secret bits that both ends of a link combine with their long-term link
 * secret to derive keys. This file holds each link's measurements and the validator's side of the key agreement on
 * those bits (docs/hardware.md). Nodes without a radio use the public bits of the test channel, and every reply states
 * which channel was used.
 *
 * A link is a pair of a device and a validator. A window is one period of channel measurement, and is spent once an
 * agreement has used it.
 */
import { concatBytes, fromHex, toHex, u32Bytes, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { FeatureBits, KeyContext } from '../../protocol/identity/featureKeys.ts';
import type { channelSources } from '../../protocol/identity/verbs.ts';
import {
  type AgreementParty,
  type AgreeRequest,
  agreementToJson,
  type ConfirmRequest,
  measuredVector,
  offerFromJson,
  recoverBits,
  replyToSubcarrierOffer,
  type SketchMessage,
  sketchFromJson,
} from '../../protocol/radio/agreement.ts';
import { summariseEntropy } from '../../protocol/radio/entropy.ts';
import { LinkHistory, type MeasuredWindow } from '../../protocol/radio/history.ts';
import { AgreementError } from '../../protocol/radio/quantise.ts';
import { memo } from '../../runtime/world/memory.ts';
import { configFact } from '../facts.ts';
import { requireDevice } from '../identity/fleet.ts';
import { NotConfiguredError } from '../time/featureConfig.ts';
import type { NodeActorWorld } from '../world.ts';

export type ChannelName = (typeof channelSources)[number];

const testChannelLabel = utf8('isochron/test-channel');
const testChannelBitCount = 64;

/**
 * Public bits that both ends compute without a radio (docs/wire.md). Keys derived from them are protected only by the
 * link secret.
 */
export const testChannel = {
  /** This name is reported with all keys derived from these bits. */
  name: 'test',
  bitsFor: ({
    domain,
    epoch,
    deviceMac,
    validatorMac,
  }: Pick<KeyContext, 'domain' | 'epoch' | 'deviceMac' | 'validatorMac'>): FeatureBits => {
    const bytes = sha256(concatBytes(testChannelLabel, u32Bytes(epoch), deviceMac, validatorMac, utf8(domain)));
    return { count: testChannelBitCount, packed: bytes.subarray(0, testChannelBitCount / 8) };
  },
} as const;

// ── Measured windows ──

class RadioLinks {
  /** Link histories, keyed by the peer's MAC in hex. */
  readonly #histories = new Map<string, LinkHistory>();
  readonly #role: 'device' | 'validator';

  constructor(role: 'device' | 'validator') {
    this.#role = role;
  }

  historyFor(mac: Uint8Array | string): LinkHistory {
    const macHex = typeof mac === 'string' ? mac : toHex(mac);
    const history = this.#histories.get(macHex) ?? new LinkHistory(this.#role);
    this.#histories.set(macHex, history);
    return history;
  }

  /** Whether this end has measured a link recently enough for the keys of an epoch. */
  isMeasured(mac: string, epoch: number): boolean {
    return this.#histories.get(mac)?.hasWindowsFor(epoch) ?? false;
  }
}

export const links = memo(
  'radio.links',
  ({ identity }: Pick<NodeActorWorld, 'identity'>) =>
    new RadioLinks(identity.role === 'validator' ? 'validator' : 'device'),
);

/** Adds the sampler's latest channel measurements to the history of each radio link. */
export const recordWindows = (
  world: Pick<NodeActorWorld, 'memory' | 'identity' | 'facts'>,
  measurements: Readonly<Record<string, MeasuredWindow>>,
): void => {
  const config = world.facts.get(configFact);
  if (config === undefined || config === null) return;
  for (const [mac, window] of Object.entries(measurements))
    links.of(world).historyFor(mac).add(window, config.sampleCount);
};

// ── The validator's side of a key agreement: two requests from a device ──

type AgreementParams = Pick<AgreeRequest, 'deviceMac' | 'epoch' | 'nonce' | 'planDigest'>;

/**
 * Returns this validator's input to a key agreement.
 * @throws AgreementError, NotConfiguredError, UnknownDeviceError
 */
const buildAgreementInput = (
  world: NodeActorWorld,
  { deviceMac, epoch, nonce, planDigest }: AgreementParams,
): AgreementParty => {
  const config = world.facts.get(configFact);
  if (config === undefined || config === null) throw new NotConfiguredError();
  if (toHex(config.digest) !== planDigest) throw new AgreementError('CONFIG_DIFFERS');
  const device = requireDevice(world, deviceMac);
  const terms = {
    domain: world.identity.cluster,
    epoch,
    nonce: fromHex(nonce),
    deviceMac: device.mac,
    validatorMac: world.identity.mac,
    planDigest: config.digest,
  };
  return {
    terms,
    config,
    linkSecret: device.linkSecret,
    windows: links.of(world).historyFor(deviceMac).unusedWindows(epoch),
  };
};

/**
 * Replies with the windows and subcarriers that both ends have measured.
 * @throws AgreementError
 */
export const handleAgree = (world: NodeActorWorld, request: AgreeRequest) => {
  const answer = replyToSubcarrierOffer(buildAgreementInput(world, request), offerFromJson(request));
  links.of(world).historyFor(request.deviceMac).recordMaskDisclosure(answer.windows, answer.usable);
  return agreementToJson(answer);
};

/**
 * Reconstructs the device's channel bits from its error-correction data (`sketch`). The measurements are used up even
 * if the bits turn out to be wrong, so that an attacker cannot keep guessing.
 */
const recoverAgreedBits = (history: LinkHistory, party: AgreementParty, sketch: SketchMessage): FeatureBits => {
  try {
    return recoverBits(party, sketch);
  } catch (error) {
    const isForged = error instanceof AgreementError && error.code === 'HELPER_FORGED';
    if (!isForged) history.markUsed(sketch.windows);
    throw error;
  }
};

/**
 * Returns the channel bits that the device and this validator agree on. The measurements are never reused.
 * @throws AgreementError
 */
export const confirmAgreedBits = (world: NodeActorWorld, request: ConfirmRequest) => {
  const party = buildAgreementInput(world, request);
  const sketch = sketchFromJson(request);
  const history = links.of(world).historyFor(request.deviceMac);
  const bits = { ...recoverAgreedBits(history, party, sketch), vector: measuredVector(party, sketch) };
  history.markUsed(sketch.windows);
  history.recordMaskDisclosure(sketch.windows, sketch.usable);
  const estimate = history.requireMinEntropy(party.config, sketch.usable);
  return { bits, entropy: summariseEntropy(estimate, sketch.windows.length, bits.count) };
};
