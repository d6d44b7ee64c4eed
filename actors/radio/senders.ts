/**
 * Decides which node has sent a radio frame, and explains a measurement window in which no frame came from a peer. A
 * frame identifies its sender by a MAC address or, in raw samples (`iq`), by the signature in its pilot, which is the
 * reference signal that the cluster's nodes transmit.
 */
import { isOwnPilot } from '../../hardware/iq/iqCsi.ts';
import { findSigner, isSigned, pilotSignature } from '../../hardware/iq/signature.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import { toHex } from '../../protocol/bytes.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { configFact, membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';

/** The kinds of frames that are not from a peer, with the most telling kind first. */
const explanationByOrigin = {
  unnamed:
    'frames arrive that do not identify their sender; give each node its own pilot with hardware.sink or pilots --node, or set hardware.peer',
  sameRole: 'the radio receives only nodes of its own role, but a link connects a device and a validator',
  self: 'the radio receives only its own pilots; check that the other end transmits, at the same frequency and rate',
  stranger:
    "the radio receives only other stations; check that the other end transmits, with its registered MAC address or this cluster's pilot",
} as const;
type Origin = keyof typeof explanationByOrigin;

/** Formats whose capture tools inject packets with the tool's own address instead of the node's. */
const packetInjectionFormats: readonly CsiFrame['format'][] = ['intel5300', 'atheros'];

const noMembers: readonly Member[] = [];
const noPattern = new Uint8Array();

interface KnownSenders {
  readonly members: readonly Member[];
  readonly trainingPattern: Uint8Array;
  /** This node's link peers, keyed by MAC in hex. A link connects a device and a validator. */
  readonly peers: ReadonlyMap<string, Member>;
  /** The pilot signatures of all members, keyed by MAC in hex. They are computed when the first one is received. */
  signatures?: ReadonlyMap<string, Uint8Array>;
}

export class Senders {
  readonly #world: NodeActorWorld;
  #known: KnownSenders = { members: noMembers, trainingPattern: noPattern, peers: new Map() };
  /** When a frame of each kind was last received, on the monotonic clock. */
  readonly #lastReceivedMs = new Map<Origin, number>();

  constructor(world: NodeActorWorld) {
    this.#world = world;
  }

  get peers(): ReadonlyMap<string, Member> {
    return this.#current().peers;
  }

  /** Returns the MAC in hex of the peer that has sent a frame, or undefined if it is not from a peer. */
  identify(frame: CsiFrame): string | undefined {
    const { sender } = frame;
    if (sender !== undefined && this.peers.has(sender)) return sender;
    if (sender !== undefined && !packetInjectionFormats.includes(frame.format)) return this.#ignoreNode(sender);
    if (frame.format !== 'iq') return this.#assumePeer();
    // Raw IQ samples contain frames from all nearby stations, so ignore those that are not this cluster's pilots.
    if (!isOwnPilot(frame)) return this.#ignore('stranger');
    if (!isSigned(frame)) return this.#assumePeer();
    const signer = findSigner(frame, this.#signatures());
    return signer !== undefined && this.peers.has(signer) ? signer : this.#ignoreNode(signer);
  }

  /** Describes the frames that were ignored since a time, or returns undefined if there were none. */
  explainIgnoredFrames(sinceMs: number): string | undefined {
    const origins = Object.keys(explanationByOrigin) as Origin[];
    const origin = origins.find((kind) => (this.#lastReceivedMs.get(kind) ?? Number.NEGATIVE_INFINITY) >= sinceMs);
    return origin && explanationByOrigin[origin];
  }

  /** Attributes a frame that does not identify its sender to the configured peer, or to the only peer. */
  #assumePeer(): string | undefined {
    const configuredPeer = this.#world.config.hardware?.peer;
    const candidates = [...this.peers].filter(([, { name }]) => name === (configuredPeer ?? name));
    return candidates.length === 1 ? candidates[0]?.[0] : this.#ignore('unnamed');
  }

  #ignoreNode(mac: string | undefined): undefined {
    if (mac === toHex(this.#world.identity.mac)) return this.#ignore('self');
    return this.#ignore(mac !== undefined && this.#signatures().has(mac) ? 'sameRole' : 'stranger');
  }

  #ignore(origin: Origin): undefined {
    this.#lastReceivedMs.set(origin, this.#world.clock.elapsed());
    return undefined;
  }

  #signatures(): ReadonlyMap<string, Uint8Array> {
    const known = this.#current();
    known.signatures ??= new Map(
      known.members.map(({ mac }) => [toHex(mac), pilotSignature(known.trainingPattern, mac)]),
    );
    return known.signatures;
  }

  #current(): KnownSenders {
    const { facts, identity } = this.#world;
    // Use only the `all` array, because in a worker thread the fact is plain data without the methods of `Members`.
    const members = facts.get(membersFact)?.all ?? noMembers;
    const trainingPattern = facts.get(configFact)?.pilotPlan.trainingPattern ?? noPattern;
    if (members !== this.#known.members || trainingPattern !== this.#known.trainingPattern) {
      const peerRole = identity.role === 'validator' ? 'device' : 'validator';
      const peers = new Map(members.filter(({ role }) => role === peerRole).map((peer) => [toHex(peer.mac), peer]));
      this.#known = { members, trainingPattern, peers };
    }
    return this.#known;
  }
}
