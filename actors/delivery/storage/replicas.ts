/**
 * The replicas of the delivery database on the other validators. JetStream acknowledges a write before it is on disk,
 * so a change counts only once a majority of validators has it in its tables. A new primary also queries a majority,
 * and therefore finds every acknowledged change.
 *
 * Trade-off: each change waits for one more round trip and disk write.
 */
import { askVerb } from '../../../bus/askVerb.ts';
import type { VerbRequest } from '../../../protocol/verbs.ts';
import { type BurstLog, createBurstLog } from '../../../runtime/observability/log/logBurst.ts';
import {
  findReplicaAhead,
  formatPosition,
  hasAllEntries,
  type LogPosition,
  parsePosition,
} from '../../../storage/replicatedTables/logPosition.ts';
import { pollUntil } from '../../../timing/waiting.ts';
import { membersFact } from '../../facts.ts';
import type { NodeActorWorld } from '../../world.ts';

const requestTimeoutMs = 3_000;
/** A validator that did not reply is skipped for this long, so that it does not delay requests. */
const unreachableCooldownMs = 5_000;
/** Timeout for copying the tables, which may be large. */
const copyTimeoutMs = 50_000;
const majorityTimeoutMs = 10_000;
const retryMs = 250;
const warningIntervalMs = 60_000;
const noQuorumLogFields = { reason: 'too few validators are responding' };

/** Resolves with whether at least `requiredCount` of the promises succeed, as soon as the result is certain. */
const awaitQuorum = (requiredCount: number, promises: readonly Promise<unknown>[]): Promise<boolean> =>
  new Promise((resolve) => {
    let successesNeeded = requiredCount;
    let pendingCount = promises.length;
    const check = (): void => {
      if (successesNeeded <= 0) resolve(true);
      else if (pendingCount < successesNeeded) resolve(false);
    };
    const settle = (isFulfilled: boolean) => (): void => {
      pendingCount -= 1;
      successesNeeded -= Number(isFulfilled);
      check();
    };
    for (const promise of promises) promise.then(settle(true), settle(false));
    check();
  });

export class Replicas {
  readonly #world: NodeActorWorld;
  readonly #pendingCatchUps = new Map<string, Promise<void>>();
  readonly #positions = new Map<string, LogPosition>();
  readonly #skipUntilMs = new Map<string, number>();
  readonly #warnings: BurstLog;
  #newestPosition: LogPosition | undefined;

  constructor(world: NodeActorWorld) {
    this.#world = world;
    this.#warnings = createBurstLog(world.log, world.clock, warningIntervalMs);
  }

  /** Resolves once a majority has the entry. If too few validators reply, it logs a warning and resolves anyway. */
  async waitForMajority(position: LogPosition): Promise<void> {
    this.#newestPosition = position;
    const names = this.#peerNames();
    const catchUpRequests = names.map((name) => this.#waitForPosition(name, position));
    if (!(await awaitQuorum(peersNeededForMajority(names), catchUpRequests)))
      this.#warnings.warn('delivery_stored_once', noQuorumLogFields);
  }

  /** Returns the validator that is furthest ahead of this one, if any. It waits for a majority, up to a timeout. */
  async findFurthestAhead(ownPosition: LogPosition | undefined): Promise<string | undefined> {
    const { clock } = this.#world;
    const positions = new Map<string, LogPosition | undefined>();
    const queryMajority = (): Promise<boolean> => {
      const names = this.#peerNames();
      const results = names.map(async (name) => positions.set(name, await this.catchUp(name)));
      return awaitQuorum(peersNeededForMajority(names), results);
    };
    const hasMajority = await pollUntil(clock, queryMajority, { intervalMs: retryMs, timeoutMs: majorityTimeoutMs });
    if (!hasMajority) this.#warnings.warn('delivery_majority_missing', noQuorumLogFields);
    return findReplicaAhead(ownPosition, positions);
  }

  /**
   * Makes a validator catch up with the log, and returns its position. With `to`, it need only reach that position.
   * With `copy`, it uploads its tables to the log, and with `forget`, it deletes its backup files.
   */
  async catchUp(name: string, request: VerbRequest<'delivery.follow'> = {}): Promise<LogPosition | undefined> {
    const options = { timeoutMs: request.copy ? copyTimeoutMs : requestTimeoutMs };
    const { position } = await askVerb(this.#world.bus, name, 'delivery.follow', request, options);
    return parsePosition(position);
  }

  /** Has the validator that is furthest ahead upload its tables to the log, and returns its name if there is one. */
  async requestSnapshot(): Promise<string | undefined> {
    const positions = new Map<string, LogPosition | undefined>();
    // Validators that cannot catch up reply with an error, which rules them out.
    await Promise.allSettled(this.#peerNames().map(async (name) => positions.set(name, await this.catchUp(name))));
    const source = findReplicaAhead(undefined, positions);
    if (source !== undefined) await this.catchUp(source, { copy: true });
    return source;
  }

  /** Makes all validators catch up with the log. Returns those that are unreachable or behind. */
  async findLagging(position: LogPosition | undefined): Promise<readonly string[]> {
    const isCaughtUp = async (name: string): Promise<boolean> => {
      const peerPosition = await this.catchUp(name);
      return !!peerPosition && !!position && hasAllEntries(peerPosition, position);
    };
    const names = this.#peerNames();
    const results = await Promise.allSettled(names.map(isCaughtUp));
    return names.filter((_, index) => results[index]?.status !== 'fulfilled' || !results[index].value);
  }

  /** Makes all other validators delete their backup files of the database. Returns those that did not reply. */
  async deleteBackups(): Promise<readonly string[]> {
    const names = this.#peerNames();
    const results = await Promise.allSettled(names.map((name) => this.catchUp(name, { forget: true })));
    return names.filter((_, index) => results[index]?.status === 'rejected');
  }

  /**
   * Waits until a validator has reached a log position. Concurrent callers share one request. If the request in flight
   * was sent before this entry was written, a second request follows.
   */
  async #waitForPosition(name: string, position: LogPosition): Promise<void> {
    const hasReachedPosition = (): boolean => {
      const peerPosition = this.#positions.get(name);
      return peerPosition !== undefined && hasAllEntries(peerPosition, position);
    };
    // Wait for the request in flight. Its error is ignored here, because the caller that sent it handles the error.
    await this.#pendingCatchUps.get(name)?.catch(() => undefined);
    if (!hasReachedPosition()) await (this.#pendingCatchUps.get(name) ?? this.#requestCatchUp(name));
    if (!hasReachedPosition()) throw new Error(`${name} has not caught up with the log`);
  }

  #requestCatchUp(name: string): Promise<void> {
    const { clock } = this.#world;
    if (clock.elapsed() < (this.#skipUntilMs.get(name) ?? 0))
      return Promise.reject(new Error(`${name} is unreachable`));
    const request = this.catchUp(name, this.#newestPosition && { to: formatPosition(this.#newestPosition) })
      .then((position) => void (position && this.#positions.set(name, position)))
      .catch((error: unknown) => {
        this.#skipUntilMs.set(name, clock.elapsed() + unreachableCooldownMs);
        throw error;
      })
      .finally(() => this.#pendingCatchUps.delete(name));
    this.#pendingCatchUps.set(name, request);
    return request;
  }

  #peerNames(): readonly string[] {
    const { facts, identity } = this.#world;
    const names = facts.get(membersFact)?.validators.map(({ name }) => name) ?? [];
    return names.filter((name) => name !== identity.name);
  }
}

/** Returns how many other validators are needed to form a majority with this node. */
const peersNeededForMajority = (peers: readonly string[]): number => Math.floor((peers.length + 1) / 2);
