/**
 * Lets a durable actor recognise a retried batch of events. It remembers the number and the outcomes of each sender's
 * last batch, for longer than that sender may retry (retryWindow.ts).
 *
 * An event's *outcome* says whether it was handled, was ignored or has failed. Its *result* is what a
 * sender may want in addition: the actor's reply, which is stored, and the new state, which is only cached in memory.
 *
 * A *request* is a single event with an id that its caller has chosen. Its sender id is derived from that id
 * (`isRequestSender`), and its outcome is kept in a separate request table. That table evicts old ids and is deleted
 * with the actor, so the request is also recorded here, under the process that sent it (`RequestSequence`). The
 * requests that a process sends together form a *group*, which is stored like one batch. Releases up to 0.6 did not name
 * the process, so each of their requests was recorded as a batch, under the request's own sender id.
 */

import { type EventOutcome, failed, isHandled } from '../../core/messaging/envelope.ts';
import type { EventResult } from '../../core/messaging/keyedActors.ts';
import type { HandledBatch } from '../record.ts';
import type { RequestSequence } from './batch.ts';
import { decodeOutcomes, encodeOutcomes, expiredReply, isRequestSender } from './outcomes.ts';
import { type EvidenceClock, evidenceLifetimeMs } from './retryWindow.ts';

/**
 * What this process knows about a sender. A `remote` sender may not have received its reply. A sender in this process is
 * `pending` while it awaits an outcome from the actor. A sender that is `done` will not retry.
 */
export type SenderStatus = 'remote' | 'pending' | 'done';

/** The size limit for the stored replies of one batch. It is low, because they are needed only if a reply was lost. */
const batchRepliesBytesMax = 4_000;
/** An existing actor remembers this many recent senders regardless of their age. */
const retainedSendersMin = 16;
/** It remembers further senders for this long, which leaves a wide margin beyond the retry window. */
const senderLifetimeMs = 300_000;
/** An entry is dropped after this time by the wall clock, even if no process has run long enough to prove its age. */
const senderLifetimeMaxMs = 86_400_000;

/** The outcomes of a group of requests, which grow in place because a group can have hundreds of them. */
interface RequestGroup {
  /** The number of the group's last request. */
  number: number;
  atMs: number;
  /** Whether each request was handled. */
  readonly answer: boolean[];
  /** The dead-letter reasons, by the request's index in the group. */
  why?: Record<string, string>;
  /** The encoded replies, by the request's index in the group. */
  replies?: Record<string, Uint8Array>;
}

export class RecentBatches {
  /** The last batch of each sender, with the most recent sender last. */
  senders: Map<string, HandledBatch>;
  readonly #clock: EvidenceClock;
  readonly #statusOf: (sender: string) => SenderStatus;
  /** The results of each sender's last batch, if this process has handled it. */
  #results: Map<string, readonly EventResult[]> | undefined;
  /** The sender id of the most recent request, whose results the next field caches. */
  #lastRequestSender: string | undefined;
  #lastRequestResults: readonly EventResult[] | undefined;
  /** The entry of `senders` that may be changed in place, and the size of its replies. */
  #mutableGroup: RequestGroup | undefined;
  #mutableGroupReplyBytes = 0;

  constructor(
    stored: Readonly<Record<string, HandledBatch>>,
    clock: EvidenceClock,
    statusOf: (sender: string) => SenderStatus,
  ) {
    this.senders = new Map(Object.entries(stored));
    this.#clock = clock;
    this.#statusOf = statusOf;
  }

  /** Returns the outcomes of a batch that has already been handled. */
  findOutcomes(sender: string, number: number): readonly EventOutcome[] | undefined {
    const lastBatch = this.senders.get(sender);
    return lastBatch !== undefined && lastBatch.number >= number ? decodeOutcomes(lastBatch) : undefined;
  }

  /** Returns the results of a sender's last batch, if this process has handled it. */
  findCachedResults(sender: string): readonly EventResult[] | undefined {
    return sender === this.#lastRequestSender ? this.#lastRequestResults : this.#results?.get(sender);
  }

  /** Returns a copy of `senders` that later batches leave unchanged. */
  copySenders(): Map<string, HandledBatch> {
    this.#mutableGroup = undefined;
    return new Map(this.senders);
  }

  /** Returns the results of a sender's last batch as they are stored: with the replies, but without the states. */
  findStoredResults(sender: string): readonly EventResult[] {
    const lastBatch = this.senders.get(sender);
    return lastBatch?.answer.map((_, index) => ({ reply: lastBatch.replies?.[index] })) ?? [];
  }

  /**
   * Returns the outcome and the reply of a retried request, or undefined if the request is new. A request from before
   * the process's last group must not run any more, and gets the outcome `away`, which means unknown.
   */
  findRequest({
    sender,
    number,
  }: RequestSequence): { outcome: EventOutcome; reply?: Uint8Array | undefined } | undefined {
    const lastBatch = this.senders.get(sender);
    if (lastBatch === undefined || lastBatch.number < number) return undefined;
    const index = lastBatch.answer.length - 1 - (lastBatch.number - number);
    return { outcome: decodeOutcomes(lastBatch)[index] ?? failed('away'), reply: lastBatch.replies?.[index] };
  }

  /** Whether the request that must precede this one has been handled. */
  isInOrder({ sender, after }: RequestSequence): boolean {
    return after === undefined || (this.senders.get(sender)?.number ?? 0) >= after;
  }

  /** Records a handled batch in place of its sender's previous one. */
  add(sender: string, number: number, outcomes: readonly EventOutcome[], results?: readonly EventResult[]): void {
    const batch = { number, atMs: this.#clock.now(), ...encodeOutcomes(outcomes) };
    // Only the newest request needs an entry under its own sender id, for its results.
    if (isRequestSender(sender)) this.#removeRequestSenders();
    this.#set(sender, results === undefined || isRequestSender(sender) ? batch : withReplies(batch, results));
    if (results === undefined) return;
    this.#results ??= new Map();
    this.#results.set(sender, results);
  }

  /** Appends a request's outcome to those of its group, which are stored like the outcomes of one batch. */
  addRequest({ sender, first, number }: RequestSequence, outcome: EventOutcome, reply: Uint8Array | undefined): void {
    const lastBatch = this.senders.get(sender);
    if (lastBatch !== undefined && lastBatch.number >= number) return;
    const group = this.#toMutableGroup(lastBatch !== undefined && lastBatch.number >= first ? lastBatch : undefined);
    // The outcome of a request that never arrived is unknown (`away`).
    while (first + group.answer.length < number) appendOutcome(group, failed('away'));
    appendOutcome(group, outcome);
    group.number = number;
    group.atMs = this.#clock.now();
    if (reply !== undefined) {
      this.#mutableGroupReplyBytes += reply.length;
      group.replies ??= {};
      group.replies[number - first] = this.#mutableGroupReplyBytes > batchRepliesBytesMax ? expiredReply : reply;
    }
    this.#set(sender, group);
  }

  /** Returns `stored` itself if it may be changed in place, and otherwise a copy. Without it, the group is empty. */
  #toMutableGroup(stored: HandledBatch | undefined): RequestGroup {
    if (this.#mutableGroup !== undefined && stored === this.#mutableGroup) return this.#mutableGroup;
    const group: RequestGroup = { number: 0, atMs: 0, answer: stored === undefined ? [] : [...stored.answer] };
    this.#mutableGroup = group;
    this.#mutableGroupReplyBytes = 0;
    if (stored?.why !== undefined) group.why = { ...stored.why };
    if (stored?.replies === undefined) return group;
    group.replies = { ...stored.replies };
    for (const { length } of Object.values(stored.replies)) this.#mutableGroupReplyBytes += length;
    return group;
  }

  /** Keeps the results of a request that `addRequest` has recorded, until the next one. */
  cacheRequestResults(requestSender: string, results: readonly EventResult[] | undefined): void {
    this.#lastRequestSender = requestSender;
    this.#lastRequestResults = results;
  }

  #set(sender: string, batch: HandledBatch): void {
    // Deleting and re-inserting moves the sender to the end of the map. Skip the deletion in the common case of a
    // single sender, where it would only reallocate the map.
    if (this.senders.size > 1) this.senders.delete(sender);
    this.#results?.delete(sender);
    this.senders.set(sender, batch);
  }

  #removeRequestSenders(): void {
    for (const sender of this.senders.keys()) if (isRequestSender(sender)) this.#remove(sender);
  }

  #remove(sender: string): void {
    this.senders.delete(sender);
    this.#results?.delete(sender);
  }

  /**
   * Drops everything of a deleted actor that a retry does not need. Its request ids are free for new calls.
   * @param erases whether the replies, which may contain the actor's data, must go too
   */
  onActorDeleted(erases: boolean): void {
    this.#removeRequestSenders();
    this.#results = undefined;
    this.#lastRequestSender = undefined;
    this.#lastRequestResults = undefined;
    for (const [sender, batch] of erases ? this.senders : []) {
      if (batch.replies === undefined) continue;
      const replies = Object.fromEntries(Object.keys(batch.replies).map((index) => [index, expiredReply]));
      this.senders.set(sender, { ...batch, replies });
    }
  }

  /** Drops expired senders and those that will not retry, oldest first, until `retainedSendersMin` are left. */
  evictOldSenders(): void {
    for (const [sender, { atMs }] of this.senders) {
      if (this.senders.size <= retainedSendersMin) return;
      const isExpired =
        this.#clock.minimumAgeMs(atMs) > senderLifetimeMs || atMs < this.#clock.now() - senderLifetimeMaxMs;
      if (isExpired || this.#statusOf(sender) === 'done') this.#remove(sender);
    }
  }

  /** How much longer these entries are needed, because a retry may still arrive. */
  get neededForMs(): number {
    let longestMs = 0;
    for (const [sender, { atMs }] of this.senders) longestMs = Math.max(longestMs, this.#neededForMs(sender, atMs));
    return longestMs;
  }

  #neededForMs(sender: string, atMs: number): number {
    if (this.#statusOf(sender) === 'done') return 0;
    return Math.max(0, evidenceLifetimeMs - this.#clock.minimumAgeMs(atMs));
  }

  /** A lower bound for the time since the last batch. */
  get minimumAgeMs(): number {
    const ages = Array.from(this.senders.values(), ({ atMs }) => this.#clock.minimumAgeMs(atMs));
    return Math.min(this.#clock.minimumAgeMs(0), ...ages);
  }
}

const appendOutcome = (group: RequestGroup, outcome: EventOutcome): void => {
  if (outcome.type === 'failed') group.why = Object.assign(group.why ?? {}, { [group.answer.length]: outcome.reason });
  group.answer.push(isHandled(outcome));
};

/** Adds the replies to a batch. Those beyond the size limit are replaced by the empty sentinel `expiredReply`. */
const withReplies = (batch: HandledBatch, results: readonly EventResult[]): HandledBatch => {
  const replies: Record<string, Uint8Array> = {};
  let bytes = 0;
  for (const [index, { reply }] of results.entries()) {
    if (reply === undefined) continue;
    bytes += reply.length;
    replies[index] = bytes > batchRepliesBytesMax ? expiredReply : reply;
  }
  return bytes === 0 ? batch : { ...batch, replies };
};
