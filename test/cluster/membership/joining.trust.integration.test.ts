/** A joining node cannot verify its server, so it must verify the membership that it receives. */
// @module-tag nats
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { connectNats } from '../../../bus/nats/transport.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { joinCluster } from '../../../cluster/membership/joining.ts';
import { createClock } from '../../../index.ts';
import { getMemberByName, withUpdatedMember } from '../../../protocol/membership/successor.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { firstSnapshot, material, nextMembership, startMs } from '../../support/cluster/testNode.ts';
import { login, startTestServer } from '../../support/servers/natsServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

// The fixture's administrator is authorised for one year, so the test must not depend on today's date.
const clock = Object.assign(createClock(), { now: () => startMs });
const random = createRandom();
const device = login('device-1', 'device');
const template = nodePaths(join(sharedCluster({ validators: 1 }), 'nodes/device-1'));
let url: string;
let offered: unknown;

beforeAll(async () => {
  const validator = login('validator-1', 'validator');
  const server = await startTestServer({ cluster: 'lab' }, [validator, device]);
  url = server.url;
  const { name: node, role, seed } = validator;
  const bus = await connectNats({ cluster: 'lab', servers: url, node, role, seed, clock, random, verbs });
  bus.answer('membership.get', () => ({ envelope: offered }));
  bus.setReady(true);
  await bus.flush();
  return async () => {
    await bus.drain();
    await server.close();
  };
});

const withKeyAs = (name: string) =>
  nextMembership(
    withUpdatedMember(firstSnapshot, { ...getMemberByName(firstSnapshot, name), natsKey: device.natsKey }),
  );
const valid = withKeyAs('device-1');

test.each([
  ['its name and key', valid, undefined],
  ['its name with another key', material.membership, 'do not recognise'],
  ['its key under another name', withKeyAs('device-2'), 'do not recognise'],
  ['a wrong signature', { ...valid, signatures: material.membership.signatures }, 'signature'],
])('a joining node checks a membership that has %s', async (_, envelope, reason) => {
  offered = envelope;
  const dir = temporaryDirectory();
  const paths = nodePaths(dir);
  const config = JSON.parse(readFileSync(template.config, 'utf8'));
  writeFileSync(paths.config, JSON.stringify({ ...config, systemKey: material.system.publicKey, nats: { url } }));
  writeFileSync(paths.natsKey, device.seed, { mode: 0o600 });
  const waiting = new AbortController();
  await joinCluster({ dir, clock, random, signal: waiting.signal, onWait: (why) => waiting.abort(why) });
  expect(waiting.signal.reason).toEqual(reason && expect.stringContaining(reason));
  expect(existsSync(paths.membership)).toBe(reason === undefined);
});
