/** A NATS key-value bucket on the broker port. A bucket is a stream that keeps one message for each key (ADR-8). */

import type { Clock } from '../../timing/clock.ts';
import type { Broker, StoredMessage, Stream } from '../broker.ts';
import { readLatestMessage } from './provenRead.ts';

export interface BucketEntry {
  /** The stored bytes, or undefined if an operator has deleted the key. */
  readonly value: Uint8Array | undefined;
  readonly revision: number;
  readonly storedMs: number;
}

export const toBucketEntry = (message: StoredMessage): BucketEntry => ({
  value: message.header('KV-Operation') === undefined ? message.data : undefined,
  revision: message.seq,
  storedMs: message.storedMs,
});

/** Escapes the colons in an actor name, because NATS clients do not accept them in a key. */
export const escapeKeyPart = (name: string): string => name.replaceAll(':', '=3A');

export class Bucket {
  readonly stream: Stream;
  readonly #name: string;

  constructor(broker: Broker, name: string, timeoutMs?: number) {
    this.stream = broker.stream(`KV_${name}`, timeoutMs);
    this.#name = name;
  }

  subjectOf(key: string): string {
    return `$KV.${this.#name}.${key}`;
  }

  async get(key: string): Promise<BucketEntry | undefined> {
    const message = await this.stream.last(this.subjectOf(key));
    return message && toBucketEntry(message);
  }

  /**
   * Like `get`, but never accepts a stale reply from a deposed leader. Use it unless a later compare-and-set would
   * detect a stale value.
   */
  async getCurrent(key: string, clock: Clock): Promise<BucketEntry | undefined> {
    const message = await readLatestMessage(this.stream, clock, this.subjectOf(key));
    return message && toBucketEntry(message);
  }

  /**
   * Writes a key by compare-and-set, and returns its new revision.
   * @param revision the current revision, or 0 to create the key
   */
  put(key: string, data: Uint8Array, revision: number): Promise<number> {
    return this.stream.append({ subject: this.subjectOf(key), data }, { lastSubjectSeq: revision });
  }
}
