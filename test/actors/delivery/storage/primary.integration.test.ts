/** Choosing the primary among several validators, with a lease and a log on a real JetStream server. */
// @module-tag nats
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { openPrimary } from '../../../../actors/delivery/storage/primary.ts';
import { IsochronError } from '../../../../protocol/errors.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { NodeTables } from '../../../../storage/sqlite/tables.ts';
import { createDiskValidator } from '../../../support/delivery/deliveryDisk.ts';
import { startTestServer, type TestServer } from '../../../support/servers/natsServer.ts';
import { until } from '../../../support/until.ts';

const cleanups: (() => unknown)[] = [];
let server: TestServer;

beforeEach(async () => {
  server = await startTestServer();
  cleanups.push(() => server.close());
});
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

const askNobody = (_name: string, _verb: string, _request: object): Promise<object> =>
  Promise.reject(new IsochronError('NO_RESPONDERS', 503, 'no responders'));

/** A validator that can be made to fail when it opens the deliveries. */
const validator = async (name: string, { keyByte = 7, validatorNames = [name], ask = askNobody } = {}) => {
  const dir = mkdtempSync(join(tmpdir(), 'isochron-keeping-'));
  cleanups.push(() => rmSync(dir, { recursive: true, force: true }));
  const seed = server.logins.find((one) => one.name === name)?.storeSeed ?? '';
  const connection = await connectJetStream({ servers: server.url, node: name, seed });
  cleanups.push(() => connection.close());
  const { tables, world } = createDiskValidator(dir, new Uint8Array(32).fill(keyByte));
  tables.close();
  const members = world.facts.get(undefined as never) as unknown as { byName: () => { kexKey: Uint8Array } };
  const files = new NodeTables(() => join(dir, 'own.sqlite'), world.clock);
  cleanups.push(() => files.close());
  const fault = { text: '' };
  const gauge = () => {
    if (fault.text !== '') throw new Error(fault.text);
  };
  const keeping = openPrimary(
    {
      ...world,
      identity: { ...world.identity, name },
      facts: { get: () => ({ ...members, validators: validatorNames.map((name) => ({ name, ...members.byName() })) }) },
      bus: { ask },
      metrics: { ...world.metrics, gauge },
      openTables: files.open,
      // Any value other than 1 selects the lease, as in a cluster with several servers.
      jetStream: { replicas: 0, open: async () => connection },
    } as never,
    () => {},
    (work) => work(),
  );
  cleanups.push(() => keeping.handOver());
  return { connection, fault, keeping };
};

test('one validator is the primary until it hands over, and competes again only after it resumes', async () => {
  const [one, other] = [await validator('validator-1'), await validator('validator-2')];
  await one.keeping.requireContext();
  await expect(other.keeping.requireContext()).rejects.toMatchObject({ details: { keeper: 'validator-1' } });
  await one.keeping.handOver();
  await until('the next keeper', () => other.keeping.requireContext());
  await expect(one.keeping.requireContext()).rejects.toThrow('is about to be replaced');
  one.keeping.resume();
  await expect(one.keeping.requireContext()).rejects.toMatchObject({ details: { keeper: 'validator-2' } });
});

test('a validator that cannot open the deliveries yields to another, and can take over later', async () => {
  const [one, other] = [await validator('validator-1'), await validator('validator-2')];
  one.fault.text = 'a fault of this validator';
  await expect(one.keeping.requireContext()).rejects.toThrow(one.fault.text);
  await until('the next keeper', () => other.keeping.requireContext());
  one.fault.text = '';
  await expect(one.keeping.requireContext()).rejects.toMatchObject({ details: { keeper: 'validator-2' } });
  await other.keeping.handOver();
  await until('the first one again', () => one.keeping.requireContext());
});

test('a validator refers callers to the former fixed primary until that has shared the disk key', {
  tags: 'slow',
}, async () => {
  const one = await validator('validator-1', { validatorNames: [] });
  await one.keeping.requireContext();
  await one.keeping.handOver();
  const other = await validator('validator-2', { keyByte: 8, validatorNames: ['validator-2', 'validator-1'] });
  await expect(other.keeping.requireContext()).rejects.toMatchObject({ details: { keeper: 'validator-1' } });
});

test('a standby that cannot replay the log is unhealthy until the primary has uploaded a snapshot', {
  tags: 'slow',
}, async () => {
  const one = await validator('validator-1');
  await one.keeping.requireContext();
  await (await jetstreamManager(one.connection)).streams.purge('delivery', { filter: 'delivery.log', keep: 1 });
  const other = await validator('validator-2', {
    validatorNames: ['validator-2', 'validator-1'],
    ask: async (_name, _verb, request) => ({ position: await one.keeping.handleFollowRequest(request) }),
  });
  await expect(other.keeping.syncWithLog()).rejects.toThrow('entries are missing');
  await expect(other.keeping.assertCaughtUp()).rejects.toThrow('waiting for a snapshot');
  await until('the repair', () => other.keeping.assertCaughtUp().then(() => true));
  expect(await other.keeping.handleFollowRequest({})).toBe(await one.keeping.handleFollowRequest({}));
});
