/**
 * A running supervisor. It passes commands and events to the rules (decide.ts) and performs the resulting actions on
 * its children (child.ts). The cost of handling one child is independent of the number of its siblings.
 */

import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { Fifo } from '../base/fifo.ts';
import type { ChildHandle, ChildHooks, ChildView } from '../core/child/child.ts';
import { describeExit, type ExitReason, exitFields, isAbnormal } from '../core/child/exitReason.ts';
import { crashFields, toExitReason, UnitNotFoundError } from '../core/errors.ts';
import { type AttributionTarget, runAttributedTo } from '../core/instance/attribution.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { Observer, RuntimeWorld } from '../core/runtimeWorld.ts';
import { countRestart } from '../observability/metrics/metricsActor.ts';
import { DefinitionError } from '../options/definitionError.ts';
import type { Log } from '../world/world.ts';
import {
  Child,
  type ChildCommand,
  type ChildExitInput,
  type ChildOutcome,
  type DynamicChildOptions,
  type ParentSupervisor,
} from './child.ts';
import { CommandRefusedError } from './commandRefusedError.ts';
import { commandRejection, type SupervisorCommand } from './commands.ts';
import { decide } from './decide.ts';
import { checkChild, checkChildName, checkSupervisor } from './defineSupervisor.ts';
import type { Directory } from './directory.ts';
import { type ExitPrediction, explainExit } from './explain.ts';
import type { ChildState, SupervisorAction, SupervisorInput, SupervisorPhase } from './model.ts';
import { initialState, type SupervisorState } from './state.ts';
import { StopDrain } from './stopDrain.ts';
import {
  type ChildDefinition,
  childNameOf,
  childRulesOf,
  fromTemplate,
  type SupervisorDefinition,
  subtreeNamesOf,
  supervisorRulesOf,
} from './tree.ts';
import {
  definitionNameOf,
  findParentEntry,
  restartCountOf,
  toSupervisorView,
  toTreeNode,
  transitionsBetween,
} from './views.ts';

export class RunningSupervisor implements ParentSupervisor, AttributionTarget {
  readonly id: string;
  readonly world: RuntimeWorld;
  readonly directory: Directory<Child>;
  readonly #log: Log;
  readonly #hooks: ChildHooks;
  readonly #children = new Map<string, Child>();
  /** Only `decide` changes the state. */
  readonly state: SupervisorState;
  readonly #pendingActions = new Fifo<SupervisorAction>();
  #definition: SupervisorDefinition;
  #observer: Observer | undefined;
  #stopDrain: StopDrain | undefined;
  #isPerformingActions = false;
  #isStarted = false;
  /** The exit reason. Once it is set, the only remaining children are those being killed. */
  #exitReason: ExitReason | undefined;
  #isExitReported = false;

  constructor(
    definition: SupervisorDefinition,
    id: string,
    world: RuntimeWorld,
    hooks: ChildHooks,
    directory: Directory<Child>,
  ) {
    this.id = id;
    this.world = world;
    this.directory = directory;
    this.#log = world.log.child({ actor: id.slice(id.indexOf('/') + 1) });
    this.#hooks = hooks;
    this.#definition = definition;
    this.state = initialState(supervisorRulesOf(definition));
    this.#observer = world.observerOf(id);
    for (const child of definition.children) this.#register(child);
  }

  start(): void {
    this.input({ type: 'start' });
  }

  stop(): void {
    this.input({ type: 'shutdown' });
  }

  /** Kills all children, and reports the supervisor's exit once the whole subtree is gone. */
  kill(): void {
    if (this.hasExited) this.#killChildren();
    else this.#beginExit({ type: 'killed', signal: 'SIGKILL' });
  }

  /** Terminates the supervisor after an error in its own code. */
  crash(error: unknown): void {
    if (this.hasExited) {
      this.world.metrics.count('late_errors_total', { actor: 'supervisor' });
      this.#log.warn('late_error', crashFields(error));
      return;
    }
    const crashLocation = { state: this.state.phase, event: '' };
    this.#log.error('actor_crashed', Object.assign(crashFields(error), crashLocation));
    this.#beginExit(toExitReason(error, crashLocation));
  }

  /** Creates a supervisor below this one. */
  createNestedSupervisor(definition: SupervisorDefinition, id: string, hooks: ChildHooks): ChildHandle {
    return new RunningSupervisor(definition, id, this.world, hooks, this.directory);
  }

  // ── Commands ──────────────────────────────────────────────────────────────

  /**
   * Runs a command on one child, and calls `onSettled` once with the outcome.
   * @throws CommandRefusedError, or the error from a child's `refuseStop`
   */
  command(type: ChildCommand, name: string, onSettled?: (outcome: ChildOutcome) => void): void {
    const input = { type, id: name };
    this.#checkCommand(input, name);
    const child = this.#requireChild(name);
    const { kind, definition } = child.definition;
    const refusal = type === 'command.stop' && kind === 'program' ? definition.refuseStop?.() : undefined;
    if (refusal !== undefined) throw refusal;
    if (onSettled !== undefined) child.wait(onSettled);
    if (type === 'command.start' || type === 'command.restart') child.prepareManualStart();
    this.input(input);
    // If this cancels a group restart, the other members of the group stay down too.
    const { strategy } = this.#definition;
    const restartsAsGroup = strategy === 'one_for_all' || strategy === 'rest_for_one';
    const affectedChildren = type === 'command.stop' && restartsAsGroup ? this.#children.values() : [child];
    for (const affectedChild of affectedChildren) affectedChild.closeIfDown();
  }

  /**
   * Appends a child and starts it (OTP `start_child`). Calls `onSettled` once with the outcome.
   * @throws DefinitionError if the child is invalid; CommandRefusedError if it cannot be added
   */
  add(child: ChildDefinition, onSettled?: (outcome: ChildOutcome) => void): void {
    checkChild(this.#definition, child);
    this.#add(child, onSettled);
  }

  #add(child: ChildDefinition, onSettled?: (outcome: ChildOutcome) => void, ownOptions?: DynamicChildOptions): void {
    const rules = childRulesOf(child);
    const input = { type: 'command.add', rules } as const;
    this.#checkCommand(input, rules.id);
    this.#checkNames(subtreeNamesOf(child));
    const { template } = this.#definition;
    const newChild =
      ownOptions === undefined || template === undefined ? this.#register(child) : this.#register(template, ownOptions);
    if (onSettled !== undefined) newChild.wait(onSettled);
    this.input(input);
  }

  /**
   * Starts a new child of a dynamic supervisor from its template, which was validated with the supervisor.
   * @throws DefinitionError if there is no template or the name is invalid; CommandRefusedError
   */
  addFromTemplate(
    name: string,
    input: { readonly input?: unknown },
    onSettled?: (outcome: ChildOutcome) => void,
  ): void {
    const { template } = this.#definition;
    if (template === undefined)
      throw new DefinitionError(this.#definition.name, 'template', 'is missing: specify which child to start');
    checkChildName(this.#definition.name, name);
    // As in OTP, the child keeps its input when the template changes.
    const { input: templateInput } = template.options as { readonly input?: unknown };
    const ownOptions: DynamicChildOptions = {
      name,
      ...(templateInput !== undefined && { input: templateInput }),
      ...input,
    };
    this.#add(fromTemplate(template, ownOptions), onSettled, ownOptions);
  }

  /**
   * Replaces the rules and children (OTP `code_change`). New children are added but not started, and omitted children
   * keep running. The others, including those created from a template, get the new rules now and the new definition at
   * their next start.
   * @throws DefinitionError if the definition is invalid; CommandRefusedError if the change is not allowed
   */
  change(definition: SupervisorDefinition): void {
    checkSupervisor(definition);
    const { template } = definition;
    const templateChildren = [...this.#children.values()].flatMap(({ dynamicOptions }) =>
      template === undefined || dynamicOptions === undefined ? [] : fromTemplate(template, dynamicOptions),
    );
    const children = [...definition.children, ...templateChildren];
    const input = { type: 'command.change', rules: supervisorRulesOf({ ...definition, children }) } as const;
    this.#checkCommand(input, this.#definition.name);
    const newChildren = children.filter((child) => !this.#children.has(childNameOf(child)));
    this.#checkNames(newChildren.flatMap(subtreeNamesOf));
    this.#definition = definition;
    for (const child of children) {
      const existingChild = this.#children.get(childNameOf(child));
      if (existingChild === undefined) this.#register(child);
      else
        existingChild.baseDefinition =
          existingChild.dynamicOptions === undefined || template === undefined ? child : template;
    }
    this.input(input);
    for (const child of definition.children) this.#requireChild(childNameOf(child)).closeIfDown();
  }

  /** Kills a child immediately. Its rules decide whether it restarts. */
  killChild(name: string): void {
    this.#children.get(name)?.kill();
  }

  #checkCommand(command: SupervisorCommand, name: string): void {
    const refusal = this.hasExited ? 'stopping' : commandRejection(this.state, command);
    if (refusal !== undefined) throw new CommandRefusedError(this.directory.idOf(name), refusal);
  }

  /** Names must be unique in the whole tree, because ids do not contain the supervisor. */
  #checkNames(names: readonly string[]): void {
    const { children, idOf } = this.directory;
    const duplicateName = names.find((name) => children.has(idOf(name)));
    if (duplicateName !== undefined) throw new CommandRefusedError(idOf(duplicateName), 'alreadyPresent');
  }

  #register(definition: ChildDefinition, ownOptions?: DynamicChildOptions): Child {
    const child = new Child(this, definition, ownOptions);
    this.#children.set(child.name, child);
    this.directory.children.set(child.id, child);
    this.directory.registerKinds(child.definition);
    return child;
  }

  #requireChild(name: string): Child {
    const child = this.#children.get(name);
    if (child === undefined) throw new UnitNotFoundError(name);
    return child;
  }

  // ── Deciding ──────────────────────────────────────────────────────────────

  /** Passes an input to the rules and performs the resulting actions. */
  input(input: SupervisorInput): void {
    if (this.hasExited) return;
    try {
      runAttributedTo(this, () => this.#decide(input));
    } catch (error) {
      this.crash(error);
    }
    const { phase } = this.state;
    if (this.#isStarted || this.hasExited || (phase !== 'running' && phase !== 'restarting')) return;
    this.#isStarted = true;
    this.#hooks.started();
  }

  #decide(input: SupervisorInput): void {
    const { clock, random } = this.world;
    const { phase } = this.state;
    const inputContext = { nowMs: clock.elapsed(), fraction: random.fraction() };
    const actions = decide(this.state, input, inputContext);
    if (phase !== this.state.phase) this.#log.debug('state_entered', { from: phase, to: this.state.phase });
    if (input.type === 'child.exited') this.#notifyExit(input);
    this.#notifyObserver({ type: 'supervisor.input', input, moment: inputContext }, phase, actions);
    for (const action of actions) this.#pendingActions.put(action);
    this.#performActions();
  }

  #notifyExit({ id, incarnation, reason }: Extract<SupervisorInput, { readonly type: 'child.exited' }>): void {
    const { phase, children } = this.state;
    const withSupervisor = this.hasExited || phase === 'stopping' || phase === 'stopped';
    const willRestart = !withSupervisor && children.get(id)?.wanted === true;
    const exitDetails = { id: this.directory.idOf(id), incarnation, reason, restarts: willRestart };
    this.directory.notices.publish({ type: 'ended', ...exitDetails, ...(withSupervisor && { withSupervisor }) });
    // If a supervisor is not restarted, its whole subtree is permanently gone.
    if (!willRestart && this.childSpec(id)?.kind === 'supervisor') this.directory.onSubtreeExited();
  }

  /** Handles a child that has exited or declined to start. */
  onChildExited(child: Child, exitInput: ChildExitInput): void {
    if (!this.hasExited) {
      this.input(exitInput);
      child.closeIfDown();
      return;
    }
    if (exitInput.type === 'child.exited') this.#notifyExit(exitInput);
    this.#reportExitIfEmpty();
  }

  // ── Acting ────────────────────────────────────────────────────────────────

  /**
   * Performs queued actions one at a time. Inputs that arrive meanwhile are decided immediately, and their actions are
   * queued.
   */
  #performActions(): void {
    if (this.#isPerformingActions) return;
    this.#isPerformingActions = true;
    for (let action = this.#pendingActions.take(); action !== undefined; action = this.#pendingActions.take())
      this.#perform(action);
    this.#isPerformingActions = false;
  }

  #perform(action: SupervisorAction): void {
    switch (action.type) {
      case 'start':
        this.#requireChild(action.id).start(action);
        // Create the counter now, so that it is exported as 0 before the first restart.
        this.world.metrics.counter('restarts_total', { unit: this.#metricLabel(action.id) });
        break;
      case 'stop': {
        const { id, incarnation, deadlineMs } = action;
        const child = this.#requireChild(id);
        const onOverdue = () => this.input({ type: 'shutdown.overdue', id, incarnation });
        this.#afterDrain(child, () => child.stop(deadlineMs, onOverdue));
        break;
      }
      case 'kill': {
        const child = this.#children.get(action.id);
        const isOverdue = this.childState(action.id)?.rules.shutdown !== 'kill';
        if (isOverdue || child === undefined) child?.kill();
        else this.#afterDrain(child, () => child.kill());
        break;
      }
      case 'waitBackoff': {
        const { id, incarnation, delayMs } = action;
        this.#requireChild(id).startTimer(delayMs, () => this.input({ type: 'backoff.ended', id, incarnation }));
        break;
      }
      case 'report':
        this.#reportChildExit(action.id, action.reason, action.next);
        this.#recordFailure(action.id, action.reason, action.next === 'give up');
        break;
      case 'forget':
        this.#remove(action.id);
        break;
      case 'exit':
        this.#beginExit(this.#withFullId(action.reason));
    }
  }

  #afterDrain(child: Child, stop: () => void): void {
    this.#stopDrain ??= new StopDrain(this, this.#children);
    this.#stopDrain.before(child, stop);
  }

  /** Replaces the failed child's name in an exit reason with its full id, `<node>/<name>`. */
  #withFullId(reason: ExitReason): ExitReason {
    if (reason.type !== 'shutdown' || reason.gaveUp === undefined) return reason;
    return { ...reason, gaveUp: { ...reason.gaveUp, id: this.directory.idOf(reason.gaveUp.id) } };
  }

  #reportChildExit(name: string, reason: ExitReason, decision: string): void {
    const { log, metrics } = this.world;
    const unit = this.#metricLabel(name);
    metrics.count('unit_exits_total', { unit, reason: reason.type });
    if (decision === 'restart') countRestart(metrics, unit);
    const fields = exitFields(this.directory.idOf(name), reason, decision);
    if (isAbnormal(reason) || decision === 'give up') log.warn('unit_exited', fields);
    else log.info('unit_exited', fields);
  }

  /** Records a failure, which the child's entry stops showing once the child is removed or exits again. */
  #recordFailure(name: string, reason: ExitReason, escalates: boolean): void {
    const child = this.#children.get(name);
    if (child === undefined) return;
    const detail = child.killedBy === undefined ? describeExit(reason) : `killed manually by ${child.killedBy}`;
    const atMs = this.world.clock.elapsed();
    const ownEntry = escalates ? findParentEntry(child) : undefined;
    if (ownEntry !== undefined)
      ownEntry.escalation = { count: (ownEntry.escalation?.count ?? 0) + 1, detail: `${child.id}: ${detail}`, atMs };
    const hasEscalated = reason.type === 'shutdown' && reason.gaveUp !== undefined;
    if (!(isAbnormal(reason) || hasEscalated)) return;
    this.directory.detachedCrashes.add({
      id: child.id,
      name,
      actor: definitionNameOf(child.baseDefinition),
      supervisorId: this.id,
      supervisorDefinition: this.#definition,
      reason,
      detail,
      isShown: () => this.directory.children.get(child.id)?.lastExit === reason,
      atMs,
    });
  }

  /** Returns a child's metric label. Dynamic children share their definition's label, to bound the cardinality. */
  #metricLabel(name: string): string {
    const isDynamic = this.#definition.strategy === 'dynamic';
    return (isDynamic ? this.#children.get(name)?.actor : undefined) ?? name;
  }

  /** Removes a child, unless a new child with the same name was added in the same turn. */
  #remove(name: string): void {
    const child = this.#children.get(name);
    if (child === undefined || this.childState(name) !== undefined) return;
    this.#children.delete(name);
    child.dispose();
    for (const removedName of subtreeNamesOf(child.definition))
      this.directory.earlierRestarts.delete(this.directory.idOf(removedName));
    this.directory.onChildRemoved(child.id);
  }

  // ── Exit ──────────────────────────────────────────────────────────────────

  get hasExited(): boolean {
    return this.#exitReason !== undefined;
  }

  #beginExit(reason: ExitReason): void {
    this.#exitReason = reason;
    this.#pendingActions.takeAll();
    this.#killChildren();
    for (const name of this.#definition.children.map(childNameOf)) {
      const state = this.state.children.get(name);
      const child = this.#children.get(name);
      if (state && child) this.directory.earlierRestarts.set(child.id, restartCountOf(state, child));
    }
    for (const child of this.#children.values()) {
      child.dispose();
      if (this.#definition.strategy === 'dynamic') this.directory.onChildRemoved(child.id);
    }
    this.#reportExitIfEmpty();
  }

  #killChildren(): void {
    for (const child of [...this.#children.values()].reverse()) child.killWithSupervisor();
  }

  /** Reports the exit once no child is left. A child in another process exits shortly after it is killed. */
  #reportExitIfEmpty(): void {
    if (this.#exitReason === undefined || this.#isExitReported) return;
    for (const { current } of this.#children.values()) if (current !== undefined) return;
    this.#isExitReported = true;
    this.#hooks.exited(this.#exitReason);
  }

  // ── Inspection ────────────────────────────────────────────────────────────

  view(): ChildView {
    return { state: this.state.phase, mailbox: 0, isolation: 'inline', pid: null };
  }

  /** Returns the supervisor's state in the form of a machine snapshot. */
  look(): MachineView {
    return toSupervisorView(this.state);
  }

  watch(observer: Observer | undefined): void {
    this.#observer = observer;
  }

  #notifyObserver(
    event: Parameters<Observer>[0],
    previousPhase: SupervisorPhase,
    actions: readonly SupervisorAction[],
  ): void {
    this.#observer?.(event, toSupervisorView(this.state, actions), transitionsBetween(previousPhase, this.state.phase));
  }

  /** The current definition, which `change` replaces. */
  get definition(): SupervisorDefinition {
    return this.#definition;
  }

  childState(name: string): ChildState | undefined {
    return this.hasExited ? undefined : this.state.children.get(name);
  }

  childHandle(name: string): ChildHandle | undefined {
    return this.#children.get(name)?.current?.unit;
  }

  /** Returns a child's definition (OTP `get_childspec`). */
  childSpec(name: string): ChildDefinition | undefined {
    return this.#children.get(name)?.definition;
  }

  /** Returns the children as a tree of plain data, in start order. */
  children(): TreeNode[] {
    const nowMs = this.world.clock.elapsed();
    return [...this.state.children].map((state) => toTreeNode(state, this.#requireChild(state.rules.id), nowMs));
  }

  /** Predicts what would happen if the named child exited now. The default reason is an error in its current state. */
  explain(name: string, reason?: ExitReason): ExitPrediction | undefined {
    // The error code and the event are left empty, because neither is known.
    const crashLocation = { state: this.childHandle(name)?.view().state ?? '', event: '' };
    return explainExit(
      this.state,
      name,
      this.world.clock.elapsed(),
      reason ?? { type: 'error', code: '', message: '', at: crashLocation },
    );
  }
}
