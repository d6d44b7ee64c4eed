/**
 * Runs the queries over one definition's actors in rounds. A round brings the index up to date, and then answers all the
 * queries that were waiting when it began. A scan therefore never moves rows while a query is reading them.
 */
import type { RecordSource } from '../../../../storage/actorStorage.ts';
import type { Turns } from '../../../../storage/turns.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { coalesced } from '../../../../timing/promises.ts';
import { settlesWithin } from '../../../../timing/waiting.ts';
import type { AnyDefinition } from '../../../core/definition/define.ts';
import type { KeysPage, KeysQuery, QuerySource, ScanProgress } from '../../../core/messaging/keyedActors.ts';
import { parseLaneKey } from '../laneKeys.ts';
import { isDetailedJobState, JobIndex, type JobOwners } from './jobIndex.ts';
import { KeyIndex } from './keyIndex.ts';
import { LetterIndex, type LetterQueue } from './letterIndex.ts';
import { scanSlicesOf } from './scanSlices.ts';

interface WaitingQuery {
  readonly needsJobStates: boolean;
  readonly run: () => Promise<void>;
}

export class QueryRunner {
  readonly index: KeyIndex;
  readonly #records: RecordSource;
  readonly #clock: Clock;
  readonly #turns: Turns;
  readonly #waitingQueries: WaitingQuery[] = [];
  /** Queries that arrive during a slow round share the next one. */
  readonly #joinRound = coalesced(() => this.#runRound());
  /**
   * The actors that have a dead letter from their own timer, schedule or task. An abandoned timer leaves no other trace,
   * because it is removed from the stored state.
   */
  #letters: LetterIndex | undefined;
  #lettersByLane: LetterIndex | undefined;
  /** The round that the callers of `prepare` are waiting for, and the number of records that were read before it. */
  #preparation: { readonly round: Promise<void>; readonly startCount: number } | undefined;
  /** The value of the index's `readCount` when the last round ended. */
  #settledReadCount = 0;

  /** @param owners is set if the actors are durable jobs */
  constructor(definition: AnyDefinition, records: RecordSource, clock: Clock, owners?: JobOwners) {
    const turns = scanSlicesOf(clock);
    this.#records = records;
    this.#clock = clock;
    this.#turns = turns;
    this.index = new KeyIndex(
      definition,
      turns,
      owners && ((table) => new JobIndex(definition.name, { table, owners, clock, turns })),
    );
  }

  get abandonedCount(): number {
    return this.index.countAbandoned(this.#letters?.keys ?? []);
  }

  async find(query: KeysQuery, source?: QuerySource): Promise<KeysPage> {
    this.#attach(source);
    return new Promise((resolve, reject) => {
      const run = () => this.#answer(query, source?.withCounts === true).then(resolve, reject);
      this.#waitingQueries.push({ run, needsJobStates: source?.withWork === true || isDetailedJobState(query.state) });
      this.#joinRound().catch(reject);
    });
  }

  /** Updates the index. If that takes longer than `waitMs`, it resolves with the progress, and the update continues. */
  async prepare(source: QuerySource, waitMs: number): Promise<ScanProgress | undefined> {
    this.#attach(source);
    this.#preparation ??= {
      startCount: this.#settledReadCount,
      round: this.#joinRound().finally(() => {
        this.#preparation = undefined;
      }),
    };
    const { round, startCount } = this.#preparation;
    if (!(await settlesWithin(this.#clock, waitMs, round))) return { read: this.index.readCount - startCount };
    await round;
    return undefined;
  }

  findLaneLetters(letters: LetterQueue, lane: string): Promise<readonly number[]> {
    this.#lettersByLane ??= new LetterIndex(letters, this.#turns, ({ key }) => parseLaneKey(key)?.lane);
    return this.#lettersByLane.numbersOf(lane);
  }

  #attach(source: QuerySource | undefined): void {
    this.#letters ??=
      source && new LetterIndex(source.letters, this.#turns, ({ key, isInternal }) => (isInternal ? key : undefined));
  }

  async #runRound(): Promise<void> {
    const { index } = this;
    const queries = this.#waitingQueries.splice(0);
    // Wait for both even after a failure, so that neither overlaps with the next round.
    const updates = await Promise.allSettled([this.#records.scan(index, this.#turns), this.#letters?.update()]);
    this.#settledReadCount = index.readCount;
    for (const update of updates) if (update.status === 'rejected') throw update.reason;
    await index.withStableRows(async () => {
      if (queries.some(({ needsJobStates }) => needsJobStates)) await index.jobs?.refresh();
      for (const { run } of queries) await run();
    });
  }

  async #answer(query: KeysQuery, withCounts: boolean): Promise<KeysPage> {
    const letters = this.#letters;
    if (letters === undefined) return this.index.find(query);
    if (withCounts || query.abandoned !== undefined) await letters.confirm(letters.keys);
    const page = await this.index.find(query, letters.keys);
    const keys = page.actors.map(({ key }) => key).filter((key) => letters.has(key));
    if (keys.length === 0) return page;
    await letters.confirm(keys);
    const actors = page.actors.map((actor) =>
      letters.has(actor.key) ? { ...actor, abandoned: true as const } : actor,
    );
    return { ...page, actors };
  }
}
