/**
 * Runs a generated machine twice: on plain XState without interruption, and on Isochron with a restart after every
 * step. Both runs must show the same states, contexts, output, side effects and running work.
 *
 * The last step is a downtime across the pending deadlines, which an event follows at once. It comes last because the
 * timers that it starts are no longer aligned.
 */
import { expect, vi } from 'vitest';
import { type AnyEventObject, createActor } from 'xstate';
import {
  type ActorSystem,
  actor,
  createSystem,
  createVirtualWorld,
  type DurableOptions,
  defineActor,
  defineSupervisor,
  keyed,
  type Store,
  singleton,
  type Timer,
} from '../../../index.ts';
import { errorText } from '../../../protocol/errors.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { eventTypes, type Revise, randomMachine, type Surroundings, tickMs } from './randomMachines.ts';

const kinds = ['durable', 'keyed', 'singleton'] as const;
export const kindOf = (seed: number) => kinds[seed % kinds.length] ?? 'durable';
const stepCount = 14;
/** The virtual time that each phase of a step gets for its writes. All steps together take less than one tick. */
export const phaseMs = 10;
/** A stop must abandon running tasks within one phase, or it would wait in real time for the clock to advance. */
const shutdown = phaseMs / 2;

export type Step = AnyEventObject | { readonly waitMs: number } | { readonly work: number; readonly fails: boolean };

export const stepsOf = (seed: number): readonly Step[] => {
  const random = createSeededRandom(seed + 1);
  const randomBelow = (limit: number): number => Math.floor(random.fraction() * limit);
  return Array.from({ length: stepCount }, () => {
    const choice = randomBelow(10);
    if (choice < 5) return { type: eventTypes[randomBelow(eventTypes.length)] ?? '' };
    return choice < 7 ? { waitMs: tickMs } : { work: randomBelow(100), fails: randomBelow(3) === 0 };
  });
};

/** Refs are compared by their presence, because generated ids differ, and errors without their stack. */
export const comparable = (value: unknown): unknown => {
  if (typeof value !== 'object' || value === null || value instanceof Date) return value;
  if ('sessionId' in value || 'xstate$$type' in value) return 'a ref';
  if (value instanceof Error) return { ...value, class: value.constructor.name, message: value.message };
  if (value instanceof Map || value instanceof Set) return { [value.constructor.name]: comparable([...value]) };
  if (Array.isArray(value)) return value.map(comparable);
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, comparable(part)]));
};

export interface Runner {
  readonly outside: Surroundings;
  readonly emitted: unknown[];
  advance(ms: number): Promise<unknown>;
  send(event: AnyEventObject): void;
  /** The next three methods take the same virtual time in both runners, so that their timers stay aligned. */
  restart(): Promise<void>;
  /** Stays down for a tick, and sends the event before any timer of the new process can run. */
  sendAfterDowntime(event: AnyEventObject): Promise<void>;
  view(): Promise<{ status: string; value: unknown; context: unknown; output?: unknown }>;
}

export const plainRunner = (seed: number, revise?: Revise): Runner & { readonly failsToStart: boolean } => {
  const outside: Surroundings = { work: new Map(), effects: [] };
  const emitted: unknown[] = [];
  const clock = createVirtualClock({ startMs: 0 });
  const timers = clock.clockOf();
  const running = createActor(randomMachine(seed, outside, revise), {
    clock: { setTimeout: (run, ms) => timers.after(ms, run), clearTimeout: (timer: Timer) => timers.cancel(timer) },
  });
  // An error shows in the status of the snapshot.
  running.subscribe({ error: () => {} });
  running.start();
  running.on('*', (event) => emitted.push(event));
  return {
    failsToStart: running.getSnapshot().status === 'error',
    outside,
    emitted,
    advance: (ms) => clock.advance(ms),
    send: (event) => running.send(event),
    restart: async () => void (await clock.advance(2 * phaseMs)),
    sendAfterDowntime: async (event) => {
      // A restored actor restarts its callbacks only after its overdue timers have fired, so they reply later.
      const heldReplies: (() => void)[] = [];
      outside.heldReplies = heldReplies;
      await clock.advance(phaseMs + tickMs);
      outside.heldReplies = undefined;
      for (const reply of heldReplies) reply();
      running.send(event);
    },
    view: () => clock.advance(phaseMs).then(() => running.getSnapshot()),
  };
};

/** One version of an application. */
export interface Release {
  readonly revise?: Revise;
  readonly durable?: Partial<DurableOptions>;
  readonly every?: object | undefined;
}

export const isochronRunner = async (
  seed: number,
  kind: (typeof kinds)[number],
  store?: Store,
  first: Release = {},
) => {
  const outside: Surroundings = { work: new Map(), effects: [] };
  const emitted: unknown[] = [];
  const virtual = createVirtualWorld();
  const { clock } = virtual;
  const world = { ...virtual.world, store: store ?? virtual.store };
  let system: ActorSystem;
  const ref = () => system.actor(kind === 'keyed' ? `node-1/m${seed}/key` : `m${seed}`);
  const defineRelease = ({ revise, durable, every }: Release) => {
    // A new process has new machine objects, so nothing can be found by identity.
    const machine = randomMachine(seed, outside, revise);
    return anyDefinition(
      defineActor({
        name: `m${seed}`,
        machine,
        durable: { version: 1, ...durable },
        restore: { idempotent: true },
        ...(every && { every }),
      } as never),
    );
  };
  const open = async (release = first): Promise<void> => {
    const definition = defineRelease(release);
    const options = { restart: 'transient', shutdown } as const;
    const child = { durable: actor, singleton, keyed: () => keyed(definition, { idleMs: tickMs / 2, shutdown }) }[kind](
      definition,
      options,
    );
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] });
    system = await createSystem({ tree, world, attributeErrors: false });
    ref().on('*', (event) => emitted.push(event));
  };
  const settled = async <T>(result: Promise<T>): Promise<T> => (await Promise.all([result, clock.advance(phaseMs)]))[0];
  await open();
  // A machine that fails to start is compared through its first read.
  if (kind === 'keyed') void system!.create(defineRelease(first), 'key').catch(String);
  const runner: Runner = {
    outside,
    emitted,
    advance: (ms) => clock.advance(ms),
    send: (event) => void ref().send(event),
    restart: async () => {
      await settled(system.stop());
      expect([...outside.work.keys()], 'work that outlives its system').toEqual([]);
      await open();
      await clock.advance(phaseMs);
    },
    sendAfterDowntime: async (event) => {
      await settled(system.stop());
      await clock.advance(tickMs);
      await open();
      void ref().send(event);
    },
    view: () => settled(ref().snapshot()),
  };
  /** Starts a release after `stop`, in two phases. Returns the error if its actor does not resume. */
  const deploy = async (release: Release): Promise<string | undefined> => {
    const failure = await settled(open(release).then(() => undefined, errorText));
    return settled(
      Promise.resolve(
        failure ??
          ref()
            .snapshot()
            .then(() => undefined, errorText),
      ),
    );
  };
  return { runner, deploy, definitionOf: defineRelease, stop: () => settled(system.stop()) };
};

export const takeStep = async (runner: Runner, step: Step): Promise<void> => {
  const { work } = runner.outside;
  if ('type' in step) runner.send(step);
  else if ('waitMs' in step) await runner.advance(step.waitMs);
  else work.get([...work.keys()].sort()[step.work % work.size] ?? '')?.(step.fails);
  await runner.advance(phaseMs);
};

type ComparedStep = Step | { readonly afterDowntime: AnyEventObject };

const observe = async (runner: Runner, step: ComparedStep, hasEmits: boolean) => {
  const { work, effects } = runner.outside;
  const isDowntime = 'afterDowntime' in step;
  if (isDowntime) await runner.sendAfterDowntime(step.afterDowntime).then(() => runner.advance(phaseMs));
  else await takeStep(runner, step);
  await runner.restart();
  const { status, value, context, output } = await runner.view();
  return {
    state: comparable({ status, value, context, output }),
    effects: effects.splice(0),
    // Overdue timers fire during the start, before a listener exists.
    emitted: hasEmits && !isDowntime ? runner.emitted.splice(0) : [],
    work: status === 'active' ? [...work.keys()].sort() : [],
    status,
  };
};

/**
 * Generated machines send to stopped children, about which XState warns. Returns the clean-up function for
 * `beforeEach`.
 */
export const muteWarnings = (): (() => void) => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  return () => warn.mockRestore();
};

/** Adds an event that changes the root context in place, which leaves XState's snapshot the same object. */
const addMutation: Revise = ({ config, level }) => {
  if (level === 0)
    config.on.mutate = { actions: ({ context }: { context: { seen: Set<string> } }) => context.seen.add('mutated') };
};

/** Returns the number of steps that were compared. A run ends early if plain XState finishes or fails. */
export const compareWithXState = async (seed: number, store?: Store): Promise<number> => {
  const kind = kindOf(seed);
  const plain = plainRunner(seed, addMutation);
  // A few generated machines fail in their initial transition, for example by registering a `systemId` twice.
  if (plain.failsToStart) return 0;
  const { runner, stop } = await isochronRunner(seed, kind, store, { revise: addMutation });
  let count = 0;
  // A keyed actor is stored from its first handled event on, and every machine handles `up`.
  const afterDowntime = { type: eventTypes[seed % eventTypes.length] ?? '' };
  for (const step of [{ type: 'up' }, ...stepsOf(seed), { type: 'mutate' }, { afterDowntime }]) {
    // Keyed actors do not deliver emitted events.
    const expected = await observe(plain, step, kind !== 'keyed');
    if (expected.status === 'error') break;
    const actual = await observe(runner, step, kind !== 'keyed');
    expect(actual, `seed ${seed}, ${kind}, step ${++count}: ${JSON.stringify(step)}`).toStrictEqual(expected);
    if (expected.status === 'done') break;
  }
  await stop();
  return count;
};
