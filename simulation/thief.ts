/**
 * The attacker of a `theft` fault. It has a copy of a node's keys and memory, and keeps using it after the
 * revocation: it fetches device keys from every validator that still admits it, presents them to every validator's
 * application as if by radio, and signs admission tokens itself if its share of the signing key is the whole key.
 */
import { membersFact } from '../actors/facts.ts';
import { keyring } from '../actors/identity/keyring.ts';
import { newToken } from '../actors/tokens/signing.ts';
import type { BusCore } from '../bus/core.ts';
import { fromBase64, fromHex, toHex } from '../protocol/bytes.ts';
import { createSigner } from '../protocol/crypto.ts';
import type { Signer } from '../protocol/cryptoTypes.ts';
import { ignoreIsochronError } from '../protocol/errors.ts';
import { computeTokenRequestProof } from '../protocol/identity/featureKeys.ts';
import type { NodeMaterial } from '../protocol/material.ts';
import { parseGroupShare } from '../protocol/tokens/groupKey.ts';
import type { TokenReply } from '../protocol/tokens/verbs.ts';
import { signMessage } from '../protocol/wire.ts';
import { createSeededRandom } from '../runtime/world/random.ts';
import type { SimulatedCluster } from './cluster.ts';
import { deriveKeysAs } from './keyRequests.ts';
import type { Fault } from './scenario.ts';

/** Checks whether a fault ends with the revocation of a node's keys. */
export const losesKeys = (fault: Fault): fault is Extract<Fault, { readonly type: 'keyLoss' | 'theft' }> =>
  fault.type === 'keyLoss' || fault.type === 'theft';

export interface StolenKeys {
  readonly epoch: number;
  readonly deviceMac: string;
  /** The device's identifier for that epoch. */
  readonly pseudonym: string;
  /** The secret with which a token request proves that it comes from the pseudonym's owner. */
  readonly featureKey: Uint8Array;
  /** The validator that derived the keys. */
  readonly validator: string;
}

export class Thief {
  /** The node as it was when it was stolen. */
  readonly node: NodeMaterial;
  readonly #cluster: SimulatedCluster;
  readonly #deviceMacs: readonly string[];
  readonly #keys = new Map<string, StolenKeys>();
  /** Token IDs and reply keys come from here, so that the thief does not change the nodes' random numbers. */
  readonly #random = createSeededRandom(1);
  #groupSigner: Signer | undefined;

  /** Call it before the node goes down. */
  constructor(cluster: SimulatedCluster, name: string) {
    this.#cluster = cluster;
    this.node = cluster.member(name);
    const members = cluster.nodes.map((node) => cluster.member(node));
    const devices = this.node.role === 'device' ? [this.node] : members.filter(({ role }) => role === 'device');
    this.#deviceMacs = devices.map(({ mac }) => toHex(mac));
    const world = cluster.isRunning(name) ? cluster.world(name) : undefined;
    for (const keys of this.#deviceMacs.flatMap((mac) => (world ? keyring.of(world).listKeys(mac) : []))) {
      const validator = members.find(({ mac }) => toHex(mac) === toHex(keys.validatorMac))?.name ?? '';
      this.#remember({ ...keys, deviceMac: toHex(keys.deviceMac), pseudonym: toHex(keys.pseudonym), validator });
    }
    const share = world?.identity.groupShare() ?? this.node.groupShare;
    if (share !== undefined) void this.#loadGroupKey(share);
  }

  async #loadGroupKey(bytes: Uint8Array): Promise<void> {
    const share = await parseGroupShare(bytes);
    if (share.scheme === 'ed25519') this.#groupSigner = createSigner(share.seed);
  }

  #remember(keys: StolenKeys): void {
    this.#keys.set(keys.pseudonym, keys);
  }

  /** Checks whether a running validator knows that the stolen node is revoked. */
  isKnownTo(validator: string): boolean {
    return this.#cluster.facts(validator).get(membersFact)?.revoked.has(this.node.member.publicKey) === true;
  }

  /** Returns the stolen keys whose epoch a running validator accepts. */
  usableKeys(validator: string): readonly StolenKeys[] {
    const epoch = this.#cluster.epochNow(validator);
    const { epochTolerance } = this.#cluster.parameters;
    return [...this.#keys.values()].filter((keys) => Math.abs(keys.epoch - epoch) <= epochTolerance);
  }

  /** Fetches the current device keys from a running validator, unless its server would refuse the connection. */
  async fetchKeys(validator: string): Promise<void> {
    const { member, name } = this.node;
    const isAdmitted = this.#cluster.facts(validator).get(membersFact)?.byName(name)?.peerId === member.publicKey;
    if (!isAdmitted || validator === name) return;
    const epoch = this.#cluster.epochNow(validator);
    const fetchDeviceKeys = async (deviceMac: string): Promise<void> => {
      // The decryption fails if the validator has learned the node's new key in the meantime.
      const reply = await deriveKeysAs(this.#cluster, this.node, validator, { deviceMac, epoch }, this.#random);
      this.#remember({ ...reply, featureKey: reply.secrets.featureKey });
    };
    await Promise.all(this.#deviceMacs.map((mac) => fetchDeviceKeys(mac).catch(ignoreIsochronError)));
  }

  /** Presents a pseudonym to a running validator's application, and returns whether it finds the keys. */
  async isRecognised(validator: string, { pseudonym }: StolenKeys): Promise<boolean> {
    const request = { pseudonym, replyKey: this.node.kex.publicKey };
    return (await this.#askApplication(validator, 'keys.get', request)) !== undefined;
  }

  /** Requests a token through a running validator's application. */
  async requestToken(validator: string, keys: StolenKeys): Promise<Uint8Array | undefined> {
    const { deviceMac, epoch, featureKey, pseudonym } = keys;
    const proof = toHex(computeTokenRequestProof(featureKey, epoch, fromHex(pseudonym)));
    const claim = { deviceMac, devicePseudonym: pseudonym, epoch, proof };
    const reply = (await this.#askApplication(validator, 'mat.issue', claim)) as TokenReply | undefined;
    return reply && fromBase64(reply.token);
  }

  /** Signs a token in the name of a running validator. Returns undefined if the thief cannot sign alone. */
  forgeToken(validator: string): Uint8Array | undefined {
    if (this.#groupSigner === undefined) return undefined;
    const world = { ...this.#cluster.world(validator), random: this.#random };
    const request = { devicePseudonym: 'ee'.repeat(12), epoch: this.#cluster.epochNow(validator) };
    return signMessage(newToken(world, request, [world.identity.mac]), 'sim', this.#groupSigner.sign);
  }

  #askApplication(validator: string, method: string, request: object): Promise<unknown> {
    return (this.#cluster.world(validator).bus as BusCore).askOwnNode(method, request).catch(ignoreIsochronError);
  }
}
