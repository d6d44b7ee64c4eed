/**
 * The part of the durable-actor simulation in which the fault is a bug in the application. A handler throws, produces a
 * state that is unstorable or too large, or kills its process. That is crossed with every source of events, keyed actors
 * and singletons, both kinds of storage and some faults of the infrastructure. The bug is then fixed, callers retry
 * their requests, and an operator resends all dead letters. A seed determines the whole run.
 *
 * - Safety: no item has two effects. A call to the outside has one idempotency key, which no other call shares.
 * - Liveness: every acknowledged item has its effect, no supervisor gives up, and deadly work is set aside.
 */

import { type ActorSystem, delay } from '../../../../../index.ts';
import { createSeededRandom } from '../../../../../runtime/world/random.ts';
import { deadLetterLimits } from '../../../../../storage/actorStorage.ts';
import { wasHandled } from '../../sends.ts';
// The runtime loads this lazily, which takes real time.
import '../../../../../runtime/durable/admin/pendingSenders.ts';
import { createDeployment } from '../../deployment.ts';
import { tinyBudgetOf } from '../budgets.ts';
import { faults } from '../faults.ts';
import { ApplicationProcess, type Environment, type Incarnation } from './process.ts';
import { bugs, courier, type Item, type Route, singletonName, sitesByRoute } from './workflow.ts';

interface Sent {
  readonly to: string;
  readonly source: 'send' | 'request' | 'outbox';
  readonly event: { readonly type: Route; readonly item: Item; readonly padding: string };
  isAcknowledged?: boolean | undefined;
}

const receivers = ['ada', 'bob', singletonName, singletonName];
const workloadMs = 8_000;
const burstCount = 8;
/** A failing timer becomes a dead letter within this time. */
const lateFixMs = 100_000;
/** After this time, a server no longer recognises a dead letter that is stored twice. */
const duplicateWindowMs = 130_000;
const recoveryMs = 120_000;
const pollMs = 500;
const requestTimeoutMs = 3_000;
/** Work that was running beside the deadly work is suspected too, and each wrong suspect costs up to three deaths. */
const deathsMax = 12;
/** Some runs have a small dead-letter queue, and events that are large enough to fill an actor's record. */
const smallQueue = { everySeeds: 3, countPerActor: 2, paddingLength: 45_000 };
const brokerFaults = ['kill', 'stop', 'pause', 'disconnect', 'lostAcks', 'election', 'deadLettersUnavailable'];

class Simulation {
  readonly #violations: string[] = [];
  readonly #sent: Sent[] = [];
  readonly #itemsByKey = new Map<string, string>();
  readonly #keysByItem = new Map<string, string>();
  readonly #seenLetterIds = new Set<string | undefined>();
  #queuedLetterIds = new Set<string | undefined>();
  readonly #random;
  readonly #environment: Environment;
  readonly #processes: readonly ApplicationProcess[];
  readonly #hasBroker: boolean;
  readonly #hasSmallQueue: boolean;
  #hasDeadlyItem = false;
  #deaths = 0;
  #lastDueSecond = 0;
  #pendingCalls = 0;
  /** How many more dead letters are stored before the fix is deployed with a kill. */
  #deadLettersUntilKill = Number.POSITIVE_INFINITY;

  constructor(seed: number, onTrace: ((line: string) => void) | undefined) {
    this.#random = createSeededRandom(seed);
    this.#hasBroker = seed % 2 === 0;
    this.#hasSmallQueue = seed % smallQueue.everySeeds === 0;
    const deployment = createDeployment(this.#hasBroker ? 'a broker' : 'a local store');
    const { clock, server } = deployment;
    const text = (word: unknown): string => (typeof word === 'string' ? word : JSON.stringify(word)).slice(0, 300);
    server.shardCount = 2;
    server.faults.latencyMs = 1 + 20 * this.#random.fraction() ** 2;
    server.subscribe({
      filter: 'iso.v1.local.store.letters.>',
      connection: { link: 'majority' },
      deliver: () => this.#onDeadLetter(),
    });
    this.#environment = {
      deployment,
      idleMs: this.#pick([1_000, 30_000]),
      residentBytesMax: tinyBudgetOf(seed),
      hasBugs: true,
      onCall: (kind, key, item) => this.#checkKey(kind, key, item),
      onLocalDeadLetter: () => this.#onDeadLetter(),
      onDeath: ({ id }) => {
        this.#environment.trace('DEATH', id);
        if (++this.#deaths <= deathsMax) return;
        this.#environment.violated(`${id} keeps killing processes`);
        // Hundreds of further restarts would only slow the run down.
        this.#environment.hasBugs = false;
      },
      trace: (...words) => onTrace?.(`${clock.elapsed().toFixed(0)} ${words.map(text).join(' ')}`),
      violated: (message) => this.#violations.push(`at ${clock.elapsed().toFixed(0)} ms: ${message}`),
    };
    this.#processes = (this.#hasBroker ? ['a', 'b'] : ['a']).map(
      (name) => new ApplicationProcess(name, this.#environment),
    );
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.fraction() * choices.length)] as T;
  }

  get #clock() {
    return this.#environment.deployment.clock;
  }

  /** A task whose event is rolled back makes no call, and so a retry or a resend may give it a new key. */
  #checkKey(kind: string, key: string, { id }: Item): void {
    const { violated } = this.#environment;
    const scopedKey = `${this.#sent.find(({ event }) => event.item.id === id)?.to} ${key}`;
    const owner = this.#itemsByKey.get(scopedKey) ?? id;
    if (owner !== id) violated(`${owner} and ${id} share an idempotency key`);
    if ((this.#keysByItem.get(id) ?? key) !== key) violated(`the ${kind} of ${id} has two idempotency keys`);
    this.#itemsByKey.set(scopedKey, id);
    this.#keysByItem.set(id, key);
  }

  /** Kills all processes just after a dead letter was written, which is when its event's outcome may be uncommitted. */
  #onDeadLetter(): void {
    if (--this.#deadLettersUntilKill !== 0) return;
    this.#environment.trace('FAULT kill after a dead letter');
    this.#environment.hasBugs = false;
    for (const process of this.#processes) process.kill(this.#pick([pollMs, pollMs, duplicateWindowMs]));
  }

  async run(): Promise<readonly string[]> {
    const clock = this.#clock;
    await this.#waitUntilUp();
    for (let count = 0; count < burstCount; count++)
      clock.after(workloadMs * this.#random.fraction(), () => this.#sendBurst());
    this.#scheduleFaults();
    await clock.advance(workloadMs + this.#pick([0, 5_000, lateFixMs]));
    this.#deadLettersUntilKill = Number.POSITIVE_INFINITY;
    await this.#deployFix();
    if (this.#hasSmallQueue && this.#hasBroker) await clock.advance(duplicateWindowMs);
    for (const to of new Set(receivers))
      await this.#settle(this.#untilDone((process) => this.#refOf(process, to).send({ type: 'open' })));
    if (this.#random.fraction() < 0.5) await this.#retryRequests();
    await this.#resendUntilComplete();
    await this.#checkFinalState();
    for (const process of this.#processes) process.shutDown();
    await clock.advance(10);
    return this.#violations;
  }

  #settle<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void work.finally(() => (isDone = true)).catch(String);
    return this.#clock.runUntil(() => isDone, 3 * recoveryMs, 'an operation').then(() => work);
  }

  async #waitUntilUp(): Promise<void> {
    const isUp = () => this.#processes.every(({ current }) => current.system !== undefined);
    await this.#clock.runUntil(isUp, 2 * recoveryMs, 'the start of all processes');
  }

  #scheduleFaults(): void {
    const { deployment, trace } = this.#environment;
    const { clock, server } = deployment;
    const environment = { clock, server, random: this.#random, baseline: { ...server.faults } };
    if (this.#random.fraction() < 0.3) this.#deadLettersUntilKill = this.#pick([1, 1, 2, 3]);
    for (let count = this.#pick([0, 0, 1, 2]); count > 0; count--) {
      const name = this.#pick(this.#hasBroker ? brokerFaults : ['kill', 'stop']);
      const forMs = 4_000 * this.#random.fraction();
      clock.after((workloadMs - forMs) * this.#random.fraction(), () => {
        trace('FAULT', name, Math.round(forMs));
        // These faults use only the members that both workloads have.
        faults[name]?.(this.#pick(this.#processes) as never, forMs, environment as never);
      });
    }
  }

  async #deployFix(): Promise<void> {
    this.#environment.trace('FIX');
    this.#environment.hasBugs = false;
    for (const process of this.#processes) {
      await this.#waitUntilUp();
      if (process.current.hasBugs) process[this.#pick(['stop', 'stop', 'kill'] as const)](pollMs);
    }
    await this.#waitUntilUp();
  }

  #refOf({ system, desk, flow }: Incarnation, to: string) {
    return to === singletonName ? (system as ActorSystem).actor(desk) : (system as ActorSystem).actor(flow, to);
  }

  /** Runs a call in a random process. The result is undefined if that process is down or dies, or the call fails. */
  async #inProcess<T>(call: (process: Incarnation) => T | Promise<T>): Promise<T | undefined> {
    const { current } = this.#pick(this.#processes);
    if (current.system === undefined) return undefined;
    try {
      const result = await call(current);
      return current.isDead() ? undefined : result;
    } catch (error) {
      this.#environment.trace('a call failed', String(error));
      return undefined;
    }
  }

  async #untilDone<T>(call: (process: Incarnation) => T | Promise<T>): Promise<T> {
    this.#pendingCalls++;
    for (; ; await delay(this.#clock, pollMs)) {
      const result = await Promise.race([this.#inProcess(call), delay(this.#clock, requestTimeoutMs)]);
      if (!result) continue;
      this.#pendingCalls--;
      return result;
    }
  }

  #createEvent(type: Route): Sent['event'] {
    const id = `${type}-${this.#sent.length}`;
    // Each scheduled item needs a second of its own.
    if (type === 'schedule')
      this.#lastDueSecond = Math.max(this.#lastDueSecond, Math.ceil(this.#clock.now() / 1_000)) + 1;
    const at = new Date(this.#lastDueSecond * 1_000).toISOString();
    const bug = this.#pick(bugs.filter((name) => name !== 'kill' || !this.#hasDeadlyItem));
    const hasBug = this.#random.fraction() < 0.5;
    this.#hasDeadlyItem ||= hasBug && bug === 'kill';
    const item = { id, at, ...(hasBug && { bug, site: this.#pick(sitesByRoute[type]) }) };
    return { type, item, padding: 'p'.repeat(this.#hasSmallQueue ? smallQueue.paddingLength : 0) };
  }

  /** Sends a few items of one route at once, so that they share batches and commits. */
  #sendBurst(): void {
    const to = this.#pick(receivers);
    const route = this.#pick(Object.keys(sitesByRoute) as Route[]);
    const sources = to === singletonName ? (['send', 'outbox'] as const) : (['send', 'request', 'outbox'] as const);
    const source = route === 'early' ? 'outbox' : this.#pick(sources);
    const burst = Array.from({ length: this.#pick([1, 2, 4]) }, () => {
      const sent: Sent = { to, source, event: this.#createEvent(route) };
      this.#environment.trace('send', to, source, sent.event.item);
      this.#sent.push(sent);
      return sent;
    });
    if (source === 'outbox') void this.#sendThroughOutbox(to, burst);
    else for (const sent of burst) void (source === 'send' ? this.#send(sent) : this.#request(sent));
  }

  async #send(sent: Sent): Promise<void> {
    sent.isAcknowledged = await this.#inProcess((process) =>
      wasHandled(this.#refOf(process, sent.to).send(sent.event)),
    );
  }

  /** Repeats a request until it has an outcome. */
  async #request(sent: Sent): Promise<string> {
    const outcome = await this.#untilDone(async (process) => {
      const result = await this.#refOf(process, sent.to).request(sent.event, { id: sent.event.item.id });
      return result.outcome !== 'unknown' && result.outcome;
    });
    sent.isAcknowledged ||= outcome === 'handled';
    return outcome as string;
  }

  async #sendThroughOutbox(to: string, burst: readonly Sent[]): Promise<void> {
    const event = { type: 'pass', to, events: burst.map((sent) => sent.event) };
    const id = burst[0]?.event.item.id;
    const outcome = await this.#untilDone(async ({ system }) => {
      const result = await (system as ActorSystem).actor(courier, `from-${id}`).request(event, { id });
      return result.outcome !== 'unknown' && result.outcome;
    });
    for (const sent of burst) sent.isAcknowledged = outcome === 'handled';
  }

  #retryRequests(): Promise<readonly (readonly [Sent, string])[]> {
    const requests = this.#sent.filter(({ source }) => source === 'request');
    return this.#settle(Promise.all(requests.map(async (sent) => [sent, await this.#request(sent)] as const)));
  }

  /** Only a full queue may evict a dead letter, and only that of an ignored event or of a caller that was told. */
  #mustHaveEffect({ isAcknowledged, source, event }: Sent): boolean {
    if (this.#hasSmallQueue) return isAcknowledged === true && event.type !== 'early';
    return isAcknowledged === true || source === 'request';
  }

  async #countEffects(): Promise<ReadonlyMap<Sent, number>> {
    const journal: string[] = [];
    for (const to of new Set(receivers)) {
      // A keyed actor is not activated, because that would hide a lost wake-up.
      const read = ({ system, desk, flow }: Incarnation) =>
        to === singletonName ? system?.actor(desk).snapshot() : system?.peek(flow, to);
      journal.push(...((await this.#settle(this.#untilDone(read)))?.context.journal ?? []));
    }
    return new Map(this.#sent.map((sent) => [sent, journal.filter((id) => id === sent.event.item.id).length]));
  }

  /** A resent event may unblock others, which may have to be resent in turn. */
  async #resendUntilComplete(): Promise<void> {
    const clock = this.#clock;
    const resendAll = async ({ system, desk, flow }: Incarnation) => {
      const results = [];
      for (const definition of [desk, flow, courier]) results.push(await system?.deadLettersOf(definition).resendAll());
      return results;
    };
    for (const endMs = clock.elapsed() + recoveryMs; clock.elapsed() < endMs; ) {
      await this.#checkLetters();
      const results = await this.#settle(this.#inProcess(resendAll));
      this.#environment.trace('RESENT', results ?? 'nothing');
      await this.#checkLetters();
      await clock.advance(3_000);
      const isMissing = [...(await this.#countEffects())].some(
        ([sent, count]) => count === 0 && this.#mustHaveEffect(sent),
      );
      if (!isMissing && this.#pendingCalls === 0 && results?.every((result) => result?.handled === 0)) return;
    }
  }

  /** A letter that returns after its resend takes effect again, once the actor has forgotten the resend's id. */
  async #checkLetters(): Promise<void> {
    const { letters } = await this.#settle(
      this.#untilDone(({ system, flow }) => (system as ActorSystem).deadLettersOf(flow).list()),
    );
    const ids = new Set(letters.map(({ eventId }) => eventId));
    for (const id of ids) {
      if (this.#seenLetterIds.has(id) && !this.#queuedLetterIds.has(id))
        this.#environment.violated(`the dead letter ${id} has returned to the queue`);
      this.#seenLetterIds.add(id);
    }
    this.#queuedLetterIds = ids;
  }

  async #checkFinalState(): Promise<void> {
    const { violated } = this.#environment;
    const effectsBeforeRetries = await this.#countEffects();
    for (const [sent, outcome] of await this.#retryRequests())
      if (effectsBeforeRetries.get(sent) === 1 && outcome !== 'handled')
        violated(`a retry of ${sent.event.item.id} was ${outcome}, although it had taken effect`);
    await this.#clock.advance(5_000);
    for (const [sent, count] of await this.#countEffects()) {
      const isWrong = count > 1 || (count === 0 && this.#mustHaveEffect(sent));
      const { to, source, event } = sent;
      if (isWrong) violated(`${JSON.stringify(event.item)} (${source} to ${to}) had ${count} effects`);
    }
  }
}

/** Returns the violations. @param onTrace receives the faults, the calls and the log of every process, in order */
export const simulateBugs = async (seed: number, onTrace?: (line: string) => void): Promise<readonly string[]> => {
  const { countPerActor } = deadLetterLimits;
  if (seed % smallQueue.everySeeds === 0) Object.assign(deadLetterLimits, { countPerActor: smallQueue.countPerActor });
  try {
    return await new Simulation(seed, onTrace).run();
  } finally {
    Object.assign(deadLetterLimits, { countPerActor });
  }
};
