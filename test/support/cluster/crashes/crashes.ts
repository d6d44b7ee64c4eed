/**
 * Crashes each actor of a node in each of its states. A first run of a situation records the states that it reaches.
 * The simulation is deterministic, so one further run per state can kill the actor at the moment it enters that state.
 */
import { expect } from 'vitest';
import type { StateValue } from 'xstate';
import { isDeliveringSharesFact } from '../../../../actors/facts.ts';
import { ignoreIsochronError } from '../../../../protocol/errors.ts';
import type { HardwareStatus } from '../../../../protocol/radio/verbs.ts';
import type { TreeNode } from '../../../../protocol/supervisor/verbs.ts';
import { flattenTree } from '../../../../runtime/observability/health.ts';
import type { SimulatedCluster } from '../../../../simulation/index.ts';
import type { Situation } from './situations.ts';
import { Stage } from './stage.ts';

export interface CrashPoint {
  readonly node: string;
  readonly actor: string;
  /** The path of a leaf state, such as `leading.idle`. */
  readonly state: string;
}

export const pointText = ({ node, actor, state }: CrashPoint): string => `${node}/${actor} in ${state}`;

const leafStates = (value: StateValue = ''): readonly string[] =>
  typeof value === 'string'
    ? [value]
    : Object.entries(value).flatMap(([key, inner]) => leafStates(inner).map((leaf) => `${key}.${leaf}`));

const listActors = (cluster: SimulatedCluster, node: string): readonly TreeNode[] =>
  flattenTree(cluster.system(node).tree()).filter(
    ({ actor, children }) => children.length === 0 && actor !== 'recentDeliveries',
  );

/** Reports the state of every actor when the stage is armed or its node starts, and after each event. */
const observeStates = (stage: Stage, visit: (point: CrashPoint) => void): void => {
  stage.onNode = (node) => {
    const system = stage.cluster.system(node);
    for (const { id, actor } of listActors(stage.cluster, node)) {
      const report = (value: unknown): void => {
        if (!stage.isArmed || value === undefined) return;
        for (const state of leafStates(value as StateValue)) visit({ node, actor, state });
      };
      system.watch(id, (_event, { value }) => report(value));
      const view = system.child(id).current?.unit?.look?.();
      if (!(view instanceof Promise)) report(view?.value);
    }
  };
};

/** Returns a function that lists the requests that have been sent to a node so far and are still unanswered. */
const trackRequests = (cluster: SimulatedCluster, node: string): (() => readonly string[]) => {
  const pending = new Map<string, string>();
  cluster.listen(({ from, to, subject, reply }, delaysMs) => {
    if (from === node) pending.delete(subject);
    if (to === node && reply !== undefined && delaysMs.length > 0) pending.set(reply, `${subject} ${reply}`);
  });
  return () => [...pending.values()];
};

/** Keeps a slow request pending on a sampler, because no other node ever sends it one. */
const keepSamplerBusy = (stage: Stage, node: string): void => {
  const { cluster } = stage;
  if (cluster.isRunning(node))
    void cluster.ask(node, 'hardware.capture', { durationMs: 1_000 }).catch(ignoreIsochronError);
  cluster.clock.after(500, () => keepSamplerBusy(stage, node));
};

/** Checks the simulator's safety and liveness invariants, and the actors that those do not cover. */
const expectWorkResumes = async (stage: Stage): Promise<void> => {
  const { cluster, watch } = stage;
  stage.isArmed = false;
  const healedInEpoch = Math.max(...cluster.nodes.map((node) => cluster.epochNow(node)));
  await watch.awaitRecovery();
  await stage.wait(cluster.parameters.epochDurationMs);
  watch.end();
  expect(watch.violations).toEqual([]);
  for (const node of cluster.nodes) {
    const actors = listActors(cluster, node);
    expect(actors.filter(({ status }) => status !== 'running')).toEqual([]);
    expect(cluster.facts(node).get(isDeliveringSharesFact)).not.toBe(false);
    if (!actors.some(({ actor }) => actor === 'sampler')) continue;
    expect((await stage.ask<HardwareStatus>(node, 'hardware.status')).epoch).toBeGreaterThan(healedInEpoch);
  }
};

/** Runs a situation without a crash, and returns the states that it reaches. */
export const findCrashPoints = async ({ options, run }: Situation): Promise<readonly CrashPoint[]> => {
  const stage = await Stage.create(options);
  const points = new Map<string, CrashPoint>();
  observeStates(stage, (point) => points.set(pointText(point), point));
  await run(stage);
  await expectWorkResumes(stage);
  return [...points.values()];
};

/**
 * Runs a situation, kills one actor in one state, and checks the outcome.
 * @returns the requests that were pending at the crash
 */
export const crashAt = async ({ options, run }: Situation, target: CrashPoint): Promise<readonly string[]> => {
  const stage = await Stage.create(options);
  const { cluster } = stage;
  const unanswered = trackRequests(cluster, target.node);
  let pendingAtCrash: readonly string[] | undefined;
  let hasRestarted = (): boolean => false;
  observeStates(stage, (point) => {
    if (pendingAtCrash !== undefined || pointText(point) !== pointText(target)) return;
    pendingAtCrash = unanswered();
    const child = cluster.system(point.node).child(`${point.node}/${point.actor}`);
    const { incarnation } = child;
    hasRestarted = () => child.incarnation > incarnation;
    child.kill('test');
  });
  if (target.actor === 'sampler') keepSamplerBusy(stage, target.node);
  await run(stage);
  await expectWorkResumes(stage);
  expect(hasRestarted(), 'the actor was crashed and restarted').toBe(true);
  expect(
    unanswered().filter((request) => pendingAtCrash?.includes(request)),
    'unanswered requests',
  ).toEqual([]);
  return pendingAtCrash ?? [];
};
