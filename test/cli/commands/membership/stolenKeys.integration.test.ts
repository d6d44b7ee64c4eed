/**
 * Tests the table "Impact of a stolen key" in docs/security.md on a real cluster. Each row copies the key, shows that the
 * copy has the stated power, applies the stated remedy, and shows that the power has ended.
 */
// @module-tag slow
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { BusDeniedError } from '../../../../bus/errors.ts';
import { createConnector } from '../../../../bus/nats/credentials.ts';
import { connectNats } from '../../../../bus/nats/transport.ts';
import { askService } from '../../../../client/index.ts';
import { readClusterFiles, readClusterMembership, readNkey } from '../../../../cluster/files/clusterFiles.ts';
import { recoverSystemKey } from '../../../../cluster/files/deputies.ts';
import { nodePaths } from '../../../../cluster/files/nodeFiles.ts';
import { openAuthority } from '../../../../cluster/files/servers/certificates.ts';
import { deriveSystemAccountKey, hostStoreKey, readServerFile } from '../../../../cluster/files/servers/serverFile.ts';
import { readServerInfo } from '../../../../cluster/host/servers/serverInfo.ts';
import { createClock } from '../../../../index.ts';
import { fromHex, toBase64, toHex } from '../../../../protocol/bytes.ts';
import { createSigner } from '../../../../protocol/crypto.ts';
import { IsochronError } from '../../../../protocol/errors.ts';
import { generateKexKey, generateNkey, type Nkey } from '../../../../protocol/identity/identity.ts';
import { issueAdminProof } from '../../../../protocol/material.ts';
import type { Envelope } from '../../../../protocol/membership/envelope.ts';
import { decodeAdminBundle, signSnapshot } from '../../../../protocol/membership/sign.ts';
import { getMemberByName, nextSnapshot } from '../../../../protocol/membership/successor.ts';
import { nkeySigner } from '../../../../protocol/nkeys.ts';
import type { Role } from '../../../../protocol/roles.ts';
import { servicePath } from '../../../../protocol/service/methods.ts';
import { parseGroupShare } from '../../../../protocol/tokens/groupKey.ts';
import { decodeToken, decodeTokenBase64 } from '../../../../protocol/tokens/mats.ts';
import { verbs } from '../../../../protocol/verbs.ts';
import { signMessage } from '../../../../protocol/wire.ts';
import { createRandom } from '../../../../runtime/world/random.ts';
import { createSharedCli, type RunningCommand } from '../../../support/cli.ts';
import { createTlsSite, nodeAccepts, type TlsSite } from '../../../support/cluster/tlsSite.ts';
import { until } from '../../../support/until.ts';

const cli = createSharedCli();
const clock = createClock();
const random = createRandom();
const randomBytes = (length: number) => random.bytes(length);
const path = (...names: readonly string[]): string => join(cli.root, ...names);
const text = (...names: readonly string[]): string => readFileSync(path(...names), 'utf8').trim();
const membership = () => readClusterMembership(readClusterFiles(path('lab'))).snapshot;
const validator = () => path('lab/nodes/validator-1');

let host: RunningCommand;
let serverUrl: string;

const isochron = async (...args: readonly string[]): Promise<string> => {
  const { code, stderr, stdout } = await cli.call(...args, '--yes');
  expect(code, `${args.join(' ')}: ${stdout}${stderr}`).toBe(0);
  return stdout.trim();
};

/** The epoch outlasts the test, so that no power ends merely because a key or a token has expired. */
const createCluster = async (): Promise<void> => {
  await isochron('init', 'lab', '--epoch-duration', '1h');
  host = cli.start(['up', 'lab', '--json']);
  serverUrl = String((await host.line('ready')).nats);
};

beforeAll(createCluster);

/** Returns whether the cluster grants a request. Errors other than a refusal are thrown, so that the caller retries. */
const isGranted = (request: Promise<unknown>): Promise<boolean> =>
  request.then(
    () => true,
    (error: unknown) => {
      if (error instanceof BusDeniedError || (error instanceof IsochronError && error.status < 500)) return false;
      throw error;
    },
  );

/** One thing that a thief can do. */
type Power = () => Promise<boolean>;

const connectAs = (node: string, role: Role, seed: string) =>
  connectNats({ servers: serverUrl, seed, cluster: 'lab', node, role, clock, random, verbs });

const logsIn = (node: string, role: Role, keyFile: string): Power => {
  const seed = text('lab', keyFile);
  return () => isGranted(connectAs(node, role, seed).then((bus) => bus.drain()));
};

const changesMembership =
  (admin: Pick<Nkey, 'seed'>, proof: Envelope): Power =>
  async () => {
    const envelope = signSnapshot(nextSnapshot(membership(), clock.now(), {}), proof, nkeySigner(admin.seed));
    const bus = await connectAs('operator', 'operator', text('lab/keys/operator.nk'));
    return isGranted(bus.ask('host', 'membership.push', { envelope }).finally(() => bus.drain()));
  };

const isAccepted =
  (token: string): Power =>
  async () => {
    const { reason } = await askService(validator(), 'verify_mat_token', { token });
    if (reason === 'stale_view') throw new Error('the validator has no verdict yet');
    return reason === 'ok';
  };

/** Copies a device's keys and a token. The thief presents them to a validator's application, as over a radio link. */
const usesDeviceKeys = async (deviceMac: string): Promise<readonly Power[]> => {
  const { keys, token } = await until('keys and a token', async () => {
    const { epoch } = await askService(validator(), 'get_current_epoch', {});
    const keys = await askService(validator(), 'generate_or_get_key_material', { deviceMac, epoch });
    return { keys, ...(await askService(validator(), 'issue_mat_token', keys)) };
  });
  return [
    () => isGranted(askService(validator(), 'get_key_material', { pseudonym: keys.pseudonym })),
    () => isGranted(askService(validator(), 'issue_mat_token', keys)),
    isAccepted(token),
  ];
};

/** Uses a separate directory with certificates, because a cluster on one machine uses no TLS. */
const stealCertificate = async (remedy: string, obtain: (read: TlsSite['read']) => string): Promise<Theft> => {
  const { change, read } = await createTlsSite();
  const certificate = obtain(read);
  const isTrusted = async () => nodeAccepts(read('site/nodes/device-1/ca.pem'), certificate);
  return { powers: [isTrusted], remedy: () => change(remedy) };
};

/** The logins of `isochron up`: to the cluster, to JetStream and to the servers' system account. */
const hostPowers = (): readonly Power[] => {
  const seed = text('lab/keys/host.nk');
  const derivedLogins = [hostStoreKey(seed), deriveSystemAccountKey(seed)].map((key) =>
    createConnector({ servers: serverUrl, seed: key.seed, node: 'host', echo: false }, () => 100),
  );
  return [
    logsIn('host', 'host', 'keys/host.nk'),
    ...derivedLogins.map((logIn) => () => isGranted(logIn().then((connection) => connection.close()))),
  ];
};

const forgesToken = async (node: string): Promise<Power> => {
  const share = await parseGroupShare(readFileSync(nodePaths(path('lab/nodes', node)).matShare));
  if (share.scheme !== 'ed25519') throw new Error('two validators should each have the whole key');
  const granted = await until('a token', () => isochron('mat', 'grant', '01'.repeat(12)));
  const issuers = [getMemberByName(membership(), 'validator-1').mac];
  const fields = { ...decodeToken(decodeTokenBase64(granted))!, issuers, devicePseudonym: fromHex('02'.repeat(12)) };
  return isAccepted(toBase64(signMessage(fields, 'lab', createSigner(share.seed).sign)));
};

/** Logs in to the route port of the cluster's first server. A server that accepts the secret answers the ping. */
const opensRoute = (): Power => {
  const { port, secret } = readServerFile(validator())!.routes;
  return async () => {
    const socket = connect({ host: '127.0.0.1', port });
    try {
      await readServerInfo(socket);
      const login = { user: 'server', pass: secret, name: 'thief', cluster: 'isochron-lab', verbose: false };
      socket.write(`CONNECT ${JSON.stringify(login)}\r\nPING\r\n`);
      let reply = '';
      while (!/PONG|Authorization Violation/.test(reply))
        reply += await once(socket, 'data', { signal: AbortSignal.timeout(5_000) });
      return reply.includes('PONG');
    } finally {
      socket.destroy();
    }
  };
};

const macOf = (name: string): string => toHex(getMemberByName(membership(), name).mac);
const succeeds = async (...args: readonly string[]): Promise<boolean> => (await cli.call(...args)).code === 0;

const registerHolder = async (name: string, keyFile: string, ...options: readonly string[]): Promise<void> => {
  const line = await isochron('delivery', 'key', '-o', keyFile);
  await until('the registration', () => isochron('delivery', 'register', name, '--key', line, ...options));
};

/** Shares a secret between two new holders, and lets each fetch their share into `<name>.share`. */
const shareSecret = async (...holders: readonly string[]): Promise<string> => {
  for (const name of holders) await registerHolder(name, `${name}.key`);
  writeFileSync(path('secret'), 'the code is 4711');
  const backup = await isochron('delivery', 'create', 'secret', '--threshold', '2', '--to', holders.join());
  for (const name of holders)
    await isochron('delivery', 'request', backup, '--as', `${name}.key`, '-o', `${name}.share`);
  return backup;
};

const replaceCluster = async (): Promise<void> => {
  host.signal('SIGTERM');
  await host.ended;
  rmSync(path('lab'), { recursive: true });
  await createCluster();
};

interface Theft {
  readonly powers: readonly Power[];
  readonly remedy: () => Promise<unknown>;
}

/** Each row has the first cell of its line, a part of the remedy in that line, and the theft. */
const rows: readonly (readonly [key: string, remedy: string, steal: () => Promise<Theft>])[] = [
  [
    "A custodian's `.deputy` file",
    'Issue new files',
    async () => {
      const { config } = readClusterFiles(path('lab'));
      const issueFiles = () => isochron('deputies', 'anna', 'ben');
      await issueFiles();
      cpSync(path('anna.deputy'), path('stolen.deputy'));
      const recover = () => recoverSystemKey([path('stolen.deputy'), path('ben.deputy')], config, async () => '');
      const remedy = async () => {
        for (const name of ['anna', 'ben']) rmSync(path(`${name}.deputy`));
        await issueFiles();
      };
      return { powers: [() => isGranted(recover())], remedy };
    },
  ],
  [
    "A holder's key",
    'isochron delivery register alice --key <line> --replace',
    async () => {
      for (const name of ['alice', 'bob']) await registerHolder(name, `${name}.key`);
      writeFileSync(path('secret'), 'the code is 4711');
      const fetchesNewShare = async () => {
        const backup = await isochron('delivery', 'create', 'secret', '--threshold', '2', '--to', 'alice,bob');
        return succeeds('delivery', 'request', backup, '--as', 'alice.key', '-o', `${backup}.share`);
      };
      return { powers: [fetchesNewShare], remedy: () => registerHolder('alice', 'new.key', '--replace') };
    },
  ],
  [
    'Shares of a secret',
    'Reshare',
    async () => {
      const backup = await shareSecret('carol', 'dave');
      cpSync(path('carol.share'), path('stolen.share'));
      const remedy = async () => {
        await isochron('delivery', 'reshare', backup, '--threshold', '2', '--to', 'carol,dave');
        for (const name of ['carol', 'dave'])
          await isochron('delivery', 'contribute', `${name}.share`, '--as', `${name}.key`);
        const progress = await isochron('delivery', 'reshare', backup);
        const newBackup = progress.match(/\b[0-9a-f]{32}\b/g)?.find((id) => id !== backup) ?? progress;
        rmSync(path('dave.share'));
        await isochron('delivery', 'request', newBackup, '--as', 'dave.key', '-o', 'dave.share');
      };
      const combines = () => {
        rmSync(path('recovered'), { force: true });
        return succeeds('delivery', 'combine', 'stolen.share', 'dave.share', '-o', 'recovered');
      };
      return { powers: [combines], remedy };
    },
  ],
  [
    "A node's `service.token`",
    'Delete the file, and restart the node',
    async () => {
      const { serviceSocket, serviceToken } = nodePaths(path('lab/nodes/device-1'));
      await until('the token file', () => existsSync(serviceToken) || undefined);
      const headers = { Authorization: `Bearer ${readFileSync(serviceToken, 'utf8').trim()}` };
      const callsService = async () => {
        const call = get({ socketPath: serviceSocket, path: servicePath('get_servers'), headers, agent: false });
        const [response] = (await once(call, 'response')) as [IncomingMessage];
        if (![200, 401].includes(response.resume().statusCode ?? 0)) throw new Error('the node is not ready');
        return response.statusCode === 200;
      };
      const remedy = () => {
        rmSync(serviceToken);
        return isochron('restart', 'device-1');
      };
      return { powers: [callsService], remedy };
    },
  ],
  [
    "An enrolled device's private key",
    'isochron enrol --remove',
    async () => {
      writeFileSync(path('fleet.txt'), `06:00:00:00:00:01 ${generateKexKey(randomBytes).publicKey}\n`);
      await isochron('enrol', 'fleet.txt');
      return { powers: await usesDeviceKeys('060000000001'), remedy: () => isochron('enrol', '--remove', 'fleet.txt') };
    },
  ],
  [
    "A validator's `mat.share`",
    'isochron mat redeal --revoke',
    async () => ({ powers: [await forgesToken('validator-2')], remedy: () => isochron('mat', 'redeal', '--revoke') }),
  ],
  [
    '`routes.secret` in `server.json`',
    'isochron mat redeal',
    async () => ({ powers: [opensRoute()], remedy: () => isochron('mat', 'redeal') }),
  ],
  [
    '`keys/operator.nk`',
    'isochron membership new-logins',
    async () => ({
      powers: [logsIn('operator', 'operator', 'keys/operator.nk')],
      remedy: () => isochron('membership', 'new-logins'),
    }),
  ],
  [
    '`keys/viewer.nk`',
    'isochron membership new-logins',
    async () => ({
      powers: [logsIn('viewer', 'viewer', 'keys/viewer.nk')],
      remedy: () => isochron('membership', 'new-logins'),
    }),
  ],
  [
    '`keys/host.nk`',
    'isochron membership new-logins',
    async () => ({
      powers: hostPowers(),
      remedy: async () => {
        await isochron('membership', 'new-logins');
        await isochron('restart', 'device-1');
        for (const power of hostPowers()) await until('a login', async () => (await power()) || undefined);
      },
    }),
  ],
  [
    '`keys/admin.nk` or `admin-bundle.txt`',
    'isochron membership hand-over',
    async () => {
      const { adminProof, adminSeed } = decodeAdminBundle(text('lab/admin-bundle.txt'));
      const powers = [changesMembership({ seed: adminSeed }, adminProof), await forgesToken('validator-2')];
      return { powers, remedy: () => isochron('membership', 'hand-over') };
    },
  ],
  [
    "A validator's `member.nk`, `nats.nk` and `kex.key`",
    'isochron replace',
    async () => ({
      powers: [
        logsIn('validator-2', 'validator', 'nodes/validator-2/nats.nk'),
        await forgesToken('validator-2'),
        opensRoute(),
        ...(await usesDeviceKeys(macOf('device-1'))),
      ],
      remedy: () => isochron('replace', 'validator-2'),
    }),
  ],
  [
    "A device's `member.nk`, `nats.nk` and `kex.key`",
    'isochron membership revoke',
    async () => ({
      powers: [logsIn('device-1', 'device', 'nodes/device-1/nats.nk'), ...(await usesDeviceKeys(macOf('device-1')))],
      remedy: () => isochron('membership', 'revoke', 'device-1'),
    }),
  ],
  [
    '`keys/system.nk`',
    'Create a new cluster',
    async () => {
      const admin = generateNkey(randomBytes);
      const appointment = { cluster: 'lab', admin: admin.publicKey, fromNs: membership().issuedAtNs, generation: 9 };
      const proof = issueAdminProof(appointment, readNkey(path('lab/keys/system.nk')));
      return { powers: [changesMembership(admin, proof)], remedy: replaceCluster };
    },
  ],
  [
    "A validator's `cert.key`",
    'isochron replace',
    () => stealCertificate('replace validator-1', (read) => read('site/nodes/validator-1/cert.pem')),
  ],
  [
    '`keys/ca.key`',
    'isochron membership hand-over',
    () =>
      stealCertificate('membership hand-over', (read) => {
        const authority = openAuthority({ cert: read('site/ca.pem'), key: read('site/keys/ca.key') });
        return authority.issue('v1.example.com').cert;
      }),
  ],
];

const manual = readFileSync(new URL('../../../../docs/security.md', import.meta.url), 'utf8');
const [, section = ''] = /## Impact of a stolen key\n(.*?)\n## /s.exec(manual) ?? [];
const remedyByKey = new Map(
  [...section.matchAll(/^\| (?!Key \|)(.*?) \| .*? \| (.*) \|$/gm)].map(([, key, remedy]) => [key, remedy]),
);

test('every line of the table has a row', () => {
  expect(rows.map(([key]) => key).sort()).toEqual([...remedyByKey.keys()].sort());
});

test.each(rows)('%s: %s', async (key, remedyText, steal) => {
  expect(remedyByKey.get(key)).toContain(remedyText);
  const { powers, remedy } = await steal();
  for (const [index, power] of powers.entries())
    await until(`power ${index}`, async () => (await power()) || undefined);
  await remedy();
  for (const [index, power] of powers.entries())
    await until(`the end of power ${index}`, async () => !(await power()) || undefined);
});

test('`up` stays in control if its key is replaced from another copy of the cluster directory', async () => {
  const oldPowers = hostPowers();
  cpSync(path('lab'), path('workstation'), {
    recursive: true,
    filter: (file) => !/lab\/(nodes|logs)\/|\.sock$/.test(file),
  });
  await isochron('membership', 'new-logins', '--dir', 'workstation');
  for (const power of oldPowers) await until('the end of a login', async () => !(await power()) || undefined);
  await isochron('restart', 'device-1', '--dir', 'workstation');
});
