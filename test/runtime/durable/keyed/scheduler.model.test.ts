/**
 * Compares the scheduler with a naive model. A test of whole processes (test/runtime/jobs/lanes.model.test.ts) sees only
 * starts, which lag behind the turns, so the exact order of turns is checked here.
 */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { laneKeyOf, laneOfToken } from '../../../../runtime/durable/keyed/laneKeys.ts';
import { type LaneRules, Scheduler } from '../../../../runtime/durable/keyed/scheduler.ts';
import { tokenOf } from '../../../../runtime/durable/record.ts';
import { hashSlotOf } from '../../../../storage/distributed/layout.ts';
import { weighted } from '../../../support/durable/lives/scenario.ts';

const tokenIn = (lane: string, id: string): string => tokenOf('hook', laneKeyOf('hook', lane, id));

interface ModelJob {
  readonly token: string;
  readonly position: number;
  state: 'waiting' | 'running' | 'held';
}

interface ModelLane {
  readonly name: string;
  readonly prefix: string;
  jobs: ModelJob[];
  rules: LaneRules | undefined;
  lastStartMs: number;
  /** The lanes that have had a turn since this one became ready. */
  readonly servedFirst: Set<ModelLane>;
}

const { constantFrom: oneOf, record } = fc;
const rules = record({
  concurrency: oneOf(1, 2, Number.POSITIVE_INFINITY),
  intervalMs: oneOf(0, 0, 10, 30),
  isPaused: oneOf(false),
  isOrdered: oneOf(false, false, true),
});
const ownRules = fc.tuple(rules, oneOf(false, false, true)).map(([limits, isPaused]) => ({ ...limits, isPaused }));
const step = record({
  type: weighted(
    [5, oneOf('submit', 'turn')],
    [2, oneOf('end', 'tick')],
    [1, oneOf('backOff', 'retry', 'setRules', 'rebuild')],
  ),
  laneIndex: fc.nat(2),
  choice: fc.nat(9),
  rules: fc.option(ownRules, { nil: undefined }),
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

class Model {
  readonly #defaults: LaneRules;
  readonly #lanes = ['a', 'ab', 'c'].map(
    (name): ModelLane => ({
      name,
      prefix: laneOfToken(tokenIn(name, '')),
      jobs: [],
      rules: undefined,
      lastStartMs: 0,
      servedFirst: new Set(),
    }),
  );
  #scheduler: Scheduler;
  #nowMs = 0;
  #jobCount = 0;

  constructor(defaults: LaneRules) {
    this.#defaults = defaults;
    this.#scheduler = this.#createScheduler();
  }

  #createScheduler(): Scheduler {
    return new Scheduler({ rules: this.#defaults, read: () => expect.unreachable() }, this.#nowMs);
  }

  #isReady({ jobs, rules = this.#defaults, lastStartMs }: ModelLane): boolean {
    const count = (state: ModelJob['state']) => jobs.filter((job) => job.state === state).length;
    const hasSlot = rules.isOrdered ? count('waiting') === jobs.length : count('running') < rules.concurrency;
    return count('waiting') > 0 && hasSlot && !rules.isPaused && this.#nowMs >= lastStartMs + rules.intervalMs;
  }

  #queue(job: ModelJob): void {
    job.state = 'waiting';
    this.#scheduler.queue(job.token, job.position, this.#nowMs);
  }

  #takeTurn(): void {
    const [scheduler, nowMs] = [this.#scheduler, this.#nowMs];
    const readyLanes = this.#lanes.filter((lane) => this.#isReady(lane));
    const turn = scheduler.peek(nowMs);
    const hasTurn = turn !== undefined && turn.dueMs <= nowMs;
    expect(hasTurn, 'there is a turn exactly if a lane is ready').toBe(readyLanes.length > 0);
    if (!hasTurn) return;
    const lane = readyLanes.find(({ prefix }) => prefix === turn.name) ?? expect.unreachable('the lane is not ready');
    const job = lane.jobs.toSorted((a, b) => a.position - b.position).find(({ state }) => state === 'waiting');
    if (job === undefined || scheduler.headOf(lane.prefix) !== job.token)
      expect.unreachable('the job is not the first');
    scheduler.move(job.token, 'starting', nowMs);
    scheduler.endTurn(lane.prefix, nowMs);
    expect(scheduler.tryStart(job.token, nowMs)).toBe(true);
    job.state = 'running';
    lane.lastStartMs = nowMs;
    for (const other of readyLanes) {
      expect(other.servedFirst.has(lane), `${lane.name} has a second turn before ${other.name}`).toBe(false);
      other.servedFirst.add(lane);
    }
    lane.servedFirst.clear();
  }

  /** A new owner finds the jobs in another order, and repeats the attempts that were running. */
  #rebuild(): void {
    this.#scheduler = this.#createScheduler();
    for (const lane of this.#lanes) {
      for (const job of lane.jobs.reverse()) this.#queue(job);
      this.#scheduler.setRules(lane.prefix, lane.rules, this.#nowMs);
      lane.lastStartMs = this.#nowMs;
      lane.servedFirst.clear();
    }
  }

  apply({ type, laneIndex, choice, rules }: Step): void {
    const lane = this.#lanes[laneIndex] as ModelLane;
    const job = lane.jobs[choice % lane.jobs.length];
    if (type === 'turn') this.#takeTurn();
    else if (type === 'tick') this.#nowMs += 5 * choice;
    else if (type === 'rebuild') this.#rebuild();
    else if (type === 'submit') {
      const number = ++this.#jobCount;
      const position = number + 1_000 * (choice % 3);
      const added: ModelJob = { token: tokenIn(lane.name, `${number}`), position, state: 'waiting' };
      lane.jobs.push(added);
      this.#queue(added);
    } else if (type === 'setRules') {
      // A lane without an interval is forgotten when it is idle, so a new interval may count from its last start or not.
      if ((lane.rules ?? this.#defaults).intervalMs < (rules ?? this.#defaults).intervalMs) this.#nowMs += 30;
      lane.rules = rules;
      this.#scheduler.setRules(lane.prefix, rules, this.#nowMs);
    } else if (type === 'end' && job !== undefined) {
      lane.jobs = lane.jobs.filter((other) => other !== job);
      this.#scheduler.move(job.token, undefined, this.#nowMs);
    } else if (type === 'backOff' && job?.state === 'running') {
      job.state = 'held';
      this.#scheduler.move(job.token, 'held', this.#nowMs);
    } else if (type === 'retry' && job?.state === 'held') this.#queue(job);
    for (const other of this.#lanes) if (!this.#isReady(other)) other.servedFirst.clear();
    this.#checkCounts();
  }

  #checkCounts(): void {
    let pausedCount = 0;
    for (const { prefix, jobs, rules } of this.#lanes) {
      const running = jobs.filter(({ state }) => state === 'running').length;
      expect(this.#scheduler.countsOf(prefix)).toEqual({ waiting: jobs.length - running, running });
      if (rules?.isPaused) pausedCount += jobs.filter(({ state }) => state === 'waiting').length;
    }
    expect(this.#scheduler.pausedCount).toBe(pausedCount);
  }
}

const takesTurns = fc.property(rules, fc.array(step, { minLength: 80, maxLength: 120 }), (defaults, steps) => {
  const model = new Model(defaults);
  for (const one of steps) model.apply(one);
});

test('between two turns of one lane, every other ready lane has a turn', () => fc.assert(takesTurns, { numRuns: 15 }));

test('the turns follow the model in many more scenarios', { tags: 'slow' }, () =>
  fc.assert(takesTurns, { numRuns: 500 }),
);

test('a ready lane keeps its turn when it gets a rate limit whose interval has already passed', () => {
  const unlimited = { concurrency: Number.POSITIVE_INFINITY, intervalMs: 0, isPaused: false, isOrdered: false };
  const scheduler = new Scheduler({ rules: unlimited, read: () => expect.unreachable() }, 0);
  const first = laneOfToken(tokenIn('a', ''));
  scheduler.queue(tokenIn('a', '1'), 1, 0);
  scheduler.queue(tokenIn('b', '1'), 2, 0);
  scheduler.setRules(first, { ...unlimited, intervalMs: 30 }, 30);
  expect(scheduler.peek(30)?.name).toBe(first);
});

test('a paused lane keeps nothing for the jobs that were cancelled in it', () => {
  const paused = { concurrency: 1, intervalMs: 0, isPaused: true, isOrdered: false };
  const scheduler = new Scheduler({ rules: paused, read: () => expect.unreachable() }, 0);
  scheduler.queue(tokenIn('a', 'last'), 2_001, 0);
  scheduler.queue(tokenIn('a', 'first'), 2_000, 0);
  for (let position = 1; position <= 1_000; position++) {
    scheduler.queue(tokenIn('a', `${position}`), position, 0);
    scheduler.move(tokenIn('a', `${position}`), undefined, 0);
  }
  // The search for the first job looks up each entry that is left before it.
  const lookUp = vi.spyOn(scheduler.positions, 'get');
  expect(scheduler.headOf(laneOfToken(tokenIn('a', '')))).toBe(tokenIn('a', 'first'));
  expect(lookUp.mock.calls.length).toBeLessThanOrEqual(4);
});

// A shard consists of whole hash slots, whatever the shard count.
test('every key of a lane has the hash slot of that lane', () => {
  const text = fc.string({ unit: oneOf(...'aZ0-._~% /é😀'), maxLength: 4 });
  const name = text.filter((lane) => lane !== '' && !lane.includes('~'));
  fc.assert(
    fc.property(name, text, (lane, id) => {
      expect(hashSlotOf(tokenIn(lane, id))).toBe(hashSlotOf(tokenIn(lane, '')));
      expect(laneOfToken(tokenIn(lane, id))).toBe(tokenOf('hook', `~${lane}~`));
    }),
    { numRuns: 500 },
  );
});
