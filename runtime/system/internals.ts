/** The non-public parts of a system that the HTTP handler uses. */
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import type { World } from '../world/world.ts';

export interface SystemInternals {
  readonly world: World;
  /** Aborts when a shutdown begins. */
  readonly stopping: AbortSignal;
  readonly isKeyed: (name: string) => boolean;
  /**
   * Resolves a key to its keyed actor.
   * @throws UnitNotFoundError while the actors are not running
   */
  readonly resolveKeyed: (definition: { readonly name: string }, key: string) => KeyedActorTarget;
}
