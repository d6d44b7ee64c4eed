/**
 * Paces the web UI's requests to devices on slow links. Many views poll, so the rule is applied once, below all of them:
 * a repeated read gets the previous reply until the link has had its rest.
 */
import type { AskOptions } from '../../bus/bus.ts';
import { linkShares, pauseAfterMs } from '../../cluster/status/pacing.ts';

/** The reads that views repeat. The overview's own requests are paced by its gatherer. */
const pacedVerbs: ReadonlySet<string> = new Set([
  'actor.definition',
  'actor.history',
  'actor.keys',
  'actor.letters',
  'actor.snapshot',
  'membership.status',
  'supervisor.deadLetters',
  'supervisor.explain',
]);
const unpacedReads: ReadonlySet<string> = new Set(['actor.preview', 'epoch.get', 'supervisor.tree']);
/** A statechart's definition needs much longer than the default timeout. */
const slowTimeoutMs = 50_000;
/** A reply that no view has requested for this long is no longer on screen. */
const shownForMs = 5_000;

interface PacedReply {
  readonly node: string;
  readonly reply: Promise<unknown>;
  readonly sentAtMs: number;
  dueAtMs: number;
  usedAtMs: number;
}

type Send = (options: AskOptions) => Promise<unknown>;

export class SlowDevices {
  names: ReadonlySet<string> = new Set();
  readonly #replies = new Map<string, PacedReply>();
  readonly #clock: { now(): number };

  constructor(clock: { now(): number }) {
    this.#clock = clock;
  }

  /** Sends a request, or returns the reply to an equal one. */
  ask(node: string, verb: string, request: unknown, options: AskOptions, send: Send): Promise<unknown> {
    if (!this.names.has(node) || unpacedReads.has(verb)) return send(options);
    const nowMs = this.#clock.now();
    const isRead = pacedVerbs.has(verb);
    // The user must see the effect of a command.
    for (const [key, paced] of this.#replies)
      if (paced.dueAtMs <= nowMs || (!isRead && paced.node === node)) this.#replies.delete(key);
    const slowOptions = { timeoutMs: slowTimeoutMs, ...options };
    if (!isRead) return send(slowOptions);
    const key = JSON.stringify([node, verb, request]);
    const paced = this.#replies.get(key) ?? this.#start(node, send(slowOptions));
    this.#replies.set(key, paced);
    paced.usedAtMs = nowMs;
    return paced.reply;
  }

  #start(node: string, reply: Promise<unknown>): PacedReply {
    const sentAtMs = this.#clock.now();
    const paced = { node, reply, sentAtMs, dueAtMs: Number.POSITIVE_INFINITY, usedAtMs: sentAtMs };
    const rest = (): void => {
      paced.dueAtMs = this.#clock.now() + pauseAfterMs(this.#clock.now() - sentAtMs, linkShares.request);
    };
    reply.then(rest, rest);
    return paced;
  }

  /** Returns the age of the oldest reply from this device that a view is showing, in ms. */
  shownAgeMs(node: string): number {
    const nowMs = this.#clock.now();
    const shown = [...this.#replies.values()].filter(
      (paced) => paced.node === node && nowMs - paced.usedAtMs < shownForMs,
    );
    return Math.max(0, ...shown.map(({ sentAtMs }) => nowMs - sentAtMs));
  }
}
