/**
 * A property test of nested supervisors. Children crash, hang, exit twice or throw on creation, while operators stop,
 * start, restart and kill them. On failure, fast-check prints the seed and the shortest failing script.
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  type ChildDefinition,
  type ChildHooks,
  type ChildOptions,
  CommandRefusedError,
  program,
  supervisor,
} from '../../../index.ts';
import type { RunningSupervisor } from '../../../runtime/supervisor/supervisor.ts';
import { crash, type GroupOptions, group, killed, shutdown, supervise } from '../../support/web/programs.ts';

const manner = fc.record({
  start: fc.constantFrom('at once', 'later', 'fails', 'throws', 'ends twice'),
  stop: fc.constantFrom('at once', 'deaf', 'crashes'),
  kill: fc.constantFrom('at once', 'later'),
});
type Manner = typeof manner extends fc.Arbitrary<infer T> ? T : never;

const options: fc.Arbitrary<ChildOptions> = fc.record({
  restart: fc.constantFrom('permanent', 'transient', 'temporary'),
  shutdown: fc.constantFrom<NonNullable<ChildOptions['shutdown']>[]>('kill', 'infinity', 100),
  backoff: fc.constantFrom(
    { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 50 },
    { minMs: 20, maxMs: 100, jitter: 0.5, resetAfterMs: 50 },
  ),
});
const groupOptions: fc.Arbitrary<GroupOptions> = fc.record({
  strategy: fc.constantFrom('one_for_one', 'one_for_all', 'rest_for_one'),
  intensity: fc.integer({ min: 0, max: 5 }),
  periodMs: fc.constantFrom(50, 500),
});
const names = ['a', 'b', 'c', 'd', 'e'] as const;
const step = fc.record({
  name: fc.constantFrom(...names),
  kind: fc.constantFrom(
    'started',
    'crashes',
    'ends',
    'pass',
    'manner',
    'stop',
    'start',
    'restart',
    'kill',
    'killGroup',
    'crashGroup',
    'killTree',
  ),
  manner,
  ms: fc.integer({ min: 0, max: 120 }),
});

/** Tracks the fake processes of all incarnations, and which of them are still running. */
class Processes {
  readonly #alive = new Map<string, ChildHooks>();
  /** The processes that ignored a stop or kill request. */
  readonly #pendingExits = new Set<string>();
  readonly manners = new Map<string, Manner>();

  define(name: string, how: ChildOptions, first: Manner): ChildDefinition {
    this.manners.set(name, first);
    return program({ name, start: (hooks) => this.#start(name, hooks) }, how);
  }

  get alive(): readonly string[] {
    return [...this.#alive.keys()];
  }

  /** Terminates the processes that ignored a stop or kill request. */
  endTold(): void {
    for (const name of this.alive) if (this.#pendingExits.has(name)) this.ends(name, killed);
  }

  started(name: string): void {
    this.#alive.get(name)?.started();
  }

  ends(name: string, reason: typeof crash | typeof killed | typeof shutdown): void {
    const hooks = this.#alive.get(name);
    this.#alive.delete(name);
    hooks?.exited(reason);
  }

  #start(name: string, hooks: ChildHooks) {
    const how = (): Manner => this.manners.get(name) as Manner;
    const { start } = how();
    this.#pendingExits.delete(name);
    expect(this.#alive.has(name), `two incarnations of ${name}`).toBe(false);
    if (start === 'throws') throw new Error('boom');
    if (start !== 'fails') this.#alive.set(name, hooks);
    if (start !== 'later') hooks.started();
    if (start === 'fails' || start === 'ends twice') this.ends(name, crash);
    if (start === 'fails' || start === 'ends twice') hooks.exited(crash);
    const gone = () => this.#alive.get(name) !== hooks;
    return {
      id: name,
      view: () => ({ state: '', mailbox: 0, isolation: 'process' as const, pid: 1 }),
      stop: () => {
        if (gone()) return;
        this.#pendingExits.add(name);
        if (how().stop !== 'deaf') this.ends(name, how().stop === 'crashes' ? crash : shutdown);
      },
      kill: () => {
        if (gone()) return;
        this.#pendingExits.add(name);
        if (how().kill === 'at once') this.ends(name, killed);
      },
    };
  }
}

/** Runs a command, which must either succeed or throw a CommandRefusedError. */
const obeyOrRefuse = (command: () => void): void => {
  try {
    command();
  } catch (error) {
    expect(error).toBeInstanceOf(CommandRefusedError);
  }
};

/** Returns the supervisor of the child with this name. */
const parentOf = (unit: RunningSupervisor, name: string): RunningSupervisor | undefined => {
  const inner = unit.childHandle('inner') as RunningSupervisor | undefined;
  if (unit.childSpec(name) !== undefined) return unit;
  return inner?.childSpec(name) === undefined ? undefined : inner;
};

test('a tree never runs two incarnations of a child, exits once, and leaks no process or timer', async () => {
  const everything = fc.record({
    outer: groupOptions,
    inner: groupOptions,
    innerChild: options,
    children: fc.tuple(...names.map(() => fc.record({ options, manner }))),
    script: fc.array(step, { maxLength: 40 }),
  });
  await fc.assert(
    fc.asyncProperty(everything, async ({ outer, inner, innerChild, children, script }) => {
      const processes = new Processes();
      const [a, b, c, d, e] = names.map((name, i) => {
        const { options: how, manner: first } = children[i] as (typeof children)[number];
        return processes.define(name, how, first);
      }) as [ChildDefinition, ChildDefinition, ChildDefinition, ChildDefinition, ChildDefinition];
      const nested = group([c, d], { ...inner, name: 'inner' });
      const { unit, exits, clock, pending, reports } = supervise([a, b, supervisor(nested, innerChild), e], outer);
      unit.start();
      for (const { name, kind, ms, manner: next } of script) {
        const parent = parentOf(unit, name);
        if (kind === 'pass') await clock.advance(ms);
        else if (kind === 'started') processes.started(name);
        else if (kind === 'crashes') processes.ends(name, crash);
        else if (kind === 'ends') processes.ends(name, shutdown);
        else if (kind === 'manner') processes.manners.set(name, next);
        else if (kind === 'kill') parent?.killChild(name);
        else if (kind === 'killGroup') unit.killChild('inner');
        else if (kind === 'crashGroup') (unit.childHandle('inner') as RunningSupervisor | undefined)?.crash(crash);
        else if (kind === 'killTree') unit.kill();
        else obeyOrRefuse(() => parent?.command(`command.${kind}`, name));
        expect(exits.length).toBeLessThanOrEqual(1);
        if (exits.length > 0) expect(processes.alive).toEqual([]);
      }
      // From now on all children behave, and those that ignored a request exit.
      for (const name of names) processes.manners.set(name, { start: 'at once', stop: 'at once', kill: 'at once' });
      unit.stop();
      for (let turn = 0; exits.length === 0; turn++) {
        expect(turn, 'it never ends').toBeLessThan(50);
        await clock.advance(100);
        processes.endTold();
      }
      await clock.advance(1_000);
      expect(exits).toHaveLength(1);
      expect(processes.alive).toEqual([]);
      expect(pending()).toBe(0);
      expect(reports.started).toBeLessThanOrEqual(1);
    }),
    { numRuns: Number(process.env.RUNS ?? 200) },
  );
});
