/** When a device restarts for signed parameters. It has real files and a virtual clock. */
// @module-tag slow
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { membersFact } from '../../../actors/facts.ts';
import { currentSnapshot, indexedMembers, loadSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { ParameterFollower } from '../../../cluster/checks/parameters.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { extractAdminProof, readAdministrator } from '../../../cluster/files/nextMembership.ts';
import { readFilesToStart } from '../../../cluster/files/nodeFiles.ts';
import { saveMembership } from '../../../cluster/membership/savedMembership.ts';
import type { HealthCheck } from '../../../protocol/health.ts';
import { signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot } from '../../../protocol/membership/successor.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { writeCluster } from '../../support/cluster/clusterFiles.ts';
import { TestNode } from '../../support/cluster/testNode.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const hourMs = 3_600_000;

/** Starts the third of three devices. */
const startDevice = async (existingDir?: string) => {
  const dir = existingDir ?? join(temporaryDirectory(), 'lab');
  if (existingDir === undefined) await writeCluster(dir, { devices: 3 });
  const paths = clusterPaths(dir);
  const files = await readFilesToStart(paths.node('device-3'));
  const { clock, facts, world } = new TestNode('device-1');
  let { snapshot } = files;
  const adopt = (membership: unknown): void => {
    ({ snapshot } = loadSnapshot({
      ...world,
      config: { ...world.config, ...files.config, parameters: files.parameters, membership },
    }));
    facts.state(membersFact, indexedMembers(snapshot));
  };
  adopt(files.envelope);
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const restart = vi.fn();
  const faults: HealthCheck[] = [];
  const follower = new ParameterFollower({
    files,
    world,
    system: { facts, memory: world.memory },
    checks: () => faults,
    restart,
    signal: stop.signal,
  });
  return {
    dir,
    faults,
    nodeDir: files.dir,
    parameters: files.parameters,
    restart,
    save: () => saveMembership(files, currentSnapshot(world)!),
    problem: () => follower.checks()[0]?.reason,
    sign: (parameters: Record<string, unknown>, hasBindingParameters = true): void => {
      const settings = { preset: 'lab', parameters, hasBindingParameters };
      const signer = nkeySigner(readAdministrator(paths.key('admin')).seed);
      const proof = extractAdminProof(paths.membership, files.envelope);
      adopt(signSnapshot(nextSnapshot(snapshot, snapshot.genesisMs, { settings }), proof, signer));
    },
    advance: (ms: number) => clock.advance(ms),
    /** Advances in steps, because the follower reads real files between its timers. */
    advanceUntil: (isDone: () => boolean) =>
      expect.poll(() => clock.advance(10_000).then(isDone), { interval: 5 }).toBe(true),
  };
};

test('a device restarts in its slot, once for two changes, and not again afterwards', async () => {
  const device = await startDevice();
  await device.advance(hourMs);
  device.sign({ gossipFanout: 2 });
  await device.advance(999);
  device.sign({ gossipFanout: 2, epochTolerance: 3 });
  expect(device.problem()).toMatch(/older values of the parameters epochTolerance, gossipFanout/);
  expect(device.restart).not.toHaveBeenCalled();
  await device.advanceUntil(() => device.restart.mock.calls.length > 0);
  device.sign({ gossipFanout: 2, epochTolerance: 3 });
  await device.advance(hourMs);
  expect(device.restart).toHaveBeenCalledOnce();
  const restarted = await startDevice(device.dir);
  expect([restarted.parameters.epochTolerance, restarted.problem()]).toEqual([3, undefined]);
});

test('a device that has just booted does not wait for its slot', async () => {
  const { advance, restart, sign } = await startDevice();
  sign({ gossipFanout: 2 });
  await advance(0);
  await expect.poll(() => restart).toHaveBeenCalledOnce();
});

test('a change that is undone in time causes no restart, but the next one does', async () => {
  const { advance, advanceUntil, problem, restart, sign } = await startDevice();
  await advance(hourMs);
  sign({ gossipFanout: 2 });
  sign({});
  await advance(hourMs);
  expect([restart.mock.calls, problem()]).toEqual([[], undefined]);
  sign({ gossipFanout: 2 });
  await advanceUntil(() => restart.mock.calls.length > 0);
});

test.each<[string, Record<string, unknown>, boolean, unknown]>([
  ['not binding', { gossipFanout: 2 }, false, undefined],
  ["one machine's limit", { storeFileMb: 99 }, true, undefined],
  ['read live', { matRegion: 'north', matTtlMs: 1_000, onlyMeasuredKeys: true }, true, undefined],
  ['known only to a later version', { futureLimit: 1 }, true, undefined],
  ['out of range', { gossipFanout: 999 }, true, expect.stringContaining('invalid')],
  ['another epoch duration', { epochDurationMs: 9_000 }, true, expect.stringContaining('invalid')],
])('a device does not restart for a value that is %s', async (_, parameters, isBinding, expectedProblem) => {
  const { advance, problem, restart, sign } = await startDevice();
  sign(parameters, isBinding);
  await advance(hourMs);
  expect([restart.mock.calls, problem()]).toEqual([[], expectedProblem]);
});

test('a device keeps running until its disk has space and its files are readable', async () => {
  const { advanceUntil, faults, nodeDir, problem, restart, sign } = await startDevice();
  const file = join(nodeDir, 'isochron.json');
  const text = readFileSync(file, 'utf8');
  writeFileSync(file, '{');
  faults.push({ name: 'disk', ready: false, reason: 'the disk is full' });
  sign({ gossipFanout: 2 });
  await advanceUntil(() => /cannot restart: .*isochron\.json/.test(problem() ?? ''));
  writeFileSync(file, text);
  await advanceUntil(() => /cannot restart: the disk is full/.test(problem() ?? ''));
  expect(restart).not.toHaveBeenCalled();
  faults.pop();
  await advanceUntil(() => restart.mock.calls.length > 0);
});

test('a device starts despite invalid signed values, so that it can receive their correction', async () => {
  const device = await startDevice();
  device.sign({ gossipFanout: 999 });
  device.save();
  const rebooted = await startDevice(device.dir);
  expect([rebooted.parameters, rebooted.problem()]).toEqual([device.parameters, expect.stringContaining('invalid')]);
  rebooted.sign({ gossipFanout: 2 });
  await rebooted.advanceUntil(() => rebooted.restart.mock.calls.length > 0);
});
