/** A running supervision tree. It finds children by id, sends events to them, and reads and observes their state. */

import type { AnyEventObject } from 'xstate';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { Clock } from '../../timing/clock.ts';
import type { ChildHooks } from '../core/child/child.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import { UnitNotFoundError, UnitStateError, WrongNodeError } from '../core/errors.ts';
import { Instance } from '../core/instance/instance.ts';
import type { MachineView } from '../core/machine/view.ts';
import { exposeCaller } from '../core/messaging/caller.ts';
import type { DeadLetterSource } from '../core/messaging/deadLetterQueue.ts';
import type { DeadLetters, RecentDeadLetters } from '../core/messaging/deadLetters.ts';
import { FactBoard } from '../core/messaging/facts.ts';
import type { KeyedActors, KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import { checkEvent, type SendResult } from '../core/messaging/mailbox.ts';
import type { Notices } from '../core/messaging/notices.ts';
import { type NamedDefinition, throwPoolUnavailable } from '../core/messaging/recipient.ts';
import type { Observer, RuntimeWorld } from '../core/runtimeWorld.ts';
import { createDurableExtension } from '../durable/destinations.ts';
import { IsolatedChild } from '../isolation/isolatedUnit.ts';
import type { Child } from '../supervisor/child.ts';
import type { Destination } from '../supervisor/destination.ts';
import { Directory } from '../supervisor/directory.ts';
import { RunningSupervisor } from '../supervisor/supervisor.ts';
import type { SupervisorDefinition } from '../supervisor/tree.ts';
import { type BlastRadius, blastRadius, supervisionOf } from '../supervisor/views.ts';
import { SlowDispatchMonitor } from '../watchdog/slowDispatchMonitor.ts';
import { MemoStore } from '../world/memory.ts';
import type { World } from '../world/world.ts';
import { Observers } from './observers.ts';
import { SiblingWaits } from './siblingWaits.ts';

export interface TreeOptions {
  readonly world: World;
  readonly tree: SupervisorDefinition;
  /**
   * Maps a child's name to its id. Default: `<node>/<name>`. The tree that supervises a machine's nodes uses bare
   * names.
   */
  readonly idOf?: (name: string) => string;
  /** Whether dispatches and mailboxes are measured. Default: true. */
  readonly metered?: boolean;
  /** Whether to log inline actors that block the event loop. Default: false. */
  readonly logsSlowDispatches?: boolean;
}

export class RunningTree {
  readonly facts = new FactBoard();
  readonly memory = new MemoStore();
  /** The observers of the children, both local subscribers and remote viewers. */
  readonly watching: Observers;
  protected readonly directory: Directory<Child>;
  protected readonly siblingWaits: SiblingWaits;
  protected readonly root: RunningSupervisor;
  protected isStopping = false;
  readonly #world: World;
  readonly #startedAtMs: number;
  readonly #subtreeExitListeners = new Set<() => void>();

  constructor({ world, tree, idOf, metered, logsSlowDispatches = false }: TreeOptions, hooks: ChildHooks) {
    const { name } = world.identity;
    this.#world = world;
    this.#startedAtMs = world.clock.elapsed();
    const runtimeWorld: RuntimeWorld = {
      ...world,
      facts: this.facts,
      memory: this.memory,
      observerOf: (id) => this.watching.observerOf(id),
      viewerOf: (id) => this.watching.viewerOf(id),
      notices: { hear: (id, listener) => this.notices.hear(id, listener) },
      holders: logsSlowDispatches ? new SlowDispatchMonitor(world.clock, world.log) : undefined,
      isStopping: () => this.isStopping,
      self: undefined,
      actor: undefined,
      pool: undefined,
      idempotencyKey: undefined,
    };
    this.directory = new Directory(
      runtimeWorld,
      idOf ?? ((child) => `${name}/${child}`),
      metered,
      createDurableExtension(world),
    );
    this.siblingWaits = new SiblingWaits(this.directory, world.clock);
    this.watching = new Observers(world, this.directory, (id) => this.destination(id).peek());
    this.directory.onSubtreeExited = () => {
      for (const listener of [...this.#subtreeExitListeners]) listener();
    };
    this.directory.onChildRemoved = (id) => {
      this.watching.forget(id);
      this.notices.forget(id);
      this.directory.awaitableIds.delete(id);
      this.siblingWaits.recheck(id);
    };
    this.root = new RunningSupervisor(tree, name, runtimeWorld, hooks, this.directory);
  }

  get clock(): Clock {
    return this.#world.clock;
  }

  /** Returns the id of the child with this name on this node. */
  idOf(name: string): string {
    return this.directory.idOf(name);
  }

  /** Returns an actor's id from its definition's name and, optionally, its own name or key. */
  idOfActor({ name, durable }: NamedDefinition, nameOrKey: string | undefined): string {
    const { directory } = this;
    if (nameOrKey === undefined) return this.idOf(name);
    // The key of an undefined keyed actor must not reach a child that happens to have that name.
    const mayBeMistaken = durable !== undefined && directory.children.has(this.idOf(nameOrKey));
    return mayBeMistaken ? directory.idOfDurable(name, nameOrKey) : directory.idOfOwn(name, nameOrKey);
  }

  /** Returns the object through which the actor with this id is sent events and read, if there is such an actor. */
  resolve(id: string): Destination | undefined {
    return this.directory.resolve(id);
  }

  /** See `Directory.hostIdOf`. */
  hostIdOf(id: string): string {
    return this.directory.hostIdOf(id);
  }

  /** Whether an id stands for a keyed actor or a singleton, which are the receivers that an outbox serves. */
  isOutboxReceiver(id: string): boolean {
    return this.directory.lastingPlace(id) !== undefined;
  }

  /** Resolves an id to a keyed actor. */
  byKey(id: string): KeyedActorTarget | undefined {
    return this.resolve(id)?.keyed;
  }

  /**
   * Like `resolve`, but throws instead of returning undefined.
   * @throws UnitNotFoundError, WrongNodeError, UnitStateError
   */
  destination(id: string): Destination {
    return this.resolve(id) ?? this.child(id).destination;
  }

  /**
   * Returns the keyed actors that a child hosts.
   * @throws if the id is not a child of this tree; UnitStateError if it hosts none
   */
  actorsOf(id: string): KeyedActors {
    const { current, hasKeys } = this.child(id);
    const actors = current?.unit?.byKey;
    if (actors === undefined) throw new UnitStateError(id, hasKeys ? 'is not running' : 'has no keyed actors');
    return actors;
  }

  /**
   * Returns the stored dead letters of a singleton, or of a child with keyed actors.
   * @throws UnitStateError if the child stores none
   */
  deadLettersOf(id: string): DeadLetterSource {
    return this.child(id).destination.deadLetters ?? this.actorsOf(id);
  }

  /** @throws UnitStateError unless the child is a running pool with durable jobs */
  durablePoolOf(id: string) {
    const { definition, reading } = this.actorsOf(id);
    if (!reading.holdsJobs) throw new UnitStateError(id, 'is not a job pool, so it has no lanes');
    const job = { name: definition.name, retries: 0, retriesErrors: false };
    return (this.directory.pool ?? throwPoolUnavailable)(job, id);
  }

  /** Whether there is a child with that id. */
  has(id: string): boolean {
    return this.directory.children.has(id);
  }

  /**
   * Returns the child with this id, running or not.
   * @throws UnitNotFoundError, WrongNodeError, UnitStateError
   */
  child(id: string): Child {
    const child = this.directory.children.get(id);
    if (child !== undefined) return child;
    const { name } = this.#world.identity;
    const node = id.split('/')[0];
    if (node !== name && id.includes('/')) throw new WrongNodeError(id, name);
    if (id === name) throw new UnitStateError(id, "is the whole node: send this request to 'host'");
    // Only the tree of `host` has children whose ids lack a slash.
    if (id.includes('/') || this.idOf(id) === id) throw new UnitNotFoundError(id);
    const advice = `the id of an actor starts with '${name}/', and a request about a cluster's node must be sent to 'host'`;
    throw new UnitNotFoundError(id, advice);
  }

  /**
   * Returns the running supervisor with this id. The node's name refers to the root.
   * @throws if the id is not a child of this tree
   */
  supervisor(id: string): RunningSupervisor {
    if (id === this.root.id) return this.root;
    const unit = this.child(id).current?.unit;
    if (unit instanceof RunningSupervisor) return unit;
    throw new UnitStateError(id, unit === undefined ? 'is not running' : 'is not a supervisor');
  }

  /**
   * Sends an event to an actor. If there is no such actor, the event becomes a dead letter.
   * @throws TypeError if `event` is not an event, so that the sender's mistake does not crash the receiver
   */
  send(id: string, event: AnyEventObject, definition?: string): SendResult {
    checkEvent(event);
    return this.directory.send(id, exposeCaller(event), definition);
  }

  /**
   * Returns the current state of a child's machine.
   * @throws if the id is not a child of this tree; UnitStateError if there is no machine
   */
  look(id: string): MachineView | Promise<MachineView> {
    return this.destination(id).snapshot();
  }

  /** Returns the final state of a durable actor that has finished and will not be restarted. */
  finalViewOf(id: string): MachineView | undefined {
    return this.directory.children.get(id)?.finalView;
  }

  /** Observes a child's dispatches, or its emitted events, across restarts. Returns a function that unsubscribes. */
  watch(id: string, observer: Observer, wantsEmitted = false): () => void {
    return this.watching.watch(id, observer, wantsEmitted);
  }

  // ── Lifecycle events ──────────────────────────────────────────────────────

  /** The starts, exits and dead letters of the children. */
  get notices(): Notices {
    return this.directory.notices;
  }

  /**
   * Calls `listener` when a supervisor and its subtree have exited permanently. The children's own notices do not
   * report this. Returns a function that unsubscribes.
   */
  whenGone(listener: () => void): () => void {
    this.#subtreeExitListeners.add(listener);
    return () => void this.#subtreeExitListeners.delete(listener);
  }

  /**
   * Returns the exit reason of a child that is down and will not restart.
   * @throws if the id is not a child of this tree
   */
  downFor(id: string): ExitReason | undefined {
    const { supervisor, name, lastExit } = this.child(id);
    const state = supervisor.childState(name);
    const staysDown = state !== undefined && !state.wanted && state.status === 'down';
    return staysDown ? (lastExit ?? { type: 'shutdown' }) : undefined;
  }

  /**
   * Returns whether a child is running and only a new event can change its state.
   * @throws if the id is not a child of this tree
   */
  async rests(id: string): Promise<boolean> {
    const { mailbox, current } = this.child(id);
    if (mailbox.depth > 0 || (current?.unit?.inFlight ?? 0) > 0) return false;
    const unit = current?.unit?.machine ?? current?.unit;
    return (unit instanceof Instance || unit instanceof IsolatedChild) && unit.isQuiescent();
  }

  /** Lists the most recent dead letters. */
  deadLetters(query?: Parameters<DeadLetters['list']>[0]): RecentDeadLetters {
    return this.directory.deadLetters.list(query);
  }

  // ── The tree ──────────────────────────────────────────────────────────────

  /** Returns the stack of a crash in the tree's `detachedCrashes`. */
  findDetachedStack(id: string): string | undefined {
    return this.directory.detachedCrashes.findStack(id);
  }

  /** Returns the tree as plain data, including the root. */
  tree(): TreeNode {
    const { state: phase } = this.root.view();
    // The root is told to stop only after the drain, but readiness probes must fail from the beginning.
    const state = this.isStopping && !this.root.hasExited ? 'stopping' : phase;
    const { loss: dataLoss } = this.#world.store;
    const detachedCrashes = this.root.directory.detachedCrashes.list(this.clock.elapsed());
    return {
      id: this.root.id,
      actor: 'node',
      state,
      status: state as TreeNode['status'],
      restarts: 0,
      incarnation: 1,
      mailbox: 0,
      uptimeMs: Math.round(this.clock.elapsed() - this.#startedAtMs),
      isolation: 'process',
      pid: process.pid,
      ...(dataLoss && { checks: [{ name: 'store', ready: false, reason: dataLoss.message }] }),
      supervision: supervisionOf(this.root.state, this.clock.elapsed()),
      ...(detachedCrashes.length > 0 && { detachedCrashes }),
      children: this.root.children(),
    };
  }

  /**
   * Predicts what would happen if this child crashed now.
   * @throws if the id is not a child of this tree
   */
  explain(id: string): BlastRadius {
    return blastRadius(this.child(id));
  }
}
