/**
 * Paces the web UI's requests to remote devices. Many views poll, so the rule is applied once, below all of them: a
 * repeated read gets the previous reply until the link has had its rest.
 */
import type { AskOptions } from '../../bus/bus.ts';
import { AskTimeoutError } from '../../bus/errors.ts';
import { type Verb, verbs } from '../../protocol/verbs.ts';
import { DeviceLink } from './deviceLink.ts';

/** The overview's requests are paced by its gatherer, a lease must arrive in time, and an old preview would be wrong. */
const unpacedReads: ReadonlySet<string> = new Set(['actor.preview', 'epoch.get', 'live.watch', 'supervisor.tree']);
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
  /** The remote devices. Any of them may turn out to be slow. */
  names: ReadonlySet<string> = new Set();
  readonly #links = new Map<string, DeviceLink>();
  readonly #replies = new Map<string, PacedReply>();
  readonly #clock: { now(): number };

  constructor(clock: { now(): number }) {
    this.#clock = clock;
  }

  /** Returns undefined unless the node is a remote device. */
  linkOf(node: string): DeviceLink | undefined {
    return this.names.has(node) ? this.#measuredLinkOf(node) : undefined;
  }

  /** Every node is measured, because the first poll queries a device before it is known to be one. */
  #measuredLinkOf(node: string): DeviceLink {
    const link = this.#links.get(node) ?? new DeviceLink(this.#clock);
    this.#links.set(node, link);
    return link;
  }

  /** Sends a request, or returns the reply to an equal one. */
  ask(node: string, verb: string, request: unknown, options: AskOptions, send: Send): Promise<unknown> {
    const link = this.#measuredLinkOf(node);
    if (!this.names.has(node) || unpacedReads.has(verb)) return this.#measure(link, () => send(options));
    // The Members view waits for all devices, so one that is hung must not get more time there.
    const isPatient = link.isPolled && !verb.startsWith('membership.');
    const sendPatiently = () => send(isPatient ? { timeoutMs: slowTimeoutMs, ...options } : options);
    if (!verbs[verb as Verb].askedBy.some((role) => role === 'viewer'))
      return sendPatiently().finally(() => this.#showEffect(node, link));
    const nowMs = this.#clock.now();
    for (const [key, { dueAtMs }] of this.#replies) if (dueAtMs <= nowMs) this.#replies.delete(key);
    const key = JSON.stringify([node, verb, request]);
    const paced = this.#replies.get(key) ?? this.#start(node, link, sendPatiently);
    this.#replies.set(key, paced);
    paced.usedAtMs = nowMs;
    return paced.reply;
  }

  /** The user must see the effect of a command, even of one whose outcome is unknown. */
  #showEffect(node: string, link: DeviceLink): void {
    link.commandedAtMs = this.#clock.now();
    for (const [key, paced] of this.#replies) if (paced.node === node) this.#replies.delete(key);
  }

  async #measure(link: DeviceLink, send: () => Promise<unknown>): Promise<unknown> {
    const sentAtMs = this.#clock.now();
    const reply = await send();
    link.measure(reply, this.#clock.now() - sentAtMs);
    return reply;
  }

  #start(node: string, link: DeviceLink, send: () => Promise<unknown>): PacedReply {
    const sentAtMs = this.#clock.now();
    const reply = this.#measure(link, send);
    const paced = { node, reply, sentAtMs, dueAtMs: Number.POSITIVE_INFINITY, usedAtMs: sentAtMs };
    const rest = (result: unknown): void => {
      link.pendingReads--;
      link.chargeReply(result, result instanceof AskTimeoutError ? this.#clock.now() - sentAtMs : undefined);
      // Each read waits for the rest that was due when it completed, so the reads take turns.
      paced.dueAtMs = link.restUntilMs;
    };
    link.pendingReads++;
    reply.then(rest, rest);
    return paced;
  }

  /** Returns the age of the oldest reply from this device that a view is showing again, in ms. */
  shownAgeMs(node: string): number {
    const nowMs = this.#clock.now();
    const shown = [...this.#replies.values()].filter(
      (paced) => paced.node === node && paced.usedAtMs > paced.sentAtMs && nowMs - paced.usedAtMs < shownForMs,
    );
    return Math.max(0, ...shown.map(({ sentAtMs }) => nowMs - sentAtMs));
  }
}
