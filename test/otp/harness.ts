/**
 * The harness of the OTP suite: a system with scripted children and one supervisor under test, `group`, whose decisions
 * are recorded.
 */
import assert from 'node:assert/strict';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { Isolation } from '../../runtime/core/child/child.ts';
import { describeExit, type ExitReason } from '../../runtime/core/child/exitReason.ts';
import type { ActorRef } from '../../runtime/core/messaging/actorRef.ts';
import { defineSupervisor, type SupervisorOptions } from '../../runtime/supervisor/defineSupervisor.ts';
import type { ChildRules, SupervisorAction, SupervisorRules } from '../../runtime/supervisor/model.ts';
import {
  type ActorOptions,
  actor,
  type ChildDefinition,
  type SupervisorDefinition,
  supervisor,
} from '../../runtime/supervisor/tree.ts';
import type { SupervisorContext } from '../../runtime/supervisor/views.ts';
import type { ActorSystem } from '../../runtime/system/actorSystem.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import {
  type Behaviour,
  type ChildEvent,
  type ChildName,
  type childMachine,
  children,
  type Plan,
  planKey,
} from './child.ts';
import { type Line, realStage, type Stage, virtualStage } from './stage.ts';

export type Options = ActorOptions<typeof childMachine>;
export type Group = Partial<SupervisorOptions>;
export type Plans = Readonly<Partial<Record<ChildName, Plan>>>;

/** Restarts immediately, so that only the backoff cases have to wait. */
export const atOnce = { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 60_000 };
/** The hang timeout, which is longer than any delay that a busy machine causes. */
const hungAfterMs = 3_000;
/** The number of children in the scale tests, limited by how many a machine can start within one test. */
const scaleCounts: Readonly<Record<Isolation, number>> = { inline: 400, thread: 32, process: 8 };
/** The shutdown timeout. It is short enough to wait for in real time, and long enough for a busy machine. */
export const limitMs = 3_000;
/** The restart period. It exceeds the duration of any case, so that all restarts count. */
const windowMs = 60_000;

export const boom = 'error(CRASH): boom';

/** Defines the supervisor under test. The default strategy is `one_for_one`. */
export const group = (options: Group = {}): SupervisorDefinition =>
  defineSupervisor({ name: 'group', strategy: 'one_for_one', periodMs: windowMs, ...options });

const listSupervisorNames = (definition: SupervisorDefinition): readonly string[] => [
  definition.name,
  ...definition.children.flatMap((child) => (child.kind === 'supervisor' ? listSupervisorNames(child.definition) : [])),
];

/** Formats an exit reason without the cause of an escalation, because OTP reports only `shutdown`. */
const formatExitReason = (reason: ExitReason): string =>
  reason.type === 'shutdown' ? 'shutdown' : describeExit(reason);

const formatAction = (name: string, action: SupervisorAction): string => {
  switch (action.type) {
    case 'report':
      return `${action.id} ${formatExitReason(action.reason)} → ${action.next}`;
    case 'waitBackoff':
      return `wait ${action.id} ${action.delayMs}`;
    case 'exit':
      return `exit ${name} ${formatExitReason(action.reason)}`;
    default:
      return `${action.type} ${action.id}`;
  }
};

/** One system with one supervisor under test. */
export class Run {
  readonly stage: Stage;
  readonly system: ActorSystem;
  /** The supervisors' decisions in order, such as `start a`, `a normal → restart` and `exit group shutdown`. */
  readonly history: string[] = [];
  /** The number of decisions, which measures the supervisors' work independently of time. */
  decisions = 0;
  readonly #over: (() => void)[] = [];
  #waiting = false;

  constructor(stage: Stage, system: ActorSystem) {
    this.stage = stage;
    this.system = system;
  }

  /** Records the decisions of the supervisor with this name, from its start. */
  watch(name: string): void {
    const unsubscribe = this.system.actor(name).subscribe(({ context }) => {
      this.decisions++;
      for (const action of (context as SupervisorContext).actions) this.history.push(formatAction(name, action));
      this.stage.happened();
    });
    this.#over.push(unsubscribe);
  }

  /**
   * Starts the supervisor under test below the root.
   * @throws ChildStartError
   */
  async start(definition: SupervisorDefinition): Promise<void> {
    for (const name of listSupervisorNames(definition)) this.watch(name);
    // The group is temporary, so that its exit does not affect the root.
    const child = supervisor(definition, { restart: 'temporary' });
    await this.wait(this.system.startChild('otp', child), 'the start of the group');
  }

  // ── Actions ───────────────────────────────────────────────────────────────

  plan(name: ChildName, plan: Plan): void {
    const { start, times } = plan;
    this.stage.world.store.put(planKey(name), times === undefined ? { start } : { start, times });
  }

  unplan(name: ChildName): void {
    this.stage.world.store.delete(planKey(name));
  }

  ref(name: string): ActorRef<typeof childMachine> {
    return this.system.actor(name) as ActorRef<typeof childMachine>;
  }

  send(name: string, event: ChildEvent): void {
    void this.ref(name).send(event);
  }

  finish(name: string): void {
    this.send(name, { type: 'finish' });
  }

  do(name: string, behaviour: Behaviour): void {
    this.send(name, { type: 'do', what: behaviour });
  }

  /** Kills a child over the bus, as an operator would. */
  async kill(name: string): Promise<void> {
    const { operator, world } = this.stage;
    const id = `${world.identity.name}/${name}`;
    await this.wait(operator.ask(world.identity.name, 'supervisor.kill', { id, by: 'test' }), `that ${name} is killed`);
  }

  /** Adds a child to a supervisor, by default the one under test. */
  startChild(child: ChildDefinition, parent = 'group'): Promise<unknown> {
    return this.wait(this.system.startChild(parent, child), 'the start of a child');
  }

  /** Starts one child of a dynamic supervisor. */
  startOne(child: { readonly name?: string; readonly input?: object } = {}, parent = 'group'): Promise<ActorRef> {
    const pool = { name: parent } as Parameters<ActorSystem['startChild']>[0];
    return this.wait(this.system.startChild(pool, child as ChildDefinition), 'the start of one of a pool');
  }

  /** Starts `count` dynamic children concurrently, named `many-1`, `many-2` and so on. */
  startMany(count: number): Promise<unknown> {
    return this.wait(Promise.all(Array.from({ length: count }, () => this.startOne())), 'the start of many');
  }

  /**
   * Replaces the rules and children of the supervisor under test.
   * @throws DefinitionError, CommandRefusedError
   */
  change(options: Group): void {
    this.system.changeChildren('group', group(options));
  }

  terminate(name: string): Promise<void> {
    return this.wait(this.system.terminateChild(name), `the end of ${name}`);
  }

  restart(name: string): Promise<void> {
    return this.wait(this.system.restartChild(name), `the start of ${name}`);
  }

  /** Stops the supervisor under test and resolves once it is gone. */
  async stop(): Promise<void> {
    await this.terminate('group');
    assert.equal(this.history.at(-1), 'exit group shutdown');
  }

  // ── Waiting ───────────────────────────────────────────────────────────────

  /** Advances time as needed until a promise settles. Calls may be nested. */
  async wait<T>(promise: Promise<T>, description = 'an answer'): Promise<T> {
    if (this.#waiting) return promise;
    this.#waiting = true;
    return this.stage.settled(description, promise).finally(() => {
      this.#waiting = false;
    });
  }

  until(description: string, condition: () => boolean): Promise<void> {
    const describeTimeout = () => `${description}; so far: ${this.history.slice(-30).join(', ')}`;
    return this.stage
      .until(description, condition)
      .catch((cause) => Promise.reject(new Error(describeTimeout(), { cause })));
  }

  /** Waits until the history contains a line `count` times. */
  async waitForLine(line: string, count = 1): Promise<void> {
    await this.until(`'${line}'`, () => this.times(line) >= count);
    assert.equal(this.times(line), count, `'${line}' too often`);
  }

  /** Waits until the given incarnation of a child is running. */
  running(name: string, incarnation: number): Promise<void> {
    return this.until(`incarnation ${incarnation} of ${name}`, () => {
      const node = this.node(name);
      return node?.status === 'running' && node.incarnation === incarnation;
    });
  }

  /** Waits until the supervisor under test has exited by itself, and returns the last history line. */
  async ended(): Promise<string> {
    await this.until('the supervisor to exit', () => this.node('group') === undefined);
    const { [this.history.length - 1]: last = '' } = this.history;
    return last;
  }

  async fails(promise: Promise<unknown>, code: string): Promise<Error & { readonly reason?: ExitReason }> {
    const error: unknown = await this.wait(promise).then(
      () => assert.fail(`no error, but ${code} was expected`),
      (reason: unknown) => reason,
    );
    assert.equal((error as { readonly code?: unknown }).code, code, String(error));
    return error as Error;
  }

  // ── Queries ───────────────────────────────────────────────────────────────

  times(line: string): number {
    return this.history.filter((candidate) => candidate === line).length;
  }

  /** Returns the start, stop and kill actions, in order. */
  orders(): readonly string[] {
    return this.history.filter((line) => /^(start|stop|kill) /.test(line));
  }

  node(name: string): TreeNode | undefined {
    const id = `${this.stage.world.identity.name}/${name}`;
    const find = (nodes: readonly TreeNode[]): TreeNode | undefined =>
      nodes.find((candidate) => candidate.id === id) ??
      nodes.map((candidate) => find(candidate.children)).find(Boolean);
    return find(this.system.tree().children);
  }

  /** Returns a child's status, or `gone` if it has no specification. */
  status(name: string): string {
    return this.node(name)?.status ?? 'gone';
  }

  /** Lists a supervisor's running children with their incarnations, in start order, such as `a1 b2`. */
  up(parent = 'group'): string {
    const running = this.system.whichChildren(parent).filter(({ status }) => status === 'running');
    return running
      .map(({ name, incarnation }) => name + incarnation)
      .reverse()
      .join(' ');
  }

  /** Returns OTP's four counts: specs, active, supervisors and workers. */
  counts(parent = 'group'): readonly number[] {
    const { specs, active, supervisors, workers } = this.system.countChildren(parent);
    return [specs, active, supervisors, workers];
  }

  /** Returns the backoff delay of each restart of a child, in milliseconds. */
  waits(name: string): readonly number[] {
    const begin = `wait ${name} `;
    return this.history.filter((line) => line.startsWith(begin)).map((line) => Number(line.slice(begin.length)));
  }

  /** Returns the sum of a metric over all its series. */
  counted(name: string): number {
    const samples = this.stage.world.metrics.read().filter((sample) => sample.name === name);
    return samples.reduce((sum, { value }) => sum + value, 0);
  }

  lines(action: string): readonly Line[] {
    return this.stage.lines.filter((line) => line.action === action);
  }

  /** Returns a supervisor's current rules. */
  async rules(parent = 'group'): Promise<SupervisorRules> {
    return ((await this.context(parent)) as SupervisorContext).state.rules;
  }

  async rulesOf(child: string, parent = 'group'): Promise<ChildRules | undefined> {
    return (await this.rules(parent)).children.find(({ id }) => id === child);
  }

  async context(name: string): Promise<unknown> {
    return (await this.wait(this.system.actor(name).snapshot(), `a look at ${name}`)).context;
  }

  // ── Cleanup ───────────────────────────────────────────────────────────────

  async close(): Promise<void> {
    for (const unsubscribe of this.#over.splice(0)) unsubscribe();
    const reason = await this.wait(this.system.stop(), 'the end of the system');
    assert.deepEqual(reason, { type: 'shutdown' });
    await this.stage.close();
  }
}

/** The argument of each case. It creates systems and children with one isolation. */
export class Harness {
  readonly isolation: Isolation;
  readonly many: number;
  readonly #runs: Run[] = [];

  constructor(isolation: Isolation) {
    this.isolation = isolation;
    this.many = scaleCounts[isolation];
  }

  get isInline(): boolean {
    return this.isolation === 'inline';
  }

  /** Defines a scripted child with this harness's isolation. */
  child(name: ChildName, options: Options = {}): ChildDefinition {
    const { isolation } = this;
    return actor(children[name], { isolation, hungAfterMs, backoff: atOnce, ...options });
  }

  /** Defines a scripted child with an arbitrary name. */
  named(name: string, options: Options = {}): ChildDefinition {
    return this.child('many', { ...options, name });
  }

  children(...names: readonly ChildName[]): readonly ChildDefinition[] {
    return names.map((name) => this.child(name));
  }

  /** Returns the options of a dynamic supervisor. */
  pool(options: Options = {}, more: Group = {}): Group {
    return { strategy: 'dynamic', template: this.child('many', options), ...more };
  }

  /** Starts a system that has no supervisor under test yet. */
  async open(plans: Plans = {}): Promise<Run> {
    const stage = this.isInline ? virtualStage() : realStage();
    const tree = defineSupervisor({ name: 'otp', strategy: 'one_for_one', intensity: 0 });
    const starting = createSystem({ tree, world: stage.world, attributeErrors: false });
    const run = new Run(stage, await stage.settled('the start of the system', starting));
    for (const [name, plan] of Object.entries(plans)) run.plan(name as ChildName, plan);
    this.#runs.push(run);
    return run;
  }

  /** Starts a system with a supervisor under test. */
  async start(options: Group = {}, plans: Plans = {}): Promise<Run> {
    const run = await this.open(plans);
    await run.start(group(options));
    return run;
  }

  /** Stops all systems that the case has started. */
  async close(): Promise<void> {
    for (const run of this.#runs.splice(0)) await run.close();
  }
}

/** Asserts that `make` throws a DefinitionError whose message matches. */
export const expectDefinitionError = (make: () => unknown, text: RegExp): void => {
  assert.throws(make, (error: Error & { readonly code?: string }) => {
    assert.equal(error.code, 'DEFINITION_INVALID');
    assert.match(error.message, text);
    return true;
  });
};
