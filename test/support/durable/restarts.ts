/** Runs one machine as a durable actor, a singleton or a keyed actor, and restarts its process. All in virtual time. */

import type { AnyEventObject, AnyStateMachine } from 'xstate';
import {
  type ActorSystem,
  type AnyDefinition,
  actor,
  type ChildOptions,
  createSystem,
  defineActor,
  defineSupervisor,
  keyed,
  singleton,
} from '../../../index.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import type { World } from '../../../runtime/world/world.ts';
import { testWorld } from '../runtime/runtime.ts';
import { wasHandled } from './sends.ts';

export const kinds = ['durable', 'singleton', 'keyed'] as const;
export type Kind = (typeof kinds)[number];

/** Long enough for a write and for a supervisor's first backoff. */
const settleMs = 100;
/** A stop must abandon running tasks within `settleMs`, or it would wait in real time for the clock to advance. */
const shutdown = settleMs / 2;

export const restartable = async (
  kind: Kind,
  initialMachine: AnyStateMachine,
  overrides: Partial<AnyDefinition> = {},
  options: Pick<ChildOptions, 'restart'> = { restart: 'transient' },
  run = testWorld(),
) => {
  const world = run.world as World;
  let system: ActorSystem;
  let definition: AnyDefinition;
  const settled = async <T>(result: T | Promise<T>): Promise<T> => {
    await Promise.all([Promise.allSettled([result]), run.clock.advance(settleMs)]);
    return result;
  };
  const open = async (machine: AnyStateMachine, changes: Partial<AnyDefinition>): Promise<void> => {
    const restore = { idempotent: [], ...changes.restore };
    definition = anyDefinition(
      defineActor({ name: 'it', machine, durable: { version: 1 }, ...changes, restore } as never),
    );
    const child = { durable: actor, singleton, keyed: () => keyed(definition, { shutdown }) }[kind](definition, {
      shutdown,
      ...options,
    });
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] });
    system = await settled(createSystem({ tree, world, attributeErrors: false }));
  };
  const ref = () => system.actor(definition, kind === 'keyed' ? 'key' : undefined);
  await open(initialMachine, overrides);
  return {
    run,
    ref,
    settled,
    system: () => system,
    definition: () => definition,
    send: (event: string | AnyEventObject) =>
      settled(wasHandled(ref().send(typeof event === 'string' ? { type: event } : event))),
    view: () => settled(ref().snapshot()),
    /** The events of the dead letters: the stored ones of a keyed actor, or else those of this process. */
    deadLetters: async () =>
      kind === 'keyed'
        ? (await system.deadLettersOf(definition).list()).letters.map(({ event }) => event)
        : system.deadLetters().letters.map(({ event }) => event as AnyEventObject),
    restart: async ({ downMs = 0, machine = initialMachine, changes = overrides } = {}): Promise<void> => {
      await settled(system.stop());
      await run.clock.advance(downMs);
      await open(machine, changes);
    },
  };
};
