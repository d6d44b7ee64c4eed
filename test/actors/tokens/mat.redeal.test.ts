/**
 * Redealing the group key in a cluster directory, and how long the old key stays valid. It uses real files but no
 * processes.
 */

import { copyFileSync, readFileSync, renameSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { acceptedGroupKeys, updateGroupKeys } from '../../../actors/tokens/groupKeys.ts';
import { prepareChange } from '../../../cli/commands/membership/signing.ts';
import { directoryChecks } from '../../../cli/doctor/directory.ts';
import {
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readNkey,
} from '../../../cluster/files/clusterFiles.ts';
import { type CreatedCluster, makeCluster } from '../../../cluster/files/makeCluster.ts';
import { prepareMembershipFiles, updatedServerFile } from '../../../cluster/files/membershipFiles.ts';
import { nodePaths, readNodeFiles } from '../../../cluster/files/nodeFiles.ts';
import { loadCluster } from '../../../cluster/files/readCluster.ts';
import { readServerFile } from '../../../cluster/files/servers/serverFile.ts';
import { writeFilesAtomic } from '../../../cluster/files/write.ts';
import { buildNodeIdentity } from '../../../cluster/world.ts';
import { createClock, fact } from '../../../index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { decodeAdminBundle } from '../../../protocol/membership/sign.ts';
import { withoutMember } from '../../../protocol/membership/successor.ts';
import { parseParameters } from '../../../protocol/parameters.ts';
import { readShareHeader } from '../../../protocol/tokens/groupKey.ts';
import { FactBoard } from '../../../runtime/core/messaging/facts.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { signFields } from '../../support/cluster/signing.ts';
import { commandContext } from '../../support/commandContext.ts';
import { wrongClock } from '../../support/faults/clocks.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const clock = createClock();
const random = createRandom();
const nats = { url: 'nats://127.0.0.1:4999', websocketPort: 5999 };
/** Redeals the key as `isochron mat redeal` does while the cluster is stopped. */
const redeal = async (dir: string, threshold?: number, nowMs = clock.now()) => {
  const files = readClusterFiles(dir);
  const currentMembership = readClusterMembership(files);
  const { snapshot: stored } = currentMembership;
  const membership = { files, currentMembership, stored, connection: undefined, time: undefined };
  const context = { ...commandContext().context, random, clock: wrongClock(clock, nowMs - clock.now()) };
  const next = await prepareChange(context, membership, { type: 'redeal', threshold });
  const { drafts, envelope, routeSecret, snapshot } = next;
  writeFilesAtomic(files.dir, [
    ...drafts,
    ...prepareMembershipFiles(files.dir, snapshot, envelope, drafts, routeSecret),
  ]);
  return { seq: snapshot.seq, groupKey: toHex(snapshot.groupKey), ...next.plan.secrets };
};
const shareIn = async (dir: string, node: string) =>
  readShareHeader((await readNodeFiles(clusterPaths(dir).node(node))).groupShare ?? new Uint8Array());

describe('mat redeal', () => {
  let made: CreatedCluster;
  beforeEach(async () => {
    const dir = join(temporaryDirectory(), 'lab');
    made = await makeCluster({ dir, validators: 3, devices: 1, preset: 'lab', nats }, clock, random);
  });

  it('gives every validator a share of a new key, and every node the matching membership', async () => {
    const { dir } = made;
    const before = await shareIn(dir, 'validator-1');
    const redealt = await redeal(dir);
    expect(redealt).toMatchObject({ seq: 2, threshold: 2 });
    // This verifies that all shares, memberships and keys are consistent.
    const { snapshot } = await loadCluster(dir);
    expect(toHex(snapshot.groupKey)).toBe(redealt.groupKey);
    expect(redealt.groupKey).not.toBe(toHex(before.groupKey));
    expect(statSync(nodePaths(clusterPaths(dir).node('validator-1')).matShare).mode & 0o777).toBe(0o600);
  });

  it('keeps the threshold unless another one is given', async () => {
    const { dir } = made;
    await redeal(dir, 3);
    await redeal(dir);
    expect((await shareIn(dir, 'validator-2')).threshold).toBe(3);
    await expect(redeal(dir, 4)).rejects.toMatchObject({ status: 400 });
  });

  it('renews an expired administrator authorisation if the system key is present, as doctor advises', async () => {
    const { dir } = made;
    const later = wrongClock(clock, 366 * 24 * 3_600_000);
    const check = async () => (await directoryChecks(dir, undefined, later)).find(({ name }) => name === 'membership');
    expect(await check()).toMatchObject({ status: 'fail', detail: expect.stringContaining('membership renew') });
    const systemKey = clusterPaths(dir).key('system');
    renameSync(systemKey, `${systemKey}.away`);
    await expect(redeal(dir, undefined, later.now())).rejects.toThrow(/system\.nk: expected the system key/);
    renameSync(`${systemKey}.away`, systemKey);
    const proof = () => decodeAdminBundle(readFileSync(clusterPaths(dir).adminBundle, 'utf8')).adminProof.payload;
    const ended = proof();
    await redeal(dir, undefined, later.now());
    expect(await check()).toMatchObject({ status: 'ok' });
    expect(proof()).not.toBe(ended);
  });

  it('reaches a remote validator through the membership alone, which it verifies at startup', async () => {
    const paths = clusterPaths(made.dir);
    const elsewhere = join(temporaryDirectory(), 'validator-3');
    renameSync(paths.node('validator-3'), elsewhere);
    const { groupKey } = await redeal(made.dir);
    copyFileSync(paths.membership, nodePaths(elsewhere).membership);
    const { groupShare } = await readNodeFiles(elsewhere);
    expect(toHex(readShareHeader(groupShare ?? new Uint8Array()).groupKey)).toBe(groupKey);
    expect(readFileSync(nodePaths(elsewhere).matShare)).toEqual(Buffer.from(groupShare ?? []));
  });

  it('is advised by doctor while a removed validator can still sign', async () => {
    const files = readClusterFiles(made.dir);
    const currentMembership = readClusterMembership(files);
    const admin = readNkey(clusterPaths(made.dir).key('admin'));
    const change = withoutMember(currentMembership.snapshot, 'validator-3');
    const { envelope, snapshot } = signFields({ files, currentMembership, admin, nowMs: clock.now() }, change);
    writeFilesAtomic(files.dir, prepareMembershipFiles(files.dir, snapshot, envelope));
    const check = async () =>
      (await directoryChecks(made.dir, undefined, clock)).find(({ name }) => name === 'validator-3');
    expect(await check()).toMatchObject({
      status: 'warn',
      detail: expect.stringContaining('its key share can still sign'),
    });
    await redeal(made.dir);
    expect(await check()).toBeUndefined();
  });

  it('gives the remaining servers a route secret that a removed validator does not know', async () => {
    const dir = join(temporaryDirectory(), 'site');
    const servers = [1, 2, 3].map((at) => ({
      url: `tls://v${at}.example.com:4222`,
      websocketPort: 5222,
      routePort: 6222,
    }));
    const own = { url: 'tls://v1.example.com:4222', websocketPort: 5222, servers };
    await makeCluster({ dir, validators: 3, devices: 0, preset: 'lab', nats: own }, clock, random);
    const nodeOf = (name: string) => clusterPaths(dir).node(name);
    const elsewhere = await readNodeFiles(nodeOf('validator-2'));
    const before = readServerFile(nodeOf('validator-2'))!;
    // A backup for recovery-key custodians contains no node keys.
    for (const name of ['validator-1', 'validator-2', 'validator-3']) rmSync(nodePaths(nodeOf(name)).kexKey);
    await redeal(dir);
    const secretOf = (name: string) => readServerFile(nodeOf(name))?.routes.secret;
    const { snapshot } = readClusterMembership(readClusterFiles(dir));
    const taken = updatedServerFile(before, snapshot, { ...elsewhere.config, ...elsewhere });
    expect([secretOf('validator-1'), secretOf('validator-3')]).toEqual([taken.routes.secret, taken.routes.secret]);
    expect(taken.routes.secret).not.toBe(before.routes.secret);
    const stranger = { name: 'validator-1', kexSecret: elsewhere.kexSecret };
    expect(updatedServerFile(before, snapshot, stranger)).toEqual(before);
  });

  it('needs the admin key', async () => {
    rmSync(clusterPaths(made.dir).key('admin'));
    await expect(redeal(made.dir)).rejects.toThrow(/admin\.nk/);
  });

  it('a node signs with the share in its file, or with the previous one if the file is corrupt', async () => {
    const node = clusterPaths(made.dir).node('validator-1');
    const identity = buildNodeIdentity(await readNodeFiles(node));
    const keyNow = (): string => toHex(readShareHeader(identity.groupShare() ?? new Uint8Array()).groupKey);
    const before = keyNow();
    const { groupKey } = await redeal(made.dir);
    utimesSync(nodePaths(node).matShare, 1, 1);
    expect(groupKey).not.toBe(before);
    expect(keyNow()).toBe(groupKey);
    writeFileSync(nodePaths(node).matShare, 'no share');
    expect(keyNow()).toBe(groupKey);
  });
});

it('the previous group key stays valid for two more epochs, even across a restart', () => {
  const facts = new FactBoard();
  const [old, fresh] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
  const store = createMemoryStore();
  const memories = new Map<unknown, MemoStore>();
  const memoryOf = (disk: unknown): MemoStore => memories.get(disk) ?? memories.set(disk, new MemoStore()).get(disk)!;
  const world = (disk = store) =>
    ({
      facts,
      store: disk,
      memory: memoryOf(disk),
      identity: { groupShare: () => undefined },
      config: { parameters: parseParameters('lab') },
    }) as unknown as Parameters<typeof updateGroupKeys>[0];
  const publish = (groupKey: Uint8Array, epoch: number): void => {
    facts.state(fact('membership.members'), { groupKey, revocationVersion: 0 });
    facts.state(fact('epoch.clock'), { epoch, head: 'validator-1' });
  };
  const keys = (disk = store) => acceptedGroupKeys(world(disk)).keys.map(([first]) => first);
  publish(old, 7);
  updateGroupKeys(world());
  expect(keys()).toEqual([1]);
  publish(fresh, 8);
  const restarted = createMemoryStore({ image: store.crash('keep') });
  updateGroupKeys(world(restarted));
  expect(keys(restarted)).toEqual([2, 1]);
  publish(fresh, 10);
  updateGroupKeys(world(restarted));
  expect(keys(restarted)).toEqual([2, 1]);
  publish(fresh, 11);
  updateGroupKeys(world(restarted));
  expect(keys(restarted)).toEqual([2]);
});
