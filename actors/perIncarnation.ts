/**
 * State that an actor's effects and request handlers share for one incarnation, which is one run of the actor. Unlike a
 * `memo`, it is lost in a restart.
 */
import type { NodeActorWorld } from './world.ts';

/** Returns a getter that creates its value once per incarnation. Each incarnation has its own World object. */
export const perIncarnation = <T extends object>(create: (world: NodeActorWorld) => T) => {
  const values = new WeakMap<NodeActorWorld, T>();
  return (world: NodeActorWorld): T => {
    const value = values.get(world) ?? create(world);
    values.set(world, value);
    return value;
  };
};
