/**
 * Runs a simulated cluster whose validators count events in a keyed actor, and checks that no acknowledged event is
 * lost. The simulated JetStream syncs as often as the generated server configuration tells a real one to.
 */
import { assign, createMachine, setup } from 'xstate';
import { natsConfig } from '../../../bus/nats/serverConfig.ts';
import { actor, defineActor, keyed, task } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { type Invariant, invariants, runScenario, type Scenario } from '../../../simulation/index.ts';
import { livenessInvariants } from '../../../simulation/invariants/liveness.ts';
import { MemoryBroker } from '../broker/broker.ts';
import { MemoryBrokerServer } from '../broker/brokerServer.ts';

/** How often nats-server syncs by default. */
const defaultSyncIntervalMs = 120_000;

const syncsEveryWrite = (): boolean =>
  /^ *sync_interval: always$/m.test(natsConfig({ cluster: 'sim', users: [], storeDirectory: 'jetstream' }));

const meter = defineActor({
  name: 'meter',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
  replies: { add: ({ context }) => context.count },
});

const defineFeeder = (onCounted: (node: string, count: number) => void) =>
  defineActor({
    name: 'feeder',
    machine: setup({ actors: { add: task<void>() } }).createMachine({
      initial: 'resting',
      states: {
        resting: { after: { 1000: 'adding' } },
        adding: { invoke: { src: 'add', onDone: 'resting', onError: 'resting' } },
      },
    }),
    effects: (world) => ({
      add: async () => {
        const result = await world.actor(meter, world.identity.name).request({ type: 'add' }, { withinMs: 3_000 });
        if (result.outcome === 'handled') onCounted(world.identity.name, Number(result.reply));
      },
    }),
  });

/** @param isSynced whether the servers sync a write before they acknowledge it */
export const runWithApplication = (scenario: Scenario, isSynced = syncsEveryWrite()) => {
  let server: MemoryBrokerServer | undefined;
  let report = (_description: string, _node?: string): void => {};
  const brokers = new Map<string, MemoryBroker>();
  const counts = new Map<string, number>();
  const feeder = defineFeeder((node, count) => {
    if (count <= (counts.get(node) ?? 0)) report(`counted ${counts.get(node)}, then ${count}`, node);
    counts.set(node, count);
  });

  const acknowledgedIsOnDisk: Invariant = {
    promise: 'an acknowledged event survives a power cut, and the application continues',
    watch: ({ cluster, nowMs, operator }, reportViolation) => {
      const jetStream = new MemoryBrokerServer(cluster.clock, createSeededRandom(scenario.seed));
      server = jetStream;
      report = reportViolation;
      let syncedSequences = new Map<string, number>();
      let syncedAtMs = 0;
      let countsWhenHealed = new Map<string, number>();
      return {
        look: () => {
          if (nowMs() - syncedAtMs < defaultSyncIntervalMs) return;
          syncedAtMs = nowMs();
          syncedSequences = new Map([...jetStream.streams].map(([name, log]) => [name, log.state().lastSeq]));
        },
        entry: (entry) => {
          if (entry.type !== 'fault' || entry.phase !== 'begins' || entry.value.type !== 'powerCut') return;
          const { nodes } = entry.value;
          // A replica that keeps its power keeps the unsynced writes too.
          if (!operator.validators.every((node) => nodes.includes(node))) return;
          for (const [name, log] of isSynced ? [] : jetStream.streams)
            jetStream.streams.set(name, log.copyUpTo(syncedSequences.get(name) ?? 0));
          jetStream.crash();
        },
        healed: () => {
          countsWhenHealed = new Map(counts);
        },
        missing: () => {
          const stalled = operator.validators.find((node) => counts.get(node) === countsWhenHealed.get(node));
          return stalled && `the keyed actor of ${stalled} handles no events`;
        },
      };
    },
  };

  return runScenario(scenario, {
    watched: [...invariants, ...livenessInvariants, acknowledgedIsOnDisk],
    actors: ({ role }) => (role === 'validator' ? [keyed(meter), actor(feeder)] : []),
    broker: (node, clock) => {
      if (server === undefined) throw new Error('the invariants must start before the nodes');
      brokers.get(node)?.close();
      brokers.set(node, new MemoryBroker(server, clock));
      return brokers.get(node);
    },
  });
};
