/**
 * Validation of signed messages, shared by all actors. It decodes the message strictly, finds the member by its MAC,
 * verifies the signature, and compares the member with the sender that NATS authenticated. A message that fails any
 * check is rejected with a reason.
 */
import type { BusMessage } from '../bus/bus.ts';
import { IsochronError } from '../protocol/errors.ts';
import type { Member } from '../protocol/membership/types.ts';
import type { Beacon, Mat, RadioMessage } from '../protocol/messages.ts';
import { keyRetentionEpochs } from '../protocol/parameters.ts';
import { type Topic, topics } from '../protocol/topics.ts';
import { decodeMessage, verifyMessage } from '../protocol/wire.ts';
import { type Refusal, refuse } from '../runtime/core/definition/define.ts';
import { memo } from '../runtime/world/memory.ts';
import { clockFact, membersFact } from './facts.ts';
import type { NodeActorWorld } from './world.ts';

/** Messages signed by a single member. Admission tokens (`Mat`) are excluded, because the group key signs them. */
type MemberMessage = Exclude<RadioMessage, Mat>;

/** A message with a valid signature, and the member that signed it. */
export interface VerifiedMessage<M extends MemberMessage> {
  readonly message: M;
  readonly member: Member;
}

type HasSender = { readonly from: Uint8Array } | { readonly clusterHead: Uint8Array };

/** Returns the sender's MAC address. In some messages from the leader, its field is `clusterHead`. */
const senderMac = (message: HasSender): Uint8Array => ('from' in message ? message.from : message.clusterHead);

const decodePayload = (payload: unknown): RadioMessage | Refusal => {
  if (!(payload instanceof Uint8Array)) return refuse('not_a_radio_message');
  try {
    return decodeMessage(payload);
  } catch (error) {
    return refuse(error instanceof IsochronError ? error.code.toLowerCase() : 'malformed');
  }
};

type TopicMessage<T extends Topic> = Extract<MemberMessage, { type: (typeof topics)[T]['radio'] }>;

/** Decodes and verifies a message from the bus. */
export const verifyBusMessage = <T extends Topic>(
  world: NodeActorWorld,
  { topic, payload, from }: BusMessage<T>,
): VerifiedMessage<TopicMessage<T>> | Refusal => {
  const message = decodePayload(payload);
  if ('refused' in message) return message;
  if (message.type !== topics[topic].radio) return refuse('wrong_type');
  const verification = verifySigner(world, message as TopicMessage<T>);
  if ('refused' in verification) return verification;
  return verification.member.name === from ? verification : refuse('wrong_sender');
};

/**
 * Decodes and verifies a beacon from a datagram. A datagram has no authenticated sender, so only its signature is
 * checked.
 */
export const verifyDatagram = (world: NodeActorWorld, datagram: Uint8Array): VerifiedMessage<Beacon> | Refusal => {
  const message = decodePayload(datagram);
  if ('refused' in message) return message;
  return message.type === 'beacon' ? verifySigner(world, message) : refuse('wrong_type');
};

/** Verifies a decoded message against the membership, for example a beacon inside a reply. */
export const verifySigner = <M extends MemberMessage>(
  world: NodeActorWorld,
  message: M,
): VerifiedMessage<M> | Refusal => {
  const members = world.facts.get(membersFact);
  if (members === undefined || members === null) return refuse('no_membership');
  const member = members.byMac(senderMac(message));
  if (member === undefined) return refuse('not_a_member');
  if (!verifyMessage(message, world.identity.cluster, member.peerKey)) return refuse('bad_signature');
  return { message, member };
};

// ── Replay protection ──

/**
 * Maximum number of nonces remembered per member and epoch. This is ample for short epochs, and uses at most 8 MB for
 * 1,000 members.
 */
const noncesMax = 128;
/**
 * A member that uses `noncesMax` nonces within this time is rejected. At a slower rate the oldest nonce is evicted
 * instead, so that a member is not locked out for the rest of a long epoch.
 */
const rateWindowMs = 60_000;

/** The monotonic time of each nonce, oldest first, keyed by epoch and then by topic and member. */
type SeenNonces = Map<number, Map<string, Map<string, number>>>;

/**
 * The nonces that this node has seen, shared by all its actors. Losing them in a restart is harmless, because the reply
 * to a replayed request is of no use to an attacker.
 */
const seenNonces = memo('nonces', (): SeenNonces => new Map());

interface NonceUse {
  /** A nonce may be used once per topic. */
  readonly topic: 'resync' | 'keys';
  readonly from: string;
  readonly nonce: Uint8Array;
}

/**
 * Checks a nonce for replay and returns the reason if it is rejected. An accepted nonce is remembered for all epochs in
 * which its request is valid (three epochs with a tolerance of 1).
 */
export const checkNonceReplay = (
  world: Pick<NodeActorWorld, 'clock' | 'config' | 'memory' | 'facts'>,
  { topic, from, nonce }: NonceUse,
): Refusal | undefined => {
  const { clock, config, facts } = world;
  const epoch = facts.get(clockFact)?.epoch ?? 0;
  const noncesByEpoch = seenNonces.of(world);
  evictBefore(noncesByEpoch, epoch - 2 * keyRetentionEpochs(config.parameters) - 1);
  const key = `${topic} ${from}`;
  const nonceText = Buffer.from(nonce).toString('latin1');
  for (const noncesBySender of noncesByEpoch.values())
    if (noncesBySender.get(key)?.has(nonceText)) return refuse('replayed_nonce');
  const epochNonces = noncesByEpoch.get(epoch) ?? new Map<string, Map<string, number>>();
  const senderNonces = epochNonces.get(key) ?? new Map<string, number>();
  const atMs = clock.elapsed();
  const [oldestEntry] = senderNonces;
  if (oldestEntry !== undefined && senderNonces.size >= noncesMax) {
    const [oldestNonce, oldestAtMs] = oldestEntry;
    if (atMs - oldestAtMs < rateWindowMs) return refuse('too_many_nonces');
    senderNonces.delete(oldestNonce);
  }
  senderNonces.set(nonceText, atMs);
  epochNonces.set(key, senderNonces);
  noncesByEpoch.set(epoch, epochNonces);
  return undefined;
};

const evictBefore = (noncesByEpoch: SeenNonces, epoch: number): void => {
  for (const seenEpoch of noncesByEpoch.keys()) if (seenEpoch < epoch) noncesByEpoch.delete(seenEpoch);
};
