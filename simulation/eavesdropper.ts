/**
 * A passive attacker, who records all messages and disk writes, and at some time steals the long-term key of every
 * node. Those keys do not change, so it can attack each message as it passes instead of storing it. It also owns one
 * device, and so knows any nonce that devices share. The invariants in `invariants/secrecy.ts` judge what it learns.
 */
import { readEpochSecrets } from '../actors/identity/epochSecrets.ts';
import { decryptKeyEntry, keyEntryPrefix } from '../actors/identity/keyStorage.ts';
import type { InTransit } from '../bus/memory.ts';
import { fromHex, fromUtf8, toHex } from '../protocol/bytes.ts';
import { createKeyAgreement } from '../protocol/crypto.ts';
import { IsochronError } from '../protocol/errors.ts';
import { type FeatureKeys, type KeyContext, pseudonymOf } from '../protocol/identity/featureKeys.ts';
import { openSecrets } from '../protocol/identity/keyTransport.ts';
import type { KeyDescription, KeyMaterialReply } from '../protocol/identity/verbs.ts';
import { decodeEntry } from '../storage/entries.ts';
import type { SimulatedCluster } from './cluster.ts';
import { SecretIndex } from './secretIndex.ts';

/** One set of keys that a node has derived. */
export interface Derivation {
  readonly epoch: number;
  /** The MAC address and the pseudonym are in hex. */
  readonly deviceMac: string;
  readonly pseudonym: string;
  /** The virtual time of the first derivation. */
  readonly atMs: number;
  /** Set if a caller gave up forward secrecy, by choosing an enrolled device's nonce. */
  isExempt: boolean;
}

export interface Leak {
  readonly keys: Derivation;
  /** How the attacker obtained the keys. */
  readonly how: string;
}

/** The fields that key requests and batches may have. */
interface KeyMessage {
  readonly deviceMac?: string;
  readonly keys?: readonly KeyDescription[];
  readonly nonce?: string;
  readonly replyKey?: string;
  readonly sealed?: string;
}

export interface EavesdropperListener {
  /** Called if a message or a stored entry contains a secret in the clear. */
  sawInClear?(leak: Leak, node: string): void;
  /** Called if the recorded messages and the long-term keys reveal a set of keys. */
  recovered?(leak: Leak): void;
}

const keyRequestPattern = /\.keys\.(?:get|derive|confirm|replicate)$/;
/** Maximum number of items that each of the attacker's records retains. */
const retainedMax = 4_096;

const setBounded = <K, V>(map: Map<K, V>, key: K, value: V): void => {
  if (map.size >= retainedMax) map.delete(map.keys().next().value as K);
  map.set(key, value);
};

/** Returns an empty object for a message that is not JSON, such as one that a Byzantine node has altered. */
const parseJson = (data: Uint8Array): object => {
  try {
    return Object(JSON.parse(fromUtf8(data)));
  } catch {
    return {};
  }
};

export class Eavesdropper {
  static readonly #instances = new WeakMap<SimulatedCluster, Eavesdropper>();
  readonly #cluster: SimulatedCluster;
  readonly #listeners: EavesdropperListener[] = [];
  readonly #index = new SecretIndex<Derivation>();
  readonly #byPseudonym = new Map<string, Derivation>();
  readonly #byNonce = new Map<string, Derivation>();
  /** The nonces that callers have sent, and whether the caller thereby gave up forward secrecy. */
  readonly #sentNonces = new Map<string, boolean>();
  readonly #requestsByInbox = new Map<string, KeyMessage>();
  /** Every version of the encrypted entries that was written, as free pages and old logs might retain it. */
  readonly #writtenEntries = new Map<Uint8Array, { readonly node: string; readonly name: string }>();
  /** The keys that were written in the clear, and the node that wrote them. */
  readonly #writtenInClear = new Map<Derivation, string>();

  /** Returns the cluster's attacker, which the invariants of a run share. */
  static of(cluster: SimulatedCluster): Eavesdropper {
    const eavesdropper = Eavesdropper.#instances.get(cluster) ?? new Eavesdropper(cluster);
    Eavesdropper.#instances.set(cluster, eavesdropper);
    return eavesdropper;
  }

  private constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    cluster.listen((message) => this.#onMessage(message));
    cluster.taps.add({
      derived: (keys, context) => this.#onDerivation(keys, context),
      stored: (node, name, entry) => this.#onWrite(node, name, entry),
    });
  }

  listen(listener: EavesdropperListener): void {
    this.#listeners.push(listener);
  }

  /** Returns the keys whose K, Ks or nonce occurs in the data. With the stolen link secret, the nonce is enough. */
  find(data: Uint8Array): readonly Derivation[] {
    return [...new Set(this.#index.find(data))].filter(({ isExempt }) => !isExempt);
  }

  /** Returns the keys that a node's disk reveals now: everything that was ever written to it, and its live secrets. */
  stealDisk(node: string): readonly Derivation[] {
    const secrets = readEpochSecrets(this.#cluster.disk(node));
    const decrypted = [...this.#writtenEntries].flatMap(([entry, { name, node: writer }]) => {
      if (writer !== node) return [];
      const value = decodeEntry(name, entry, () => {});
      return secrets.flatMap((secret) => this.find(decryptKeyEntry(name, value, secret) ?? new Uint8Array()));
    });
    return [...decrypted, ...[...this.#writtenInClear].flatMap(([keys, writer]) => (writer === node ? [keys] : []))];
  }

  #recover(keys: Derivation, how: string): void {
    if (!keys.isExempt) for (const listener of this.#listeners) listener.recovered?.({ keys, how });
  }

  #onDerivation({ featureKey, sessionKey }: FeatureKeys, context: KeyContext): void {
    const { counter, epoch } = context;
    const pseudonym = toHex(pseudonymOf(featureKey, epoch, counter));
    if (this.#byPseudonym.has(pseudonym)) return;
    const nonce = toHex(context.nonce);
    const deviceMac = toHex(context.deviceMac);
    const earlierKeys = this.#byNonce.get(nonce);
    const isExempt = this.#sentNonces.get(nonce) === true || earlierKeys?.isExempt === true;
    const keys = { epoch, deviceMac, pseudonym, atMs: this.#cluster.clock.elapsed(), isExempt };
    setBounded(this.#byPseudonym, pseudonym, keys);
    // A validator derives again from a nonce to compare measurements. The nonce still belongs to the first keys.
    if (earlierKeys === undefined) setBounded(this.#byNonce, nonce, keys);
    for (const secret of [featureKey, sessionKey, ...(earlierKeys ? [] : [context.nonce])])
      this.#index.add(secret, keys);
    if (this.#sentNonces.has(nonce)) this.#recover(keys, 'their nonce was sent in a request');
    if (earlierKeys !== undefined && earlierKeys.deviceMac !== deviceMac)
      this.#recover(keys, 'another device has the same nonce');
  }

  #onWrite(node: string, name: string, entry: Uint8Array): void {
    if (name.startsWith(keyEntryPrefix)) setBounded(this.#writtenEntries, entry, { node, name });
    for (const keys of this.find(entry)) {
      setBounded(this.#writtenInClear, keys, node);
      for (const listener of this.#listeners) listener.sawInClear?.({ keys, how: `the entry ${name}` }, node);
    }
  }

  #onMessage({ data, from, reply, subject, to }: InTransit): void {
    const request = this.#requestsByInbox.get(subject);
    if (request !== undefined) this.#onReply(from, to, request, parseJson(data));
    else if (keyRequestPattern.test(subject)) this.#onRequest(from, to, reply ?? '', parseJson(data));
    for (const keys of this.find(data)) {
      for (const listener of this.#listeners) listener.sawInClear?.({ keys, how: `a message to ${to}` }, from);
      this.#recover(keys, 'a message had a secret in the clear');
    }
  }

  #onRequest(from: string, to: string, inbox: string, request: KeyMessage): void {
    const { deviceMac, keys: descriptions, nonce, replyKey, sealed } = request;
    if (descriptions === undefined) setBounded(this.#requestsByInbox, inbox, request);
    // A forwarding validator adds its own reply key, so the first request with a nonce decides.
    if (nonce !== undefined && !this.#sentNonces.has(nonce)) {
      const isMember = this.#cluster.nodes.some((node) => toHex(this.#cluster.member(node).mac) === deviceMac);
      setBounded(this.#sentNonces, nonce, !isMember);
    }
    if (descriptions === undefined || sealed === undefined) return;
    this.#tryToOpen(from, to, { descriptions, replyKey, sealed });
  }

  #onReply(from: string, to: string, request: KeyMessage, reply: Partial<KeyMaterialReply>): void {
    const { sealed, sealerKey } = reply;
    if (!sealed) return;
    const replyKey = sealerKey && request.replyKey;
    this.#tryToOpen(from, to, { descriptions: [reply as KeyDescription], replyKey, sealed });
  }

  /** Tries the receiver's long-term key. It cannot open a message that was sealed for another reply key. */
  #tryToOpen(from: string, to: string, { descriptions, replyKey, sealed }: SealedMessage): void {
    const { nodes } = this.#cluster;
    if (!nodes.includes(from) || !nodes.includes(to)) return;
    const { kex } = this.#cluster.member(to);
    if ((replyKey ?? kex.publicKey) !== kex.publicKey) return;
    const stolenKey = createKeyAgreement(fromHex(kex.secret));
    const linkSecret = stolenKey.agree(fromHex(this.#cluster.member(from).kex.publicKey));
    try {
      const secrets = openSecrets(stolenKey, sealed, { descriptions, linkSecret });
      for (const keys of secrets.flatMap(({ sessionKey }) => this.find(sessionKey)))
        this.#recover(keys, `the long-term key of ${to} opened a message`);
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
    }
  }
}

interface SealedMessage {
  readonly descriptions: readonly KeyDescription[];
  readonly replyKey: string | undefined;
  readonly sealed: string;
}
