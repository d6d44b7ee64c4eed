/**
 * Tests the statecharts with their production effects. Every placeholder must be provided by its actor, every state
 * must be reached by a node in virtual time, and no node may take a step that the models in test/machines/models/ do
 * not predict.
 */
// @module-tag slow

import { beforeAll, describe, expect, test } from 'vitest';
import type { AnyMachineSnapshot } from 'xstate';
import { configFact } from '../../actors/facts.ts';
import { ledgerChildren } from '../../actors/ledger/ledger.ts';
import { createNode } from '../../actors/node.ts';
import { nodeActors } from '../../actors/nodeChildren.ts';
import { sampler } from '../../actors/radio/sampler.ts';
import { allMachines } from '../../cli/allMachines.ts';
import { type AnyDefinition, type ChildDefinition, createVirtualWorld, defineActor, type Pool } from '../../index.ts';
import { deliveryMachine } from '../../machines/delivery.ts';
import type { FeatureConfig } from '../../protocol/messages.ts';
import { verbs } from '../../protocol/verbs.ts';
import { defineReplicaSupervisor } from '../../replication/replica/actors.ts';
import type { ReplicaContext } from '../../replication/replica/context.ts';
import { anyDefinition, placeholdersOf } from '../../runtime/core/definition/define.ts';
import { FactBoard } from '../../runtime/core/messaging/facts.ts';
import { throwRequestUnavailable } from '../../runtime/core/messaging/recipient.ts';
import type { System } from '../../runtime/system/system.ts';
import { MemoStore } from '../../runtime/world/memory.ts';
import { SimulatedCluster } from '../../simulation/index.ts';
import { models } from '../machines/models/all.ts';
import { isTransient, statesOf } from '../machines/models/parts.ts';
import { momentOf, walk } from '../machines/models/walk.ts';
import { beaconWith, damaged } from '../support/cluster/beacons.ts';
import { envelopeOf, systemKey } from '../support/cluster/membership.ts';
import { toNodeWorld } from '../support/cluster/virtualNodeWorld.ts';

const actorsIn = (children: readonly ChildDefinition[]): readonly AnyDefinition[] =>
  children.flatMap(({ kind, definition }) => {
    if (kind === 'supervisor') return actorsIn(definition.children);
    return kind === 'actor' ? [definition] : [];
  });
const replication = actorsIn(defineReplicaSupervisor({ disk: {} } as ReplicaContext, () => {}).children);
const ledger = actorsIn(ledgerChildren(toNodeWorld(createVirtualWorld().world)));

const definitions: Readonly<Record<string, AnyDefinition>> = {
  ...Object.fromEntries(nodeActors),
  // A delivery has no effects, because its state is stored in a table row.
  delivery: anyDefinition(defineActor({ name: 'delivery', machine: deliveryMachine })),
  sampler: anyDefinition(sampler),
  ...Object.fromEntries(replication.map((definition) => [definition.name, definition])),
  ...Object.fromEntries(ledger.map((definition) => [definition.name, definition])),
};

// ── Placeholders ────────────────────────────────────────────────────────────

const nobody = { id: 'nobody', send: () => false, request: throwRequestUnavailable };
const noPool = {} as Pool<never, never>;

test('every statechart has an actor that provides exactly its placeholders', () => {
  const empty = toNodeWorld(createVirtualWorld().world, { membership: envelopeOf(), systemKey });
  const identity = { ...empty.identity, name: 'validator-1', cluster: 'lab' };
  const world = { ...empty, identity };
  // No actor runs the supervisor statechart, and a request handler runs that of a revocation.
  const run = Object.keys(allMachines).filter((name) => name !== 'supervisor' && name !== 'revocation');
  expect(Object.keys(definitions).sort()).toEqual(run.sort());
  for (const [name, definition] of Object.entries(definitions)) {
    const { actions, actors } = placeholdersOf(definition.machine);
    const others = {
      self: nobody,
      actor: () => nobody,
      pool: () => noPool,
      memory: new MemoStore(),
      idempotencyKey: async () => '',
    };
    const provided = Object.keys(definition.effects?.({ ...world, ...others, facts: new FactBoard() }) ?? {});
    expect(definition.machine, name).toBe(allMachines[name]);
    expect(provided.sort(), name).toEqual([...actions, ...actors].sort());
  }
});

test("the table of a node's children lists each actor under the name of its definition", () => {
  expect([...nodeActors.values()].map(({ name }) => name)).toEqual([...nodeActors.keys()]);
});

// ── States and steps of real nodes ──

/** The states that a machine has visited, and its steps as `before | event | after`. */
interface Seen {
  readonly states: Set<string>;
  readonly steps: Set<string>;
}
const domain = ['beacon', 'election', 'epoch', 'membership', 'resync'] as const;
const seen = new Map<string, Seen>(domain.map((name) => [name, { states: new Set(), steps: new Set() }]));

const stepText = (before: readonly string[], type: string, after: readonly string[]): string =>
  `${before} | ${type} | ${after}`;

/** Records the states and steps of a node's machines from its start. */
const watch = (system: System, node: string): void => {
  for (const [name, { states, steps }] of seen) {
    const id = `${node}/${name}`;
    if (!system.has(id)) continue;
    let at = momentOf(system.look(id) as unknown as AnyMachineSnapshot).at;
    for (const state of at) states.add(state);
    system.watch(id, (event, snapshot) => {
      const before = at;
      at = momentOf(snapshot as unknown as AnyMachineSnapshot).at;
      for (const state of at) states.add(state);
      steps.add(stepText(before, event.type, at));
    });
  }
};

const start = (cluster: SimulatedCluster, ...nodes: readonly string[]): void => {
  for (const node of nodes) {
    cluster.start(node);
    watch(cluster.system(node), node);
  }
};

/** Runs a node without a valid membership. */
const runUnconfigured = async (): Promise<void> => {
  const { world, clock, hub } = createVirtualWorld();
  const { cluster, name: node } = world.identity;
  const bus = hub.connect({ cluster, node, role: 'validator', clock: world.clock, random: world.random, verbs });
  const system = createNode({ world: toNodeWorld({ ...world, bus }), role: 'validator', onExit: () => {} });
  void system.start();
  watch(system, world.identity.name);
  await clock.advance(100);
  system.send(`${world.identity.name}/membership`, { type: 'operator.verify' });
  await clock.advance(100);
};

/** Runs a cluster through a takeover, a leader crash, the loss of all validators, partitions and a duplicate node. */
const runThroughFaults = async (): Promise<void> => {
  const cluster = await SimulatedCluster.create({ seed: 3, preset: 'lab', validators: 3 });
  const [lowest, middle, highest, device] = ['validator-1', 'validator-2', 'validator-3', 'device-1'] as const;
  const { holdDownMs, electionTimeoutMs, beaconTimeoutMs, epochDurationMs, maxLocalEpochs } = cluster.parameters;
  start(cluster, lowest, device);
  await cluster.clock.advance(10 * electionTimeoutMs);
  start(cluster, middle, highest);
  await cluster.clock.advance(4 * holdDownMs);
  // Both other validators become candidates when the leader dies. The higher-priority one replies, and the other waits.
  cluster.crash(highest);
  await cluster.clock.advance(2 * holdDownMs);
  void cluster.ask(middle, 'actor.send', { id: `${middle}/election`, event: { type: 'operator.stepDown' } });
  await cluster.clock.advance(2 * holdDownMs);
  // No validator is left, for longer than the device's holdover.
  cluster.crash(middle);
  cluster.crash(lowest);
  await cluster.clock.advance(beaconTimeoutMs + (maxLocalEpochs + 2) * epochDurationMs);
  start(cluster, lowest, middle, highest);
  await cluster.clock.advance(4 * holdDownMs);
  // During the partition there are two leaders. When it heals, one steps down.
  const heal = cluster.network.partition([highest], [lowest, middle, device]);
  await cluster.clock.advance(2 * holdDownMs);
  heal();
  await cluster.clock.advance(holdDownMs);
  // Its link fails again, and it waits instead of electing itself.
  const healAgain = cluster.network.partition([highest], [lowest, middle, device]);
  await cluster.clock.advance(holdDownMs);
  healAgain();
  await cluster.clock.advance(4 * holdDownMs);
  injectCorruptBeacon(cluster, highest);
  await cluster.clock.advance(beaconTimeoutMs);
  cluster.startCopy(device, 'copy');
  watch(cluster.system('copy'), device);
  await cluster.clock.advance(8_000);
  expect(cluster.failures).toEqual([]);
};

/** Injects a beacon with an unknown, corrupt configuration. */
const injectCorruptBeacon = (cluster: SimulatedCluster, head: string): void => {
  const config = cluster.facts(head).get(configFact) as FeatureConfig;
  const unknown = damaged({ ...config, configId: new Uint8Array(16) });
  cluster.inject(head, 'beacon.beacon', beaconWith(cluster, head, unknown));
};

/** Runs a cluster whose highest-priority validator cannot persist its term. */
const runWithFullDisk = async (): Promise<void> => {
  const diskBytes = (node: string): number => (node === 'validator-2' ? 0 : Number.POSITIVE_INFINITY);
  const cluster = await SimulatedCluster.create({ seed: 3, preset: 'lab', diskBytes });
  start(cluster, ...cluster.nodes);
  await cluster.clock.advance(4 * cluster.parameters.holdDownMs);
  expect(cluster.failures).toEqual([]);
};

beforeAll(async () => {
  await runUnconfigured();
  await runThroughFaults();
  await runWithFullDisk();
});

describe.each(domain)('%s', (name) => {
  test('nodes with the production effects reach every state', () => {
    const reached = [...(seen.get(name)?.states ?? [])];
    const inner = statesOf(definitions[name]?.machine as never).filter(
      ({ part }) => part.type === 'atomic' && !isTransient(part),
    );
    expect(inner.map(({ name: state }) => state).filter((state) => !reached.includes(state))).toEqual([]);
  });
});

test.each(domain.filter((name) => models[name] !== undefined))(
  'the model of %s predicts every step that nodes take',
  (name) => {
    const known = new Set(
      walk(models[name] as never).edges.map(({ before, event, after }) => stepText(before.at, event.type, after.at)),
    );
    expect([...(seen.get(name)?.steps ?? [])].filter((step) => !known.has(step))).toEqual([]);
  },
);
