// @module-tag slow

import { describe, expect, test } from 'vitest';
import {
  clockFact,
  clusterNow,
  holdoverEpochsFact,
  isResyncForcedFact,
  timeRequestFact,
} from '../../../actors/facts.ts';
import { epoch } from '../../../actors/time/epoch.ts';
import type { NodeActorWorld } from '../../../actors/world.ts';
import type { AnyDefinition, EffectsOf, Log } from '../../../index.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import type { LogFields } from '../../../runtime/world/world.ts';
import { runScenario, SimulatedCluster } from '../../../simulation/index.ts';
import { refusedReplays, soonResynchronized } from '../../../simulation/invariants/time.ts';
import { scenarioNamed } from '../../../simulation/scenarios.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

const nodeName = 'device-1';
/** A lab cluster whose device has been cut off for a while. */
const cutOff = async (forMs: (epochMs: number) => number) => {
  const cluster = await startSimulatedCluster({ seed: 11, validators: 3 });
  const heal = cluster.network.partition([nodeName], ['validator-1', 'validator-2', 'validator-3']);
  await cluster.clock.advance(cluster.parameters.beaconTimeoutMs + forMs(cluster.parameters.epochDurationMs));
  return { cluster, heal, facts: cluster.facts(nodeName) };
};

describe('a device in holdover', () => {
  test('counts up to the limit, then asks every validator, and resynchronises within one beacon', async () => {
    const { cluster, heal, facts } = await cutOff((epochMs) => 5 * epochMs);
    expect(facts.get(clockFact)?.synchronized).toBe(false);
    expect(facts.get(holdoverEpochsFact)).toBe(5);
    expect(facts.get(isResyncForcedFact)).toBe(false);
    expect(cluster.epochNow(nodeName)).toBe(cluster.epochNow('validator-3'));

    await cluster.clock.advance(2 * cluster.parameters.epochDurationMs);
    expect(facts.get(isResyncForcedFact)).toBe(true);
    const asked = new Set<string>();
    cluster.listen(({ subject, to }) => void (subject.endsWith('.resync.request') && asked.add(to)));
    await cluster.clock.advance(30_000);
    expect([...asked].sort()).toEqual(['validator-1', 'validator-2', 'validator-3']);
    expect(facts.get(timeRequestFact)).toBeGreaterThan(5);
    heal();
    await cluster.clock.advance(cluster.parameters.beaconIntervalMs);
    expect(facts.get(clockFact)?.synchronized).toBe(true);
    expect(facts.get(isResyncForcedFact)).toBe(false);
    expect(facts.get(timeRequestFact)).toBe(0);
  });

  test('asks each of many validators in turn, even while waiting for another', async () => {
    const cluster = await startSimulatedCluster({ seed: 11, validators: 5 });
    const validators = cluster.nodes.filter((name) => name !== nodeName);
    cluster.network.partition([nodeName], validators);
    const asked: string[] = [];
    cluster.listen(({ from, subject, to }) => {
      const isForced = cluster.facts(nodeName).get(isResyncForcedFact) === true;
      if (isForced && from === nodeName && subject.endsWith('.resync.request') && asked.at(-1) !== to) asked.push(to);
    });
    await cluster.clock.advance(50_000);
    expect(asked.slice(0, 5)).toEqual(validators.toReversed());
  });

  test('continues its holdover count when its epoch actor is killed', async () => {
    const { cluster, facts } = await cutOff((epochMs) => 3 * epochMs);
    const killed = cluster.killActor(nodeName, 'epoch');
    await cluster.clock.advance(4 * cluster.parameters.epochDurationMs);
    expect(await killed).toBe(true);
    expect(facts.get(holdoverEpochsFact)).toBe(7);
    expect(facts.get(isResyncForcedFact)).toBe(true);
    expect(cluster.epochNow(nodeName)).toBe(cluster.epochNow('validator-3'));
  });
});

describe('holdover reporting', () => {
  const actions = new Set(['beacons_lost', 'counting_alone', 'resync_forced', 'beacons_back']);

  test('the log reports the loss, each epoch and the recovery once, and the metrics agree', async () => {
    const lines: (LogFields & { readonly action: string })[] = [];
    const note = (action: string, fields?: LogFields) =>
      void (actions.has(action) && lines.push({ action, ...fields }));
    const log: Log = { ...silentLog, info: note, warn: note, error: note, child: () => log };
    const cluster = await SimulatedCluster.create({
      seed: 11,
      preset: 'lab',
      log: (name) => (name === nodeName ? log : silentLog),
    });
    const metrics = (node: string) =>
      Object.fromEntries(cluster.metrics(node).flatMap(({ name, value }) => [[name, value]]));
    cluster.startAll();
    await cluster.clock.advance(20_000);
    const { beaconTimeoutMs, epochDurationMs, beaconIntervalMs } = cluster.parameters;
    const heal = cluster.network.partition([nodeName], ['validator-1', 'validator-2']);
    await cluster.clock.advance(beaconTimeoutMs + 2 * epochDurationMs);
    expect(metrics(nodeName)).toMatchObject({ synchronized: 0, epochs_alone: 2, epochs_alone_allowed: 5, leads: 0 });
    await cluster.clock.advance(7 * epochDurationMs);
    heal();
    await cluster.clock.advance(beaconIntervalMs);
    const { head, epoch, term } = cluster.facts(nodeName).get(clockFact) ?? {};
    expect(lines).toEqual([
      { action: 'beacons_lost', epochs: 0, allowed: 5 },
      ...[1, 2, 3, 4, 5].map((epochs) => ({ action: 'counting_alone', epochs, allowed: 5 })),
      { action: 'resync_forced', epochs: 6, allowed: 5 },
      { action: 'beacons_back', head, epoch },
    ]);
    const after = metrics(nodeName);
    expect(after).toMatchObject({ synchronized: 1, epochs_alone: 0, beacon_losses_total: 1, epoch, term });
    expect(Math.abs(after.clock_skew_seconds ?? Number.NaN)).toBeLessThan(0.01);
    expect(metrics(head ?? '')).toMatchObject({ leads: 1, clock_skew_seconds: 0, epoch, term });
  });
});

/** Returns the maximum difference between the nodes' clocks in ms. */
const skewMs = (cluster: SimulatedCluster): number => {
  const times = cluster.nodes.map((node) => {
    const clock = cluster.clockOf(node)!;
    return clusterNow({ clock, facts: cluster.facts(node) });
  });
  return Math.max(...times) - Math.min(...times);
};

test('after 150 s of holdover with up to 100 ppm of drift, clocks are within 20 ms', { timeout: 120_000 }, async () => {
  const skews: number[] = [];
  for (let seed = 1; seed <= 4; seed += 1) {
    const cluster = await startSimulatedCluster(
      {
        seed,
        preset: 'field',
        driftPpm: 100,
        network: { loss: 0, delayMs: 1, jitterMs: 2, duplication: 0 },
      },
      180_000,
    );
    cluster.network.partition(...cluster.nodes.map((node) => [node]));
    await cluster.clock.advance(150_000);
    skews.push(skewMs(cluster));
  }
  expect(Math.max(...skews)).toBeLessThanOrEqual(20);
});

describe('the simulation detects a violated invariant', () => {
  const violationsOf = async (name: string, change: Partial<typeof epoch> & object) => {
    const replace = (definition: AnyDefinition) =>
      definition.name === 'epoch' ? anyDefinition({ ...epoch, ...change }) : definition;
    const { violations } = await runScenario(scenarioNamed(name), { replace });
    return new Set(violations.map(({ promise }) => promise));
  };

  test('when a node receives beacons but never requests the time', async () => {
    const effects: typeof epoch.effects = (world) => {
      const original = epoch.effects?.(world) as EffectsOf<typeof epoch.machine>;
      const isFaultActive = () => world.clock.elapsed() > (world as NodeActorWorld).config.startedAtMs + 60_000;
      return { ...original, requestTime: (...all) => (isFaultActive() ? undefined : original.requestTime(...all)) };
    };
    expect(await violationsOf('alone', { effects })).toContain(soonResynchronized.promise);
  });

  test('when a validator does not remember nonces', async () => {
    const receives: typeof epoch.receives = (world) => ({
      ...epoch.receives?.(world),
      'resync.request': (message, snapshot) =>
        epoch.receives?.({ ...world, memory: new MemoStore() })['resync.request']?.(message, snapshot),
    });
    expect(await violationsOf('lossy', { receives })).toContain(refusedReplays.promise);
  });
});
