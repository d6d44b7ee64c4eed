/** Tests the liveness invariants and faults at protocol steps, with regression tests for the stalls that they found. */
// @module-tag slow
import { expect, test } from 'vitest';
import type { LedgerStatus } from '../../protocol/ledger/verbs.ts';
import {
  parseScenario,
  runScenario,
  type ScenarioInput,
  SimulatedCluster,
  type TraceEntry,
} from '../../simulation/index.ts';
import { livenessInvariants } from '../../simulation/invariants/liveness.ts';
import { protocolSteps } from '../../simulation/steps.ts';
import { Watch } from '../../simulation/watch.ts';
import { ask } from '../support/cluster/tokens.ts';

type Faults = NonNullable<ScenarioInput['faults']>;

const scenarioOf = (faults: Faults, more: ScenarioInput = {}) =>
  parseScenario({ liveness: true, validators: 3, devices: 0, durationMs: 1, faults, ...more });

/** Asserts that no invariant is violated, and returns the faults that the interrupts caused. */
const survives = async (faults: Faults, more: ScenarioInput = {}): Promise<readonly string[]> => {
  const caused: string[] = [];
  const onEntry = (entry: TraceEntry): void => {
    if (entry.type === 'fault' && entry.phase === 'begins' && entry.value.type !== 'interrupt')
      caused.push(`${entry.value.type} ${entry.node}`);
  };
  expect((await runScenario(scenarioOf(faults, more), { onEntry })).violations).toEqual([]);
  return caused;
};

const interrupt = { type: 'interrupt', atMs: 20_000, forMs: 80_000 } as const;

test.each([
  ['ledger.round:commit:reply', 'isolate', ['partition *']],
  ['ledger.round:commit', 'crashReceiver', ['crash validator-2']],
  ['ledger.round:commit:reply', 'powerCut', ['crash validator-1', 'crash validator-2', 'crash validator-3']],
  // The leader has stored the next validator set, but not the block that introduces it.
  ['write:ledger.set', 'crash', ['crash validator-3']],
] as const)('the ledger continues after a round is interrupted at %s by %s', async (step, effect, caused) => {
  expect(await survives([{ ...interrupt, step, effect }])).toEqual(caused);
});

test('a validator that missed a block changing the validator set votes on the next block', async () => {
  await survives([{ ...interrupt, forMs: 15_000, step: 'ledger.round:decided', effect: 'lose' }]);
});

test("a validator's ledger is restarted after its supervisor is killed", async () => {
  await survives([{ type: 'killActor', atMs: 10_000, node: 'validator-1', actor: 'chain' }]);
});

test('the cluster recovers when a validator that led alone with a fast clock has to follow a later term', async () => {
  await survives(
    [
      { type: 'stepClock', atMs: 5_000, node: 'validator-1', byMs: 3_600_000 },
      { type: 'partition', atMs: 5_000, forMs: 30_000, groups: [['validator-1'], ['validator-2']] },
      { type: 'crash', atMs: 5_000, forMs: 1_000, node: 'validator-1' },
      // Both restart together, so validator-2 wins by priority before it can learn the other's time.
      { type: 'crash', atMs: 34_000, forMs: 2_000, node: 'validator-1' },
      { type: 'crash', atMs: 34_000, forMs: 2_000, node: 'validator-2' },
    ],
    { validators: 2 },
  );
});

test('validators that have been locked on an outdated block for minutes commit it after a restart', async () => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', devices: 0, ledger: true });
  const heights = async (): Promise<readonly number[]> => [
    (await ask<LedgerStatus>(cluster, 'validator-1', 'ledger.status', {})).height,
    (await ask<LedgerStatus>(cluster, 'validator-2', 'ledger.status', {})).height,
  ];
  const heal = cluster.onStep(({ name }) => name === 'ledger.round:commit:reply');
  cluster.startAll();
  await cluster.clock.advance(12_000);
  expect(await heights()).toEqual([0, 0]);
  for (const node of cluster.nodes) {
    expect(cluster.store(node).get('ledger.votes')).toMatchObject({ lock: { block: expect.anything() } });
    cluster.crash(node);
  }
  heal();
  await cluster.clock.advance(600_000);
  cluster.startAll();
  await cluster.clock.advance(15_000);
  // The chain contains the locked block and a block that records the new term.
  expect(await heights()).toEqual([2, 2]);
});

test.each([
  ['election', 'the validators follow one leader'],
  ['beacon', 'all nodes are synchronised and in the same epoch'],
  ['keyRotation', 'validators and devices derive the keys of a new epoch'],
  ['mat', 'every validator issues a token that all validators accept'],
  ['gossip', 'a revocation reaches every validator'],
  ['membership', 'a membership change reaches every node'],
  ['ledger', 'every validator has a new ledger block'],
])('stopping the %s actor violates the invariant that %s', async (actor, promise) => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'field', ledger: true });
  const watch = new Watch(cluster, { watched: livenessInvariants });
  watch.startAll();
  await cluster.clock.advance(1_000);
  for (const node of ['validator-1', 'validator-2'])
    if (node === 'validator-1' || actor === 'beacon' || actor === 'election')
      await ask(cluster, node, 'supervisor.stop', { id: `${node}/${actor}` });
  await cluster.clock.advance(20_000);
  await watch.awaitRecovery();
  expect(watch.violations.map((violation) => violation.promise)).toContain(`after all faults, ${promise}`);
});

test('every message and write of a busy cluster is listed as a protocol step', async () => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'field', validators: 3, ledger: true });
  const steps = new Set<string>();
  cluster.onStep(({ name }) => {
    steps.add(name);
    return false;
  });
  const watch = new Watch(cluster, { watched: livenessInvariants });
  watch.startAll();
  await cluster.clock.advance(35_000);
  cluster.crash('validator-3');
  await cluster.clock.advance(30_000);
  watch.start('validator-3');
  await watch.awaitRecovery();
  expect(watch.violations).toEqual([]);
  const ofChecks = /^ledger\.(status|show)/;
  expect([...steps].filter((step) => !protocolSteps.includes(step) && !ofChecks.test(step))).toEqual([]);
});
