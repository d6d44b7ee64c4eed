import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nkeys } from 'nats';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Bus } from '../../bus/bus.ts';
import { MemoryHub } from '../../bus/memory.ts';
import { Client, type ClientCredentials, connectClient } from '../../client/index.ts';
import { readLogin } from '../../client/login.ts';
import { createClock } from '../../index.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { pseudonymOf } from '../../protocol/identity/featureKeys.ts';
import { generateKexKey } from '../../protocol/identity/identity.ts';
import type { NodeMaterial } from '../../protocol/material.ts';
import type { Role } from '../../protocol/roles.ts';
import { featureConfigToJson } from '../../protocol/time/featureConfig.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import type { SimulatedCluster } from '../../simulation/index.ts';
import { deferred } from '../../timing/promises.ts';
import { settled, startSimulatedCluster } from '../support/cluster/tokens.ts';
import { featureConfig } from '../support/protocol/messages.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const clock = createClock();
const random = createSeededRandom(7);
const kex = generateKexKey((length) => random.bytes(length));
const login: ClientCredentials = {
  cluster: 'lab',
  name: 'device-1',
  role: 'device',
  nats: '',
  natsSeed: '',
  kexSecret: kex.secret,
  systemKey: nkeys.createUser().getPublicKey(),
  mac: fromHex('020100000001'),
};
const epochReply = {
  epoch: 17,
  epochStartMs: 0,
  epochDurationMs: 5_000,
  synchronized: true,
  toleratedEpochs: [16, 17, 18],
  clusterHead: 'validator-1',
  term: 257,
  configVersion: 3,
  offsetMs: 0.1,
  lastBeaconMs: null,
  clocks: { systemMs: 0, earliestMs: 0 },
};

let hub: MemoryHub;
let validator: Bus;
let client: Client;
const connect = (node: string, role: Role): Bus => hub.connect({ cluster: 'lab', node, role, clock, random, verbs });
beforeEach(() => {
  hub = new MemoryHub({ clock });
  validator = connect('validator-1', 'validator');
  validator.setReady(true);
  client = new Client(connect('device-1', 'device'), login);
});
afterEach(async () => {
  await client.close();
  await validator.drain();
});

describe('time requests', () => {
  it('go to any validator, or to the specified node', async () => {
    validator.answer('epoch.get', () => epochReply);
    const device = connect('device-2', 'device');
    device.answer('epoch.get', () => ({ ...epochReply, epoch: 16 }));
    expect(await client.epoch()).toEqual(epochReply);
    expect(await client.epoch({ node: 'device-2' })).toMatchObject({ epoch: 16 });
    expect(await new Client(connect('device-3', 'device'), login, 'device-2').epoch()).toMatchObject({ epoch: 16 });
  });

  it('are hedged while a validator hangs, and the first reply wins', { tags: 'slow' }, async () => {
    const held = deferred<typeof epochReply>();
    let requests = 0;
    const other = connect('validator-2', 'validator');
    other.setReady(true);
    for (const bus of [validator, other]) bus.answer('epoch.get', () => (requests++ === 0 ? held.promise : epochReply));
    const validators = ['validator-1', 'validator-2'];
    const bus = hub.connect({ cluster: 'lab', node: 'device-2', role: 'device', clock, random, validators, verbs });
    expect(await new Client(bus, login).epoch()).toEqual(epochReply);
    expect(requests).toBe(2);
    held.resolve(epochReply);
  });

  it('report whether an epoch is valid', async () => {
    validator.answer('epoch.valid', ({ payload }) => ({ valid: (payload as { epoch: number }).epoch === 17 }));
    expect([await client.isEpochValid(17), await client.isEpochValid(19)]).toEqual([true, false]);
  });

  it('return the feature configuration with its hex fields decoded to bytes', async () => {
    validator.answer('config.get', () => featureConfigToJson(featureConfig));
    expect(await client.featureConfig()).toEqual(featureConfig);
  });

  it('throw if the reply does not match the schema', async () => {
    validator.answer('epoch.valid', () => ({ valid: 'yes' }));
    await expect(client.isEpochValid(17)).rejects.toMatchObject({ code: 'REPLY_INVALID' });
  });
});

describe('a client of a simulated cluster', () => {
  let cluster: SimulatedCluster;
  let epoch: number;
  const loginOf = (name: string): ClientCredentials => {
    const { kex: own, mac, role } = cluster.material.nodes.find((node) => node.name === name) as NodeMaterial;
    const systemKey = cluster.material.system.publicKey;
    return { ...login, cluster: 'sim', name, role, mac, kexSecret: own.secret, systemKey };
  };
  const clientOf = (name: string): Client => new Client(cluster.connect(name), loginOf(name));
  /** Advances virtual time until the work settles. */
  const inTime = <T>(work: Promise<T>): Promise<T> => settled(cluster, work);
  beforeAll(async () => {
    cluster = await startSimulatedCluster({ seed: 3, devices: 2 });
    epoch = cluster.epochNow('validator-2');
  });

  it('derives keys and returns them decrypted', async () => {
    const device = clientOf('device-1');
    const nonce = new Uint8Array(16).fill(4);
    const keys = await inTime(device.deriveKeys({ epoch, nonce }));
    expect(keys).toMatchObject({ epoch, deviceMac: loginOf('device-1').mac, channel: 'test' });
    expect(pseudonymOf(keys.featureKey, epoch, keys.counter)).toEqual(keys.pseudonym);
    const again = await inTime(device.keys({ epoch }, { node: keys.validator }));
    expect(again?.sessionKey).toEqual(keys.sessionKey);
  });

  it('gets a token that is accepted until it is revoked', async () => {
    const device = clientOf('device-1');
    const validatorClient = clientOf('validator-1');
    const keys = await inTime(device.deriveKeys({ epoch }));
    const token = await inTime(device.issueToken(keys));
    expect(token).toMatchObject({ epoch, region: 'default' });
    expect(await inTime(device.verifyToken(token))).toEqual({ valid: true, reason: 'ok' });
    const [first, second] = [
      await inTime(validatorClient.revokeToken(token)),
      await inTime(validatorClient.revokeToken(token.matId)),
    ];
    expect([first, second]).toEqual([true, false]);
    expect(await inTime(device.verifyToken(token.bytes))).toEqual({ valid: false, reason: 'revoked' });
    expect(await inTime(device.verifyToken(Uint8Array.of(1, 2, 3)))).toEqual({ valid: false, reason: 'malformed' });
  });

  it('gets a threshold-signed token for any device when it connects as a validator', { tags: 'slow' }, async () => {
    const three = await startSimulatedCluster({ seed: 3, validators: 3 });
    const { mac } = three.material.nodes.find(({ name }) => name === 'device-1') as NodeMaterial;
    const { kex: own } = three.material.nodes.find(({ name }) => name === 'validator-1') as NodeMaterial;
    const validatorAsClient = new Client(three.connect('validator-1'), {
      ...loginOf('validator-1'),
      systemKey: three.material.system.publicKey,
      kexSecret: own.secret,
    });
    const keys = await settled(
      three,
      validatorAsClient.deriveKeys({ epoch: three.epochNow('validator-1'), deviceMac: mac }),
    );
    expect(await settled(three, validatorAsClient.issueToken(keys))).toMatchObject({ epoch: keys.epoch });
  });

  it('cannot decrypt keys that are sealed for another member', async () => {
    const stranger = new Client(cluster.connect('device-2'), { ...loginOf('device-2'), kexSecret: kex.secret });
    await expect(inTime(stranger.deriveKeys({ epoch }))).rejects.toMatchObject({ code: 'DECRYPTION_FAILED' });
  });
});

describe('key requests', () => {
  it('throw instead of reporting missing keys if the node does not serve the method', async () => {
    validator.answer('epoch.get', () => epochReply);
    await expect(client.keys({ epoch: 17 })).rejects.toMatchObject({ code: 'UNKNOWN_VERB' });
  });

  it('reject a nonce of the wrong length and state the expected length', async () => {
    validator.answer('keys.derive', () => ({}));
    await expect(client.deriveKeys({ epoch: 17, nonce: new Uint8Array(3) })).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      message: 'nonce: expected 16 bytes in lower-case hex',
    });
  });

  it('fail locally if the credentials lack a key exchange secret, a MAC address or the system key', async () => {
    const operator = new Client(connect('operator', 'operator'), { ...login, kexSecret: undefined });
    await expect(operator.keys({ epoch: 17 })).rejects.toMatchObject({ code: 'NO_SEAL_KEY' });
    const nobody = new Client(connect('client-1', 'client'), { ...login, mac: undefined });
    await expect(nobody.keys({ epoch: 17 })).rejects.toMatchObject({ code: 'MAC_INVALID' });
    const trusting = new Client(connect('device-2', 'device'), { ...login, systemKey: undefined });
    await expect(trusting.keys({ epoch: 17 })).rejects.toMatchObject({ code: 'LOGIN_INVALID' });
  });
});

it('readLogin identifies the missing or invalid file in a directory that init did not create', () => {
  const dir = temporaryDirectory();
  expect(() => readLogin(dir)).toThrow(`${join(dir, 'isochron.json')}: expected a file in a directory`);
  writeFileSync(join(dir, 'isochron.json'), '{"cluster":"lab"}');
  const expected = expect.stringContaining('systemKey: expected string, found nothing');
  const details = { file: join(dir, 'isochron.json'), expected };
  expect(() => readLogin(dir)).toThrow(expect.objectContaining({ code: 'LOGIN_INVALID', details }));
});

it('connectClient rejects an undefined login', async () => {
  const login = process.env.ISOCHRON_NOT_SET as string;
  await expect(connectClient({ login })).rejects.toMatchObject({ code: 'LOGIN_INVALID' });
});
