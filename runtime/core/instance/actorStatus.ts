/**
 * Publishes the status of a running actor: its state as text, its *facts* (values derived from its state, to which
 * other local actors subscribe), and what it is doing now. The latter is written to shared memory, the *board*, which
 * the watchdog thread reads when the event loop hangs (activityBoard.ts).
 */

import type { AnyEventObject } from 'xstate';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { board } from '../../watchdog/activityBoard.ts';
import type { Log, World } from '../../world/world.ts';
import type { ChildHooks } from '../child/child.ts';
import { type AnyDefinition, factsPublishedBy, type PublishedFact } from '../definition/define.ts';
import type { MachineView } from '../machine/view.ts';
import type { FactBoard } from '../messaging/facts.ts';
import type { Announcements } from './announcements.ts';

export class ActorStatus {
  readonly #world: Pick<World, 'clock'> & { readonly facts: FactBoard };
  readonly #log: Log;
  readonly #hooks: ChildHooks;
  readonly #announcements: Announcements | undefined;
  readonly #publishedFacts: readonly PublishedFact[];
  #stateValue: unknown;
  #state = '';
  #stateEnteredAtMs = 0;
  /** The string table slots of the actor's id and state, in the shared memory that the watchdog reads. */
  #actorIdSlot: number;
  #stateSlot = 0;

  constructor(
    definition: AnyDefinition,
    id: string,
    world: Pick<World, 'clock'> & { readonly facts: FactBoard },
    log: Log,
    hooks: ChildHooks,
    announcements: Announcements | undefined,
  ) {
    this.#world = world;
    this.#log = log;
    this.#hooks = hooks;
    this.#announcements = announcements;
    this.#publishedFacts = factsPublishedBy(definition);
    this.#actorIdSlot = board.allocateString(id);
  }

  get state(): string {
    return this.#state;
  }

  /** Returns how long the machine has been in its current state, in milliseconds. */
  stateMs(): number {
    return Math.round(this.#world.clock.elapsed() - this.#stateEnteredAtMs);
  }

  /** Marks the start of a dispatch. The caller must call `endDispatch` afterwards. */
  beginDispatch(): void {
    board.beginDispatch(this.#actorIdSlot, this.#stateSlot);
  }

  endDispatch(): void {
    board.endDispatch();
  }

  /**
   * Publishes the actor's state, and the facts that are derived from it, after a transition.
   * @throws any error thrown by the definition's `states`
   */
  publishTransition(snapshot: MachineView, event: AnyEventObject | undefined): void {
    const { clock, facts } = this.#world;
    for (const { fact, of: deriveValue } of this.#publishedFacts) {
      const value = deriveValue(snapshot);
      if (value !== undefined) this.#announce(() => facts.state(fact, value));
    }
    if (snapshot.value === this.#stateValue) return;
    this.#stateValue = snapshot.value;
    const state = stateText(snapshot.value);
    if (state === this.#state) return;
    this.#log.debug('state_entered', { from: this.#state, to: state });
    this.#state = state;
    this.#stateSlot = board.intern(state);
    this.#stateEnteredAtMs = clock.elapsed();
    this.#announce(() => {
      this.#hooks.changed?.(state);
      this.#hooks.transitioned?.(state, event, snapshot);
    });
  }

  #announce(announce: () => void): void {
    if (this.#announcements === undefined) announce();
    else this.#announcements.afterCommit(announce);
  }

  /** Replaces each value that this actor has published with its fallback for a stopped publisher (`Fact.orphaned`). */
  publishExitFacts(): void {
    for (const { fact } of this.#publishedFacts) this.#world.facts.orphan(fact);
  }

  /** Frees the slot that holds the actor's id in the watchdog's shared memory. */
  end(): void {
    board.releaseString(this.#actorIdSlot);
    this.#actorIdSlot = 0;
  }
}
