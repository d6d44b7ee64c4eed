/** The bank's clients. They record what was sent and acknowledged, and check each read against that record. */

import { type ActorSystem, delay } from '../../../../index.ts';
import { eventTimeoutMs } from '../../../../runtime/durable/activation/retryBudget.ts';
import { wasHandled } from '../sends.ts';
import { type AccountEvent, account, accountKeys, auditor, holdMs, statement } from './bank.ts';
import { deletions } from './deletions.ts';
import type { BankProcess, Environment } from './process.ts';
import type { Incarnation } from './service.ts';

export interface Sent {
  /** An account's key, or `auditor`. */
  readonly to: string;
  readonly event: AccountEvent | { readonly type: 'audit'; readonly id: string };
  acknowledgedMs?: number;
  /** The reply to each attempt of a request, which is the event's position in the journal. */
  readonly replies?: number[];
}

/**
 * `snapshot` is served from the owner's memory for this long after its last confirmed write, plus the reply's latency.
 */
const snapshotStalenessMs = 1_500;
const requestTimeoutMs = 3_000;
const retryMs = 250;
/** Covers the error of an owner's estimate of the server's time. */
const deadlineToleranceMs = 1_500;
const lostReplyMs = 2_000;

export class Clients {
  readonly sent = new Map<string, Sent>();
  /** Every result that a caller has received, by job id. */
  readonly jobResults = new Map<string, Set<string>>();
  readonly forgotten: string[] = [];
  /** The accounts that accepted a confirmation after their hold had run out. */
  readonly lateConfirmations: string[] = [];
  /** The number of operations that are still being retried. */
  pending = 0;
  readonly #environment: Environment;
  readonly #processes: readonly BankProcess[];
  /** The process of each burst of sends that has no outcome yet. */
  readonly #sending: Incarnation[] = [];
  #count = 0;

  constructor(environment: Environment, processes: readonly BankProcess[]) {
    this.#environment = environment;
    this.#processes = processes;
  }

  get unanswered(): number {
    return this.#sending.filter(({ hasEnded }) => !hasEnded).length;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#environment.random.fraction() * choices.length)] as T;
  }

  /** Starts one random operation. */
  act(): void {
    const operations = [
      () => this.#requestBurst(),
      () => this.#requestBurst(),
      () => this.#sendBurst(),
      () => this.#sendBurst(),
      () => this.#read(),
      () => this.#read(),
      () =>
        this.pick([this.#orderedRequests, this.#confirmLate, this.#confirmLate, this.#forgetDuringRetry]).call(this),
      () => (this.#environment.random.fraction() < 0.3 ? this.#runJob() : this.#read()),
    ];
    void this.pick(operations)();
  }

  async delete(key: string, how: keyof typeof deletions): Promise<void> {
    this.#environment.trace(how, key);
    await this.#untilDone((system) => deletions[how](system, key));
    if (how === 'forget') this.forgotten.push(key);
  }

  /** Requests a deposit once, and ignores its outcome. */
  async depositUnconfirmed(key: string): Promise<void> {
    const event = { type: 'deposit', id: 'unconfirmed', amount: 1 } as const;
    this.#environment.trace('deposit', key);
    this.pending++;
    await Promise.race([
      this.#inProcess((system) => system.actor(account, key).request(event, { id: event.id })),
      delay(this.#environment.clock, eventTimeoutMs),
    ]);
    this.pending--;
  }

  /** Makes a new account send one event to the auditor. */
  async notify(number: number): Promise<void> {
    const id = `notice:${number}:1`;
    const sent = this.#record({ to: auditor.name, event: { type: 'audit', id } });
    if (await this.#inProcess(async (system) => system.actor(account, `n${number}`).send({ type: 'notify', id })))
      this.#acknowledged(sent);
  }

  /** Runs `work` in a random process. The result is undefined if that process is down, or ends in the meantime. */
  #inProcess<T>(work: (system: ActorSystem, where: Incarnation) => Promise<T>): Promise<T | undefined> {
    const { current } = this.pick(this.#processes);
    return new Promise((resolve) =>
      current.clock.whenAwake(() => {
        if (current.system === undefined) return resolve(undefined);
        work(current.system, current).then(
          (result) => resolve(current.hasEnded ? undefined : result),
          (error: unknown) => {
            this.#environment.trace(current.name, 'call failed', String(error));
            resolve(undefined);
          },
        );
      }),
    );
  }

  /** Repeats an idempotent operation in one process after another, while the earlier attempts may still be running. */
  async #untilDone(attempt: (system: ActorSystem) => Promise<boolean>): Promise<void> {
    const { clock } = this.#environment;
    this.pending++;
    while (!(await Promise.race([this.#inProcess(attempt), delay(clock, requestTimeoutMs)])))
      await delay(clock, retryMs);
    this.pending--;
  }

  #newEvent(id: string): AccountEvent {
    const amount = 1 + Math.floor(100 * this.#environment.random.fraction());
    const transfer = { type: 'transfer', id, amount, to: this.pick(accountKeys) } as const;
    const other = this.#environment.random.fraction() < 0.3 ? 'report' : 'hold';
    if (this.#environment.random.fraction() < 0.06) return { type: 'bounce', id, to: transfer.to };
    return this.pick<AccountEvent>([{ type: 'deposit', id, amount }, transfer, transfer, { type: other, id }]);
  }

  #record(sent: Sent): Sent {
    this.#environment.trace('send', sent);
    this.sent.set(sent.event.id, sent);
    return sent;
  }

  #acknowledged(sent: Sent): void {
    this.#environment.trace('acknowledged', sent.event.id);
    sent.acknowledgedMs ??= this.#environment.clock.elapsed();
  }

  /** Makes a few requests to one actor at once, so that they share batches and commits. */
  #requestBurst(): void {
    const to = this.pick(accountKeys);
    for (let count = this.pick([1, 1, 1, 4]); count > 0; count--) void this.#request(to);
  }

  async #request(to: string): Promise<void> {
    const event = this.#newEvent(`request:${++this.#count}:1`);
    const sent = this.#record({ to, event, replies: [] });
    const attempt = async (system: ActorSystem): Promise<boolean> => {
      const result = await system.actor(account, to).request(event, { id: event.id });
      if (result.outcome !== 'handled') return result.reason === 'deadly';
      this.#acknowledged(sent);
      sent.replies?.push(Number(result.reply));
      return true;
    };
    // Some clients repeat a request that has not failed, as a proxy or an impatient user does.
    const isRepeated = this.#environment.random.fraction() < 0.2;
    await Promise.all(Array.from({ length: isRepeated ? 2 : 1 }, () => this.#untilDone(attempt)));
  }

  /** Makes a few requests with ids from one process, which must keep their order, and never retries them. */
  async #orderedRequests(): Promise<void> {
    const to = this.pick(accountKeys);
    await this.#inProcess(async (system, where) => {
      const requests = Array.from({ length: 6 }, async () => {
        const event = this.#newEvent(`ordered:${where.name}:${++this.#count}`);
        const sent = this.#record({ to, event });
        const { outcome } = await system.actor(account, to).request(event, { id: event.id });
        if (outcome === 'handled' && !where.hasEnded) this.#acknowledged(sent);
      });
      this.#sending.push(where);
      await Promise.all(requests).finally(() => this.#sending.splice(this.#sending.indexOf(where), 1));
    });
  }

  /** Loses the reply to one call, and deletes its actor before the retry. A second effect would reach the auditor. */
  async #forgetDuringRetry(): Promise<void> {
    const { clock, baseline, random } = this.#environment;
    const key = `v${++this.#count}`;
    const id = `voucher:${key}:1`;
    const sender = this.pick(this.#processes);
    const { current } = sender;
    const actor = current.system?.actor(account, key);
    if (actor === undefined) return;
    this.#record({ to: auditor.name, event: { type: 'audit', id } });
    const event = { type: 'notify', id } as const;
    const hasId = random.fraction() < 0.5;
    current.clock.whenAwake(() => void Promise.allSettled([hasId ? actor.request(event, { id }) : actor.send(event)]));
    this.pending++;
    await delay(clock, 2 * baseline.latencyMs * random.fraction());
    sender.link = 'down';
    await delay(clock, lostReplyMs / 4);
    const deletion = this.#untilDone((system) => deletions.forget(system, key));
    await delay(clock, lostReplyMs);
    sender.link = 'majority';
    await deletion;
    this.pending--;
  }

  /** Confirms a new account's hold once early, which must succeed, and once after its deadline, which must not. */
  async #confirmLate(): Promise<void> {
    const { clock, onTakeover, server, violated } = this.#environment;
    const key = `h${++this.#count}`;
    let serverOffsetMs = server.now() - clock.now();
    // An owner notices a jump only after minutes, so for its successor an earlier jump also falls within the hold.
    onTakeover.push(() => {
      if (!hasServerClockJumped()) serverOffsetMs = 0;
    });
    const hasServerClockJumped = () => Math.abs(server.now() - clock.now() - serverOffsetMs) > 1;
    const request = async (type: 'hold' | 'confirm', id: string): Promise<string> => {
      let outcome = '';
      await this.#untilDone(async (system) => {
        const result = await system.actor(account, key).request({ type, id }, { id });
        outcome = result.outcome;
        return result.outcome !== 'failed' || result.reason === 'deadly';
      });
      return outcome;
    };
    this.pending++;
    const earliestDeadlineMs = clock.elapsed() + holdMs - deadlineToleranceMs;
    const isHeld = (await request('hold', 'hold')) === 'handled';
    const latestDeadlineMs = clock.elapsed() + holdMs + deadlineToleranceMs;
    const isExpired = (await request('confirm', 'early')) === 'ignored';
    if (isHeld && isExpired && clock.elapsed() < earliestDeadlineMs && !hasServerClockJumped())
      violated(`the hold of ${key} ran out early`);
    await delay(clock, Math.max(0, latestDeadlineMs - clock.elapsed()));
    if ((await request('confirm', 'late')) === 'handled' && !hasServerClockJumped()) this.lateConfirmations.push(key);
    this.pending--;
  }

  /** Sends a few events to one actor without waiting in between, and never retries them. */
  async #sendBurst(): Promise<void> {
    const to = this.pick([...accountKeys, auditor.name]);
    await this.#inProcess(async (system, where) => {
      const actor = to === auditor.name ? system.actor(to) : system.actor(account, to);
      const sends = Array.from({ length: this.pick([1, 1, 3]) }, async () => {
        const id = `send:${where.name}:${++this.#count}`;
        const sent = this.#record({ to, event: to === auditor.name ? { type: 'audit', id } : this.#newEvent(id) });
        if ((await wasHandled(actor.send(sent.event as AccountEvent))) && !where.hasEnded) this.#acknowledged(sent);
      });
      this.#sending.push(where);
      await Promise.all(sends).finally(() => this.#sending.splice(this.#sending.indexOf(where), 1));
    });
  }

  async #runJob(): Promise<void> {
    const id = `job:${++this.#count}`;
    const results = new Set<string>();
    this.jobResults.set(id, results);
    await this.#untilDone(async (system) => {
      results.add(await system.pool(statement).run(id, { id }));
      return true;
    });
  }

  /** `peek` and `keys` must reflect every event that was acknowledged before they began. */
  async #read(): Promise<void> {
    const { clock, violated, damagedStreams, server } = this.#environment;
    const key = this.pick(accountKeys);
    const how = this.pick(['snapshot', 'snapshot', 'snapshot', 'peek', 'peek', 'keys'] as const);
    const beforeMs = clock.elapsed() - (how === 'snapshot' ? snapshotStalenessMs : 0);
    const required = [...this.sent.values()]
      .filter(({ to, acknowledgedMs = beforeMs }) => to === key && acknowledgedMs < beforeMs)
      .map(({ event }) => event.id);
    // `peek` is a single read, which cannot tell that a stream was rolled back.
    let isExcused = how === 'peek' && damagedStreams.size > 0;
    const { deposedReplies } = server;
    const isCurrent = await this.#inProcess(async (system) => {
      if (how === 'keys') return ((await entriesByKey(system))[key] ?? 0) >= required.length;
      const view = await (how === 'peek' ? system.peek(account, key) : system.actor(account, key).snapshot());
      return required.every((id) => view?.context.journal.includes(id));
    });
    isExcused ||= how === 'peek' && damagedStreams.size > 0;
    // On old servers, only the owner can recognise the reply of a deposed leader.
    isExcused ||= !server.provesReads && how !== 'snapshot' && server.deposedReplies > deposedReplies;
    if (isCurrent === false && !isExcused) violated(`${how} of ${key} missed an acknowledged event`);
  }
}

/** Returns the length of each account's journal, according to the index. */
export const entriesByKey = async (system: ActorSystem): Promise<Readonly<Record<string, number>>> => {
  const { actors } = await system.keys(account);
  return Object.fromEntries(actors.map(({ key, fields }) => [key, Number(fields.entries)]));
};
