/**
 * Starts isolated actors without a supervisor, in a World with a real clock. Their reports are recorded so that tests
 * can wait for them.
 */

import { MemoryHub } from '../../../bus/memory.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createClock } from '../../../runtime/clock/clock.ts';
import type { ExitReason } from '../../../runtime/core/child/exitReason.ts';
import type { AnyDefinition } from '../../../runtime/core/definition/define.ts';
import { FactBoard } from '../../../runtime/core/messaging/facts.ts';
import type { Observer, RuntimeWorld } from '../../../runtime/core/runtimeWorld.ts';
import {
  createIsolatedUnit,
  type IsolatedChild,
  type IsolatedChildOptions,
} from '../../../runtime/isolation/isolatedUnit.ts';
import { createMetrics } from '../../../runtime/observability/metrics/metrics.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import type { World } from '../../../runtime/world/world.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { until } from '../until.ts';
import { type Line, recordingLog } from './runtime.ts';

export { isAlive } from '../alive.ts';

export const isolations = ['thread', 'process'] as const;
export type Isolated = (typeof isolations)[number];

/** The module that workers load. It is imported dynamically because it is JavaScript that depends on dist/. */
const file = new URL('./isolated.mjs', import.meta.url).href;
export const definitions = (await import(file)) as Readonly<
  Record<'bare' | 'doerActor' | 'declining' | 'failingInput' | 'slowStop' | 'takenVerb' | 'elsewhere', AnyDefinition>
>;
export const { doerActor } = definitions;

export const realWorld = () => {
  const clock = createClock();
  const random = createRandom();
  const hub = new MemoryHub({ clock });
  const operator = hub.connect({ cluster: 'test', node: 'operator', role: 'operator', clock, random, verbs });
  const lines: Line[] = [];
  const facts = new FactBoard();
  const world: World = {
    clock,
    random,
    bus: hub.connect({ cluster: 'test', node: 'node-1', role: 'validator', clock, random, verbs }),
    store: createMemoryStore(),
    identity: {
      name: 'node-1',
      cluster: 'test',
      peerId: 'U',
      sign: (bytes) => new Uint8Array(64).fill(bytes.length),
      agree: () => new Uint8Array(32).fill(9),
      peerKey: () => new Uint8Array(32).fill(9),
    },
    log: recordingLog(lines),
    metrics: createMetrics(),
  };
  const logged = (action: string) => lines.filter((line) => line.action === action);
  const counted = (name: string): number =>
    world.metrics
      .read()
      .filter((sample) => sample.name === name)
      .reduce((sum, { value }) => sum + value, 0);
  return { clock, hub, operator, facts, world, lines, logged, counted };
};

export type RealWorld = ReturnType<typeof realWorld>;

export interface Started {
  readonly unit: IsolatedChild;
  readonly states: string[];
  readonly returned: { readonly type: string; readonly reason: string }[];
  readonly kept: unknown[];
  starts(): number;
  /** Sends the actor one of the commands in isolated.mjs. */
  do(command: string, params?: object): void;
  up(): Promise<void>;
  /** Resolves when the actor has declined to start. */
  ignored(): Promise<boolean>;
  exited(): Promise<ExitReason>;
  logged(action: string): Promise<Line>;
  /** Returns the lines logged so far for `action`. */
  lines(action: string): readonly Line[];
  /** Blocks the actor's event loop until the watchdog logs it, which proves that the watchdog is running. */
  busy(): Promise<Line>;
}

export const start = (
  isolation: Isolated,
  options: Partial<IsolatedChildOptions> & {
    readonly definition?: AnyDefinition;
    readonly on?: RealWorld;
    readonly observer?: Observer;
  } = {},
): Started => {
  const { definition = doerActor, on = realWorld(), observer, ...unitOptions } = options;
  const world: RuntimeWorld = { ...on.world, facts: on.facts, memory: new MemoStore(), observerOf: () => observer };
  const exits: ExitReason[] = [];
  const states: string[] = [];
  const returned: { type: string; reason: string }[] = [];
  const kept: unknown[] = [];
  let starts = 0;
  let ignored = false;
  const unit = createIsolatedUnit(definition, {
    id: `node-1/${definition.name}`,
    incarnation: 1,
    isolation,
    world,
    hooks: {
      started: () => {
        starts++;
      },
      exited: (reason) => void exits.push(reason),
      ignored: () => {
        ignored = true;
      },
      undelivered: ({ type }, reason) => void returned.push({ type, reason }),
      changed: (state) => void states.push(state),
      kept: (state) => void kept.push(state),
    },
    ...unitOptions,
  });
  const busy = (): Promise<Line> =>
    until('the watchdog to log the blocked event loop', async () => {
      unit.deliver({ type: 'do', what: 'busy' });
      await unit.look();
      return on.logged('loop_busy').find(({ fields }) => fields.event === 'do');
    });
  return {
    unit,
    states,
    returned,
    kept,
    starts: () => starts,
    do: (command, params) => unit.deliver({ type: 'do', what: command, ...params }),
    up: () => until('the actor to start', () => (starts > 0 ? (true as const) : undefined)).then(() => undefined),
    ignored: () => until('the actor to decline to start', () => ignored || undefined),
    exited: () => until('the actor to exit', () => exits[0]),
    logged: (action) => until(`a line '${action}'`, () => on.logged(action)[0]),
    lines: on.logged,
    busy,
  };
};
