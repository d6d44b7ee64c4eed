/** The public `World` type. */
import type { LegacyFields } from './compat.ts';
import type { World } from './world.ts';

/**
 * The World is the environment that is injected into every actor: clock, randomness, bus, store, identity, log and
 * metrics. An actor that reaches the outside only through its World runs unchanged in production and in a deterministic
 * test (`createVirtualWorld`).
 */
export interface ProgramWorld extends Omit<World, 'identity'>, LegacyFields {}
