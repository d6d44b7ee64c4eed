/** Which memberships a node saves to its file, and that it can start from each of them. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { clusterPaths, readClusterFiles } from '../../../cluster/files/clusterFiles.ts';
import { readAdministrator } from '../../../cluster/files/nextMembership.ts';
import { readFilesToStart } from '../../../cluster/files/nodeFiles.ts';
import type { VerifiedMembership } from '../../../cluster/membership/heldMembership.ts';
import { saveMembership } from '../../../cluster/membership/savedMembership.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import { withoutMember, withUpdatedMember } from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { writeCluster } from '../../support/cluster/clusterFiles.ts';
import { signFields } from '../../support/cluster/signing.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const startNode = async (name: string) => {
  const dir = join(temporaryDirectory(), 'lab');
  await writeCluster(dir);
  const restart = () => readFilesToStart(clusterPaths(dir).node(name));
  const node = await restart();
  const signer = { files: readClusterFiles(dir), admin: readAdministrator(clusterPaths(dir).key('admin')) };
  const sign = (change: Partial<SnapshotFields>, currentMembership: VerifiedMembership = node) =>
    signFields({ ...signer, currentMembership, nowMs: node.snapshot.genesisMs }, change);
  return { node, restart, sign };
};

test('a device saves a membership, but never over a newer one', async () => {
  const { node, restart, sign } = await startNode('device-1');
  const second = sign({});
  const third = sign(withoutMember(second.snapshot, 'validator-1'), second);
  for (const membership of [third, second]) saveMembership(node, membership);
  expect((await restart()).envelope).toEqual(third.envelope);
});

test('a removed validator can still start, so that it can hand over its data', async () => {
  const { node, restart, sign } = await startNode('validator-1');
  saveMembership(node, sign(withoutMember(node.snapshot, 'validator-1')));
  expect((await restart()).snapshot.seq).toBe(1);
});

test('a validator starts without a share of the token key, and without installation.json', async () => {
  const { node, restart, sign } = await startNode('validator-1');
  saveMembership(node, sign({ groupKey: createSigner(new Uint8Array(32)).publicKey }));
  expect(await restart()).toMatchObject({ snapshot: { seq: 2 }, groupShare: node.groupShare, installation: {} });
});

test('a validator remembers that its address is no longer listed', async () => {
  const { node, restart, sign } = await startNode('validator-1');
  const at = (port: number) => ({ ...node.member, addresses: [`/ip4/127.0.0.1/tcp/${port}`] });
  saveMembership({ ...node, member: at(4222) }, sign(withUpdatedMember(node.snapshot, at(4333))));
  expect((await restart()).installation).toEqual({ formerUrl: 'nats://127.0.0.1:4222' });
});
