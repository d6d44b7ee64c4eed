/**
 * Tests that a new node generates its own keys, discovers a real server through DNS, and starts once it has been added.
 */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { ServerUser } from '../../../bus/nats/serverConfig.ts';
import { connectNats } from '../../../bus/nats/transport.ts';
import { run } from '../../../cli/commands/membership/join.ts';
import { nodePaths, readNodeFiles } from '../../../cluster/files/nodeFiles.ts';
import { isAwaitingMembership, joinCluster, readJoinRequest } from '../../../cluster/membership/joining.ts';
import { createClock } from '../../../index.ts';
import { decodeJoinRequest } from '../../../protocol/membership/joinRequest.ts';
import { signAdminProof, signSnapshot } from '../../../protocol/membership/sign.ts';
import type { Member } from '../../../protocol/membership/types.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { admin, fields, members, ns, stranger, system, systemKey } from '../../support/cluster/membership.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { startDnsServer } from '../../support/servers/dnsServer.ts';
import { login, startTestServer } from '../../support/servers/natsServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const clock = createClock();
const random = createRandom();
const hourMs = 3_600_000;

/** Issues a current membership, signed by an administrator whom `authority` has authorised. */
const issued = (all: readonly Member[], authority = system) => {
  const [from, to] = [ns(Math.floor(clock.now()) - hourMs), ns(Math.floor(clock.now()) + hourMs)];
  const peerId = encodeNkeyPublic(admin.publicKey);
  const proof = signAdminProof({ clusterId: 'lab', peerId, validFromNs: from, validToNs: to }, authority);
  return signSnapshot({ ...fields, issuedAtNs: ns(Math.floor(clock.now())), members: all }, proof, admin);
};

test('a node discovers its cluster through DNS, ignores a forged membership, and joins once it is added', async () => {
  const validator = login('validator-1', 'validator');
  const config = { cluster: 'lab', storeDirectory: temporaryDirectory() };
  const server = await startTestServer(config, [validator]);
  onTestFinished(() => server.close());
  const dns = await startDnsServer({
    'TXT _dnsaddr.site.test': [`dnsaddr=/ip4/127.0.0.1/tcp/${new URL(server.url).port}`],
  });
  const common = { cluster: 'lab', clock, random, servers: server.url, verbs };
  const bus = await connectNats({ ...common, node: 'validator-1', role: 'validator', seed: validator.seed });
  onTestFinished(() => bus.drain());
  let envelope = issued(members);
  bus.answer('membership.get', () => ({ envelope }));
  bus.setReady(true);

  const dir = join(temporaryDirectory(), 'device-9');
  const options = { systemPubkey: systemKey, cluster: 'lab', bootstrap: ['site.test'], dnsServer: [dns] };
  await run(commandContext().context, argumentsOf('join', { dir, ...options }));
  expect(isAwaitingMembership(dir)).toBe(true);
  const { member } = decodeJoinRequest(readJoinRequest(dir));
  expect(readFileSync(nodePaths(dir).memberKey, 'utf8')).not.toContain(member.peerId);

  const add: Readonly<Record<string, () => void>> = {
    'the servers do not recognise this node yet': () => {
      const user: ServerUser = { name: member.name, role: 'device', natsKey: member.natsKey };
      server.server.reload({ ...config, users: [validator, user], port: Number(new URL(server.url).port) });
      envelope = issued([...members, member], stranger);
    },
    'admin_proof: not signed by the system key': () => {
      envelope = issued([...members, member]);
    },
  };
  const reasons: string[] = [];
  const onWait = (reason: string): void => {
    reasons.push(reason);
    add[reason]?.();
  };
  await joinCluster({ dir, clock, random, signal: new AbortController().signal, onWait });
  expect(reasons).toEqual(Object.keys(add));
  const files = await readNodeFiles(dir);
  expect(files.member.name).toBe('device-9');
  expect(files.parameters.epochDurationMs).toBe(fields.deltaTMs);
  expect(isAwaitingMembership(dir)).toBe(false);
});
