/** Tests that applications and synced folders can log in to external NATS servers with every authentication method. */
// @module-tag nats
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { jetstreamManager } from '@nats-io/jetstream';
import { nkeys } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { startNatsServer } from '../../../cluster/host/servers/natsServer.ts';
import { type CreateSystemOptions, createClock } from '../../../index.ts';
import { createJetStreamAccess } from '../../../replication/process/credentials.ts';
import { openWorld } from '../../../runtime/system/libraryWorld.ts';
import type { JetStreamAccess } from '../../../storage/jetstream/connection.ts';
import { requireNatsServer } from '../../support/servers/natsServer.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

type Pair = ReturnType<typeof nkeys.createUser>;

/** Creates a JWT in the format of `nsc`. */
const jwtOf = (subject: Pair, issuer: Pair, name: string, nats: object): string => {
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');
  const claims = { iat: 1, iss: issuer.getPublicKey(), sub: subject.getPublicKey(), name, nats };
  const text = `${part({ typ: 'JWT', alg: 'ed25519-nkey' })}.${part(claims)}`;
  return `${text}.${Buffer.from(issuer.sign(Buffer.from(text))).toString('base64url')}`;
};

/** Returns the configuration of a server in operator mode, and a matching `.creds` file. */
const operatorMode = () => {
  const [operator, system, account, user] = [
    nkeys.createOperator(),
    nkeys.createAccount(),
    nkeys.createAccount(),
    nkeys.createUser(),
  ];
  const limits = { subs: -1, data: -1, payload: -1, conn: -1, imports: -1, exports: -1, wildcards: true, leaf: -1 };
  const store = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 };
  const accountOf = (limited: object) => ({ type: 'account', version: 2, limits: limited });
  const about = { type: 'operator', version: 2, system_account: system.getPublicKey() };
  const seed = new TextDecoder().decode(user.getSeed());
  return {
    config: `
      operator: ${jwtOf(operator, operator, 'O', about)}
      resolver: MEMORY
      resolver_preload: {
        ${system.getPublicKey()}: ${jwtOf(system, operator, 'SYS', accountOf(limits))}
        ${account.getPublicKey()}: ${jwtOf(account, operator, 'A', accountOf({ ...limits, ...store }))}
      }`,
    creds: `-----BEGIN NATS USER JWT-----
${jwtOf(user, account, 'U', { type: 'user', version: 2, subs: -1, data: -1, payload: -1 })}
------END NATS USER JWT------

************************* IMPORTANT *************************

-----BEGIN USER NKEY SEED-----
${seed}
------END USER NKEY SEED------
`,
    seed,
  };
};

const start = async (config: string): Promise<string> => {
  const directory = temporaryDirectory();
  const text = `listen: "127.0.0.1:-1"\njetstream { store_dir: ${JSON.stringify(directory)} }\n${config}`;
  const server = await startNatsServer({ directory, config: text, clock: createClock() });
  onTestFinished(() => server.stop());
  return server.url;
};

const fileWith = (text: string): string => {
  const file = join(temporaryDirectory(), 'login');
  writeFileSync(file, text);
  return file;
};

const eu = { region: 'eu', key: '01'.repeat(32) };

/** Returns the connection that a synced folder gets from `--creds` and `NATS_URL`. */
const region = (url: string, creds?: string) =>
  createJetStreamAccess(
    { cwd: '/', env: { NATS_URL: url }, globals: { dir: undefined, nats: undefined, yes: false, login: { creds } } },
    eu,
  );

const openAndClose = async (access: Pick<JetStreamAccess, 'open'>): Promise<void> => {
  const connection = await access.open();
  onTestFinished(() => connection.close());
  await jetstreamManager(connection);
};

const program = async (nats: NonNullable<CreateSystemOptions['nats']>): Promise<void> => {
  const { world, close } = await openWorld({ nats });
  onTestFinished(close);
  await openAndClose(world.jetStream!);
};

const wanted = {
  key: 'it requires an authorised user key or a valid .creds file',
  password: 'it requires a user and password, or a token',
};
const withLogin = (url: string, login: string): string => url.replace('//', `//${login}@`);

test('a server in operator mode accepts a .creds file, and errors say that one is required', async () => {
  const { config, creds, seed } = operatorMode();
  const servers = await start(config);
  await openAndClose(region(servers, fileWith(creds)));
  await program({ servers, creds });
  await expect(region(servers, fileWith(seed)).open()).rejects.toThrow(`does not accept this key; ${wanted.key}`);
  await expect(region(servers).open()).rejects.toThrow('requires authentication with an authorised user key');
  const other = fileWith(operatorMode().creds);
  await expect(region(servers, other).open()).rejects.toThrow(`does not accept these credentials; ${wanted.key}`);
});

test('a server with nkeys accepts a seed file', async () => {
  const user = nkeys.createUser();
  const seed = new TextDecoder().decode(user.getSeed());
  const servers = await start(`authorization { users: [{ nkey: ${user.getPublicKey()} }] }`);
  await openAndClose(region(servers, fileWith(`# eu\n${seed}\n`)));
  await program({ servers, seed });
});

test('a password is taken from the URL or the options and never appears in an error', async () => {
  const servers = await start('authorization { users: [{ user: eu, password: "s3c/ret@,:" }] }');
  const url = withLogin(servers, 'eu:s3c%2Fret%40%2C%3A');
  await openAndClose(region(url));
  await program({ servers: url });
  await program({ servers, user: 'eu', pass: 's3c/ret@,:' });
  await expect(region(servers).open()).rejects.toThrow('requires authentication with a user and password, or a token');
  const wrong = await region(withLogin(servers, 'eu:s3cond'))
    .open()
    .catch((error: unknown) => error);
  expect(inspect(wrong, { depth: 9 })).toContain(`does not accept this user and password; ${wanted.password}`);
  expect(inspect(wrong, { depth: 9 })).not.toContain('s3c');
  for (const malformed of ['eu:s3c/ret@,:', 'eu:s3c%ret', 'eu:s3c,ret']) {
    const error = await program({ servers: withLogin(servers, malformed) }).catch((one: unknown) => one);
    expect(inspect(error, { depth: 9 })).toContain('expected nats://host:port');
    expect(inspect(error, { depth: 9 })).not.toContain('s3c');
  }
});

test('a token is taken from the URL or the options', async () => {
  const servers = await start('authorization { token: s3cret }');
  await openAndClose(region(withLogin(servers, 's3cret')));
  await program({ servers, token: 's3cret' });
  await expect(program({ servers, token: 'other' })).rejects.toThrow(`does not accept this token; ${wanted.password}`);
});

test('an authentication failure is reported even if the next server is unreachable', async () => {
  const refusing = await start('authorization { token: s3cret }');
  const port = await reservePort();
  const servers = [refusing, `nats://127.0.0.1:${port}`];
  await expect(program({ servers, token: 'other' })).rejects.toThrow('does not accept this token');
});

test('three addresses of the same server count as one replica', async () => {
  const url = await start('');
  const { port } = new URL(url);
  const access = region([url, `nats://localhost:${port}`, `nats://127.0.0.2:${port}`].join(', '));
  await openAndClose(access);
  expect(access.replicas).toBe(1);
});

test('credentials on the command line are rejected, because other users can read them', () => {
  const globals = { dir: undefined, nats: 'nats://eu:s3cret@127.0.0.1', yes: false };
  expect(() => createJetStreamAccess({ cwd: '/', env: {}, globals }, eu)).toThrow('put the URL in NATS_URL');
});

test('an application that waits for its server logs the outage and the connection', async () => {
  const port = await reservePort();
  const url = `nats://127.0.0.1:${port}`;
  const lines: unknown[] = [];
  const note = (action: string, fields?: object) => void lines.push({ action, ...fields });
  const log = { debug: note, info: note, warn: note, error: note, child: () => log };
  const { close } = await openWorld({ nats: { servers: url, whenAway: 'wait' }, log });
  onTestFinished(async () => close());
  expect(lines).toEqual([{ action: 'bus_away', reason: expect.stringContaining(url) }]);
  const file = join(temporaryDirectory(), 'server.conf');
  writeFileSync(file, `host: 127.0.0.1\nport: ${port}\n`);
  const server = spawn(requireNatsServer(), ['-c', file], { stdio: 'ignore' });
  onTestFinished(() => void server.kill());
  await until('the connection', () => lines.length > 1 || undefined);
  expect(lines.at(-1)).toMatchObject({ action: 'bus_connected' });
});
