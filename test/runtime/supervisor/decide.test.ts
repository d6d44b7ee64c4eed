/**
 * A model-based test of `decide` against an independent model of OTP's rules (test/support/runtime/supervisorModel.ts).
 * For random scripts of exits, backoffs, commands and rule changes, both must take the same actions and reach the same
 * state. On failure, fast-check prints the seed and the shortest failing script.
 */
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ExitReason, FailureRule, Strategy } from '../../../index.ts';
import { commandRejection, type SupervisorCommand } from '../../../runtime/supervisor/commands.ts';
import { decide } from '../../../runtime/supervisor/decide.ts';
import type {
  ChildRules,
  Remedy,
  SupervisorAction,
  SupervisorInput,
  SupervisorRules,
} from '../../../runtime/supervisor/model.ts';
import { cloneState, initialState, type SupervisorState } from '../../../runtime/supervisor/state.ts';
import { countChildren } from '../../../runtime/supervisor/views.ts';
import { child } from '../../support/runtime/decisions.ts';
import { type ChildOutcomes, SupervisorModel } from '../../support/runtime/supervisorModel.ts';

/** `npm run test:long` runs thousands of scripts. */
const numRuns = Number(process.env.RUNS ?? 200);

// ── Scripts ─────────────────────────────────────────────────────────────────

const at = (state: string, event: string) => ({ state, event });
const reasons: readonly ExitReason[] = [
  { type: 'normal' },
  { type: 'shutdown' },
  { type: 'killed', signal: 'SIGKILL' },
  { type: 'hung' },
  { type: 'hung', at: { actor: 'node-1/a', ...at('leading', 'tick') } },
  { type: 'error', code: 'A', message: 'boom' },
  { type: 'error', code: 'A', message: 'boom', at: at('leading.announcing', 'tick') },
  { type: 'error', code: 'B', message: 'boom', at: at('leading', 'tock') },
];
/** Most starts succeed, because otherwise few scripts would get past the startup. */
const startFates: readonly ReturnType<ChildOutcomes['start']>[] = [
  ...Array<'up'>(22).fill('up'),
  'ignore',
  { type: 'shutdown' },
  ...reasons.slice(3),
];

const failureRule: fc.Arbitrary<FailureRule> = fc.record(
  {
    states: fc.constantFrom<string[][]>(['leading'], ['leading.announcing'], ['lead']),
    events: fc.constantFrom(['tick'], ['tock', 'tick']),
    codes: fc.constantFrom(['A'], ['B']),
    reasons: fc.constantFrom<ExitReason['type'][][]>(['hung'], ['killed', 'error']),
    remedy: fc.constantFrom<Remedy[]>('restart', 'resume', 'resume', 'stop', 'escalate'),
  },
  { requiredKeys: ['remedy'] },
);

const ids = ['a', 'b', 'c', 'd', 'e'] as const;

const childRules: fc.Arbitrary<Omit<ChildRules, 'id'>> = fc.record({
  kind: fc.constantFrom<ChildRules['kind'][]>('worker', 'worker', 'supervisor'),
  restart: fc.constantFrom<ChildRules['restart'][]>('permanent', 'permanent', 'transient', 'temporary'),
  shutdown: fc.constantFrom<ChildRules['shutdown'][]>('kill', 'infinity', 50),
  significant: fc.boolean(),
  backoff: fc.constantFrom(
    { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 50 },
    { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 50 },
    { minMs: 4, maxMs: 40, jitter: 0.5, resetAfterMs: 50 },
  ),
  failures: fc.oneof(
    { weight: 2, arbitrary: fc.constant<FailureRule[]>([]) },
    { weight: 1, arbitrary: fc.array(failureRule, { maxLength: 3 }) },
  ),
  isolation: fc.constantFrom<ChildRules['isolation'][]>('inline', 'inline', 'thread', 'process'),
  promoteAfter: fc.constantFrom(undefined, 1, 2),
});

/** Makes a child's rules valid. Invalid rules are tested separately, through commands at run time. */
const childNamed = (id: string, rules: Omit<ChildRules, 'id'>, autoShutdown: SupervisorRules['autoShutdown']) =>
  child(id, { ...rules, significant: rules.significant && rules.restart !== 'permanent' && autoShutdown !== 'never' });

const strategies: readonly Strategy[] = ['one_for_one', 'one_for_all', 'rest_for_one', 'dynamic'];

const rulesWith = (...allowed: readonly Strategy[]): fc.Arbitrary<SupervisorRules> =>
  fc
    .record({
      strategy: fc.constantFrom(...allowed),
      intensity: fc.constantFrom(0, 1, 2, 3, 20, 20, 20, 20),
      periodMs: fc.constantFrom(10, 100, 1_000),
      autoShutdown: fc.constantFrom<SupervisorRules['autoShutdown'][]>('never', 'never', 'never', 'any', 'all', 'all'),
      names: fc.shuffledSubarray([...ids], { minLength: 1 }),
      each: fc.array(childRules, { minLength: 5, maxLength: 5 }),
    })
    .map(({ names, each, ...group }) => ({
      ...group,
      children:
        group.strategy === 'dynamic' ? [] : names.map((id, index) => childNamed(id, each[index]!, group.autoShutdown)),
    }));

const id = fc.constantFrom(...ids);
const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ type: fc.constant('exit'), id, reason: fc.constantFrom(...reasons) }) },
  { weight: 5, arbitrary: fc.record({ type: fc.constant('timer'), id }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('pass'), ms: fc.constantFrom(1, 10, 11, 50, 200) }) },
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constantFrom('command.start', 'command.stop', 'command.restart', 'command.delete'),
      id,
    }),
  },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('command.add'), id, rules: childRules }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('command.change'), rules: rulesWith(...strategies) }) },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

// ── Running both ────────────────────────────────────────────────────────────

/** Gives each incarnation of a child the same outcome in both implementations. */
const fatesOf = (starts: readonly number[], stops: readonly number[]): ChildOutcomes => {
  const pick = <T>(list: readonly T[], from: readonly number[], name: string, incarnation: number): T =>
    list[from[(name.charCodeAt(0) * 7 + incarnation * 3) % from.length]! % list.length]!;
  return {
    start: (name, incarnation) => pick(startFates, starts, name, incarnation),
    stop: (name, incarnation) => pick([{ type: 'shutdown' }, ...reasons], stops, name, incarnation),
  };
};

/** Performs the actions of `decide` as if every start and stop were a synchronous call, as in OTP. */
class Decided {
  readonly state: SupervisorState;
  nowMs = 0;
  readonly fraction: number;
  readonly fates: ChildOutcomes;
  readonly log: string[] = [];

  constructor(rules: SupervisorRules, fates: ChildOutcomes, fraction: number) {
    this.state = initialState(rules);
    this.fates = fates;
    this.fraction = fraction;
  }

  input(input: SupervisorInput): void {
    const todo: SupervisorInput[] = [input];
    for (let next = todo.shift(); next !== undefined; next = todo.shift()) {
      const actions = decide(this.state, next, { nowMs: this.nowMs, fraction: this.fraction });
      for (const action of actions) todo.push(...this.act(action));
    }
  }

  act(action: SupervisorAction): readonly SupervisorInput[] {
    switch (action.type) {
      case 'start':
        this.log.push(`start ${named(action)} ${action.isolation}${action.resume ? ' resumed' : ''}`);
        return [this.started(action.id, action.incarnation)];
      case 'stop':
        this.log.push(`stop ${named(action)}`);
        return [{ ...action, type: 'child.exited', reason: this.fates.stop(action.id, action.incarnation) }];
      case 'kill':
        this.log.push(`kill ${named(action)}`);
        return [{ ...action, type: 'child.exited', reason: { type: 'killed', signal: 'SIGKILL' } }];
      case 'waitBackoff':
        this.log.push(`wait ${action.id} ${action.delayMs}`);
        return [];
      case 'report':
        this.log.push(`report ${action.id} ${action.reason.type} ${action.next}`);
        return [];
      case 'forget':
        this.log.push(`forget ${action.id}`);
        return [];
      case 'exit':
        this.log.push(`exit ${action.reason.type}`);
        return [];
    }
  }

  started(name: string, incarnation: number): SupervisorInput {
    const fate = this.fates.start(name, incarnation);
    if (fate === 'up') return { type: 'child.started', id: name, incarnation };
    if (fate === 'ignore') return { type: 'child.ignored', id: name, incarnation };
    return { type: 'child.exited', id: name, incarnation, reason: fate };
  }
}

const named = ({ id: name, incarnation }: { id: string; incarnation: number }): string => `${name}#${incarnation}`;

/** Returns the observable state, for comparison with the model. */
const seenIn = ({ state }: Decided) => ({
  children: [...state.children].map((one) => ({
    id: one.rules.id,
    pid:
      one.status === 'up'
        ? one.incarnation
        : one.status === 'waiting'
          ? 'restarting'
          : one.wanted
            ? 'queued'
            : 'undefined',
    incarnation: one.incarnation,
    restarts: one.restarts,
    failures: one.failures,
    isolation: one.isolation,
    ignored: one.ignored,
    lastExit: one.lastExit,
  })),
  counts: countChildren(state),
  phase: state.phase === 'starting' || state.phase === 'restarting' ? 'busy' : state.phase,
  recent: state.restartTimes.length,
});

const seenInModel = ({ children, ended, restartTimes }: SupervisorModel) => ({
  children: children.map((one) => ({
    id: one.rules.id,
    pid: one.pid,
    incarnation: one.starts,
    restarts: one.restarts,
    failures: one.failures,
    isolation: one.isolation,
    ignored: one.ignored,
    lastExit: one.lastExit,
  })),
  counts: {
    specs: children.length,
    active: children.filter(({ pid }) => typeof pid === 'number').length,
    supervisors: children.filter(({ rules }) => rules.kind === 'supervisor').length,
    workers: children.filter(({ rules }) => rules.kind === 'worker').length,
  },
  phase: ended
    ? 'stopped'
    : children.every(({ pid }) => typeof pid === 'number' || pid === 'undefined')
      ? 'running'
      : 'busy',
  recent: restartTimes.length,
});

const take = (model: SupervisorModel, decided: Decided, next: Step): void => {
  switch (next.type) {
    case 'pass':
      model.nowMs += next.ms;
      decided.nowMs += next.ms;
      return;
    case 'exit': {
      const incarnation = decided.state.children.get(next.id)?.incarnation ?? 0;
      model.exit(next.id, next.reason);
      decided.input({ type: 'child.exited', id: next.id, incarnation, reason: next.reason });
      return;
    }
    case 'timer': {
      const incarnation = decided.state.children.get(next.id)?.incarnation ?? 0;
      model.tryAgain(next.id);
      decided.input({ type: 'backoff.ended', id: next.id, incarnation });
      return;
    }
    default: {
      const command = commandOf(next);
      if (setsFree(model, command)) return;
      expect(commandRejection(decided.state, command), command.type).toBe(model.command(command));
      decided.input(command);
    }
  }
};

/**
 * Whether a waiting group changes to `one_for_one`. Its members then start concurrently, which the sequential model
 * cannot express.
 */
const setsFree = ({ rules, children }: SupervisorModel, command: SupervisorCommand): boolean =>
  command.type === 'command.change' &&
  command.rules.strategy === 'one_for_one' &&
  rules.strategy !== 'one_for_one' &&
  children.some(({ pid }) => pid === 'queued');

type Commanding = Extract<Step, { type: `command.${string}` }>;
const commandOf = (next: Commanding): SupervisorCommand => {
  if ('rules' in next && 'id' in next) return { type: 'command.add', rules: child(next.id, next.rules) };
  return next as SupervisorCommand;
};

/** Compares with a fast check first, because `toEqual` is slow for equal values. */
const same = (one: unknown, other: unknown): void => {
  if (!isDeepStrictEqual(one, other)) expect(one).toEqual(other);
};

test.each(strategies)('%s: decide agrees with a direct model of the OTP rules', { tags: 'slow' }, (strategy) => {
  const fates = fc.array(fc.nat(1_000), { minLength: 29, maxLength: 29 });
  fc.assert(
    fc.property(
      rulesWith(strategy),
      fates,
      fates,
      fc.array(step, { maxLength: 60, size: 'max' }),
      (rules, starts, stops, script) => {
        const world = fatesOf(starts, stops);
        const model = new SupervisorModel(rules, world, 0.25);
        const decided = new Decided(rules, world, 0.25);
        const compare = () => {
          // The cached counts must equal a recount.
          same(decided.state.children.counts, cloneState(decided.state).children.counts);
          expect(decided.state.children.isSettled).toBe(cloneState(decided.state).children.isSettled);
          same(decided.log.splice(0), model.log.splice(0));
          same(seenIn(decided), seenInModel(model));
        };
        model.init();
        decided.input({ type: 'start' });
        compare();
        for (const next of script) {
          take(model, decided, next);
          compare();
        }
        model.shutdown();
        decided.input({ type: 'shutdown' });
        compare();
      },
    ),
    { numRuns },
  );
});
