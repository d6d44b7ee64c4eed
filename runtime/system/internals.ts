/** What the HTTP handler needs of a system besides its public methods. */
import type { KeyedActorTarget } from '../core/keyedActors.ts';
import type { ProgramWorld } from '../world/programWorld.ts';

export interface SystemInternals {
  readonly world: ProgramWorld;
  /** It aborts when a shutdown begins. */
  readonly stopping: AbortSignal;
  readonly isKeyed: (name: string) => boolean;
  /** @throws UnitNotFoundError while the actors are not running */
  readonly byKey: (definition: { readonly name: string }, key: string) => KeyedActorTarget;
}
