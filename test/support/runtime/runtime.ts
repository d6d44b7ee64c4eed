/**
 * An in-memory World for the runtime tests, with a virtual clock, a bus with an operator connection, and a recorded
 * log.
 */

import { expect } from 'vitest';
import type { Bus } from '../../../bus/bus.ts';
import { MemoryHub } from '../../../bus/memory.ts';
import { type AnyDefinition, createMetrics, type ExitReason, type IsochronError, type Log } from '../../../index.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createVirtualClock, type VirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { Instance } from '../../../runtime/core/instance/instance.ts';
import type { StartOptions } from '../../../runtime/core/instance/instanceParts.ts';
import { FactBoard } from '../../../runtime/core/messaging/facts.ts';
import type { Observer } from '../../../runtime/core/runtimeWorld.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { LogFields, World } from '../../../runtime/world/world.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';

export interface Line {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly action: string;
  readonly fields: LogFields;
}

export const recordingLog = (lines: { push(line: Line): unknown }, bound: LogFields = {}): Log => {
  const write =
    (level: Line['level']) =>
    (line: string, fields: LogFields = {}) =>
      void lines.push({ level, action: line, fields: { ...bound, ...fields } });
  return {
    debug: write('debug'),
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
    child: (fields) => recordingLog(lines, { ...bound, ...fields }),
  };
};

export interface TestWorld {
  /** The shared virtual clock. The node has its own clock on the same timeline. */
  readonly clock: VirtualClock;
  /** Returns the number of the node's pending timers. */
  pending(): number;
  readonly world: World;
  readonly facts: FactBoard;
  readonly lines: Line[];
  /** Returns the log lines for `action`. */
  logged(action: string): readonly Line[];
  /** Returns the sum of a counter over all its labels. */
  counted(name: string): number;
  /** A second connection to the same hub, for sending requests and messages to the node. */
  readonly operator: Bus;
  /** Sends a request as the operator and lets the clock settle. An error is returned as `{code}`. */
  ask(verb: string, request?: unknown): Promise<unknown>;
  readonly hub: MemoryHub;
}

export const testWorld = (node = 'node-1'): TestWorld => {
  const clock = createVirtualClock({ startMs: 1_000_000 });
  const hub = new MemoryHub({ clock });
  const random = createSeededRandom(1);
  const nodeClock = clock.clockOf();
  const operator = hub.connect({ cluster: 'test', node: 'operator', role: 'operator', clock, random, verbs });
  const lines: Line[] = [];
  const metrics = createMetrics();
  const world: World = {
    clock: nodeClock,
    random,
    bus: hub.connect({ cluster: 'test', node, role: 'validator', clock: nodeClock, random, verbs }),
    store: createMemoryStore(),
    identity: {
      name: node,
      cluster: 'test',
      peerId: 'U',
      sign: () => new Uint8Array(64),
      agree: () => new Uint8Array(32),
      peerKey: () => new Uint8Array(32),
    },
    log: recordingLog(lines),
    metrics,
  };
  return {
    clock,
    pending: () => nodeClock.pending(),
    world,
    hub,
    facts: new FactBoard(),
    lines,
    operator,
    ask: async (verb, request) => {
      const reply = operator.ask(node, verb, request).catch((error: IsochronError) => ({ code: error.code }));
      await clock.settle();
      return reply;
    },
    logged: (action) => lines.filter((line) => line.action === action),
    counted: (name) =>
      metrics
        .read()
        .filter((sample) => sample.name === name)
        .reduce((sum, { value }) => sum + value, 0),
  };
};

/** Creates an instance without a supervisor and records its starts and exits. */
export const runInstance = (
  test: TestWorld,
  definition: AnyDefinition,
  observer?: Observer,
  startOptions?: StartOptions,
): { readonly instance: Instance; readonly exits: ExitReason[]; readonly starts: () => number } => {
  const exits: ExitReason[] = [];
  let starts = 0;
  const runtime = { ...test.world, facts: test.facts, memory: new MemoStore(), observerOf: () => observer };
  const instance = new Instance(
    definition,
    `${test.world.identity.name}/${definition.name}`,
    runtime,
    {
      started: () => {
        starts++;
      },
      exited: (reason) => void exits.push(reason),
    },
    startOptions,
  );
  return { instance, exits, starts: () => starts };
};

/** The resources that a stopped instance should hold. */
export const nothing = { timers: 0, subscriptions: 0, effects: 0 };

/** The exit reason of an actor that throws `new Error('boom')`. */
export const boom = {
  type: 'error',
  code: 'CRASH',
  message: 'boom',
  at: { state: expect.any(String), event: expect.any(String) },
};

export const expectNothingLeft = async (instance: Instance, world: TestWorld): Promise<void> => {
  expect(instance.held).toEqual(nothing);
  expect(world.pending(), 'pending timers').toBe(0);
  for (const verb of ['election.get', 'membership.get', 'config.get']) {
    expect(await world.ask(verb)).toEqual({ code: expect.stringMatching(/NO_RESPONDERS|VERB/) });
  }
};
