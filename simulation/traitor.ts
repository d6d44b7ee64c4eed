/**
 * A simulated Byzantine node (traitor). It has a member's keys and permissions, and performs one attack. The server
 * prevents it from impersonating another node. Its messages are altered after its actors send them, so the actors run
 * unmodified production code.
 */

import { createNodeIdentity, type NodeIdentity } from '../actors/world.ts';
import type { InTransit } from '../bus/memory.ts';
import type { NodeMaterial } from '../protocol/material.ts';
import type { RadioMessage, UnsignedMessage } from '../protocol/messages.ts';
import { type Topic, topics } from '../protocol/topics.ts';
import { decodeMessage, signMessage } from '../protocol/wire.ts';
import type { VirtualClock } from '../runtime/clock/virtualClock.ts';
import type { SeededRandom } from '../runtime/world/random.ts';
import { every } from '../timing/waiting.ts';
import type { ByzantineBehaviour } from './scenario.ts';

/** Interval between forged or replayed messages. */
const attackIntervalMs = 1_000;
/** Number of received messages that are retained for replay. */
const capturedMessagesMax = 64;
/** Offsets for falsified timestamps, both within the freshness limit and far beyond it. */
const forgedClockOffsetsMs = [-90_000, -4_000, -500, 500, 4_000, 90_000] as const;
/** Maximum number of election rounds by which a falsified term is ahead. Each round spans `termsPerRound` terms. */
const forgedTermRoundsMax = 40;
const termsPerRound = 256;

export interface ByzantineNodeOptions {
  readonly behaviour: ByzantineBehaviour;
  readonly node: NodeMaterial;
  readonly cluster: string;
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  /** Broadcasts a message under the traitor's own name. */
  readonly broadcast: (topic: Topic, payload: Uint8Array) => void;
}

interface CapturedMessage {
  readonly topic: Topic;
  readonly data: Uint8Array;
}

export class ByzantineNode {
  readonly #options: ByzantineNodeOptions;
  readonly #identity: NodeIdentity;
  readonly #capturedMessages: CapturedMessage[] = [];
  readonly #stopController = new AbortController();
  #isAttacking = false;

  constructor(options: ByzantineNodeOptions) {
    const { clock, cluster, behaviour, node } = options;
    this.#options = options;
    this.#identity = createNodeIdentity({ ...node, cluster, memberSeed: node.member.seed, kexSecret: node.kex.secret });
    if (behaviour === 'forge' || behaviour === 'replay')
      every(clock, attackIntervalMs, () => this.#attack(), this.#stopController.signal);
  }

  stop(): void {
    this.#stopController.abort();
  }

  /** Retains a received message, to replay it later or to forge another from it. */
  capture({ subject, data }: InTransit): void {
    const topic = parseTopic(subject);
    if (topic === undefined) return;
    this.#capturedMessages.push({ topic, data });
    if (this.#capturedMessages.length > capturedMessagesMax) this.#capturedMessages.shift();
  }

  /** Alters or drops a message sent by this node. */
  alter({ subject, data, to }: InTransit): Uint8Array | undefined {
    // This message was forged or replayed by `#attack`, so it is passed on unchanged.
    if (this.#isAttacking) return data;
    switch (this.#options.behaviour) {
      case 'silence':
        return undefined;
      case 'lie':
        return parseTopic(subject) === undefined
          ? falsifyTermInJson(data, this.#options.random)
          : this.#alterAndSign(data, this.#createMessageMutator());
      case 'equivocate':
        return parseTopic(subject) !== undefined && isOddNumberedNode(to)
          ? this.#alterAndSign(data, this.#createMessageMutator())
          : data;
      default:
        return data;
    }
  }

  #attack(): void {
    const { behaviour, random, broadcast } = this.#options;
    const capture = this.#capturedMessages[Math.floor(random.fraction() * this.#capturedMessages.length)];
    if (capture === undefined) return;
    this.#isAttacking = true;
    broadcast(
      capture.topic,
      behaviour === 'replay'
        ? capture.data
        : (this.#alterAndSign(capture.data, (message) => advanceSequence(message)) ?? capture.data),
    );
    this.#isAttacking = false;
  }

  /** Returns an altered copy of a message, signed with the traitor's key. */
  #alterAndSign(data: Uint8Array, change: (message: RadioMessage) => object): Uint8Array | undefined {
    try {
      const message = decodeMessage(data);
      const { signature, bytes, ...unsignedMessage } = { ...message, ...change(message) };
      return signMessage(unsignedMessage as UnsignedMessage, this.#options.cluster, this.#identity.sign);
    } catch {
      // The changed message cannot be encoded, so the original is sent.
      return data;
    }
  }

  #createMessageMutator(): (message: RadioMessage) => object {
    const { random } = this.#options;
    const offsetMs = forgedClockOffsetsMs[Math.floor(random.fraction() * forgedClockOffsetsMs.length)] ?? 0;
    const rounds = Math.floor(random.fraction() * forgedTermRoundsMax);
    return (message) => ({
      ...('timestampMs' in message ? { timestampMs: message.timestampMs + offsetMs } : {}),
      ...('receiveTimeMs' in message ? { receiveTimeMs: message.receiveTimeMs + offsetMs } : {}),
      ...('term' in message ? { term: message.term + rounds * termsPerRound } : {}),
      ...('epoch' in message && rounds % 2 === 0 ? { epoch: message.epoch + (rounds % 8) } : {}),
    });
  }
}

/** Increases the sequence number and timestamp, so that a forged message looks like its sender's next one. */
const advanceSequence = (message: RadioMessage): object => ({
  ...('beaconSeq' in message ? { beaconSeq: message.beaconSeq + 1 } : {}),
  ...('seq' in message ? { seq: message.seq + 1 } : {}),
  ...('timestampMs' in message ? { timestampMs: message.timestampMs + attackIntervalMs } : {}),
});

const isOddNumberedNode = (name: string): boolean => Number(name.slice(-1)) % 2 === 1;

/** Extracts the topic, which is the last two tokens of `say.<node>.<topic>` or `tell.<to>.<from>.<topic>`. */
const parseTopic = (subject: string): Topic | undefined => {
  const topic = subject.split('.').slice(-2).join('.');
  return topic in topics ? (topic as Topic) : undefined;
};

const falsifyTermInJson = (data: Uint8Array, random: SeededRandom): Uint8Array => {
  try {
    const reply = JSON.parse(Buffer.from(data).toString()) as { term?: number };
    if (typeof reply.term !== 'number') return data;
    const falsifiedReply = {
      ...reply,
      term: reply.term + termsPerRound * Math.floor(random.fraction() * forgedTermRoundsMax),
    };
    return Buffer.from(JSON.stringify(falsifiedReply));
  } catch {
    // The payload is not a JSON object, so it has no term to falsify.
    return data;
  }
};
