/** Tests that `init` writes complete cluster files with private permissions, and that `up` and `node` accept them. */
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { readLogin } from '../../../client/login.ts';
import { FileError, TargetNotEmptyError } from '../../../cluster/errors.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { listKeyFiles } from '../../../cluster/files/keyFiles.ts';
import { toClusterName } from '../../../cluster/files/makeCluster.ts';
import { readNodeFiles } from '../../../cluster/files/nodeFiles.ts';
import { loadCluster } from '../../../cluster/files/readCluster.ts';
import { defaultWebsocketPort, hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import { makeDirectory } from '../../../cluster/files/write.ts';
import { createClock } from '../../../index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { decodeAdminBundle } from '../../../protocol/membership/sign.ts';
import { verifyAdminProof } from '../../../protocol/membership/verify.ts';
import { parseGroupShare } from '../../../protocol/tokens/groupKey.ts';
import { sharedCluster, writeCluster } from '../../support/cluster/clusterFiles.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const natsUrl = 'nats://127.0.0.1:4222';
const made = sharedCluster();
const madeMs = createClock().now();

let root: string;
let dir: string;
beforeEach(() => {
  root = temporaryDirectory();
  dir = join(root, 'lab');
  cpSync(made, dir, { recursive: true });
});

describe('a new cluster directory', () => {
  it('provides credentials for the operator or a node, even with fields from a newer version', () => {
    const config = join(dir, 'nodes', 'device-1', 'isochron.json');
    const written = JSON.parse(readFileSync(config, 'utf8'));
    writeFileSync(
      config,
      JSON.stringify({ ...written, newer: 1, nats: { ...written.nats, tls: { caFile: 'ca.pem' } } }),
    );
    const { natsSeed, kexSecret, mac, systemKey, membership, ...device } = readLogin(join(dir, 'nodes', 'device-1'));
    const tls = { caFile: join(dir, 'nodes', 'device-1', 'ca.pem') };
    const validators = ['validator-1', 'validator-2'];
    expect(device).toEqual({ cluster: 'lab', name: 'device-1', role: 'device', nats: natsUrl, tls, validators });
    expect([natsSeed, kexSecret, mac]).toEqual([
      expect.stringMatching(/^SU\w{56}$/),
      expect.stringMatching(/^[0-9a-f]{64}$/),
      expect.objectContaining({ length: 6 }),
    ]);
    expect(systemKey).toMatch(/^U\w{55}$/);
    expect(membership).toEqual(JSON.parse(readFileSync(clusterPaths(dir).membership, 'utf8')));
    const operator = {
      cluster: 'lab',
      name: 'operator',
      role: 'operator',
      nats: natsUrl,
      natsSeed: readFileSync(clusterPaths(dir).key('operator'), 'utf8').trim(),
    };
    expect(readLogin(dir)).toEqual({ ...operator, validators, systemKey, membership });
    writeFileSync(clusterPaths(dir).membership, 'damaged');
    expect(readLogin(dir), 'people need no membership').toEqual({ ...operator, validators: [], systemKey });
  });

  it('contains every expected file', () => {
    expect(readdirSync(dir).sort()).toEqual(
      [
        '.gitignore',
        'admin-bundle.txt',
        'dns.txt',
        'isochron.json',
        'keys',
        'membership.json',
        'nats.conf',
        'nodes',
      ].sort(),
    );
    expect(readdirSync(join(dir, 'keys'))).toEqual(['admin.nk', 'host.nk', 'operator.nk', 'system.nk', 'viewer.nk']);
    expect(readdirSync(join(dir, 'nodes'))).toEqual(['device-1', 'validator-1', 'validator-2']);
    const node = ['isochron.json', 'kex.key', 'member.nk', 'membership.json', 'nats.nk'];
    expect(readdirSync(join(dir, 'nodes', 'device-1'))).toEqual(node);
    expect(readdirSync(join(dir, 'nodes', 'validator-1')).sort()).toEqual([...node, 'mat.share'].sort());
  });

  it('makes secrets readable only by their owner', async () => {
    for (const { file, mode } of await listKeyFiles(dir)) expect([file, mode]).toEqual([file, '0600']);
    expect(statSync(clusterPaths(dir).adminBundle).mode & 0o777).toBe(0o600);
    expect(statSync(clusterPaths(dir).keys).mode & 0o777).toBe(0o700);
  });

  it('can be read back completely', async () => {
    const whole = await loadCluster(dir);
    expect(whole.nodes.map(({ config }) => config.name)).toEqual(['validator-1', 'validator-2', 'device-1']);
    expect(whole.updatedFiles).toEqual([]);
    expect(whole.users.map(({ name, role }) => `${name} ${role}`)).toEqual([
      'validator-1 validator',
      'validator-2 validator',
      'device-1 device',
      'host host',
      'operator operator',
      'viewer viewer',
    ]);
  });

  it('gives validators locally administered MACs in the order of their ranks', async () => {
    const { snapshot } = await loadCluster(dir);
    const validators = snapshot.members.filter(({ role }) => role === 'validator');
    expect(validators.map(({ rank }) => rank)).toEqual([1, 2]);
    const macs = validators.map(({ mac }) => toHex(mac));
    expect([...macs].sort()).toEqual(macs);
    for (const { mac, role, rank } of snapshot.members) {
      expect(mac[0]).toBe(0x02);
      if (role !== 'validator') expect(rank).toBeUndefined();
    }
  });

  it('uses different keys for connecting and for signing', async () => {
    const { snapshot } = await loadCluster(dir);
    const keys = snapshot.members.flatMap(({ natsKey, peerId }) => [natsKey, peerId]);
    expect(new Set(keys).size).toBe(keys.length);
  });

  it('starts counting epochs now, with the preset duration', async () => {
    const { snapshot, parameters } = await loadCluster(dir);
    expect(snapshot.deltaTMs).toBe(parameters.epochDurationMs);
    expect(snapshot.genesisMs).toBeGreaterThan(madeMs - snapshot.deltaTMs);
    expect(snapshot.genesisMs).toBeLessThanOrEqual(createClock().now());
  });

  it('gives all validators shares of one group key', async () => {
    const { nodes, snapshot } = await loadCluster(dir);
    const shares = await Promise.all(nodes.flatMap(({ groupShare }) => groupShare ?? []).map(parseGroupShare));
    expect(shares.map(({ index, threshold }) => [index, threshold])).toEqual([
      [1, 1],
      [2, 1],
    ]);
    for (const { groupKey } of shares) expect(toHex(groupKey)).toBe(toHex(snapshot.groupKey));
  });

  it('requires a majority of shares when there are three or more validators', async () => {
    await writeCluster(join(root, 'three'), { validators: 3, devices: 0 });
    const { nodes } = await loadCluster(join(root, 'three'));
    const shares = await Promise.all(nodes.map(({ groupShare }) => parseGroupShare(groupShare ?? new Uint8Array())));
    expect(shares.map(({ scheme, threshold }) => [scheme, threshold])).toEqual([
      ['frost', 2],
      ['frost', 2],
      ['frost', 2],
    ]);
  });

  it('requires TLS for a remote server, and configures the certificate paths', async () => {
    const make = (name: string, url: string) =>
      writeCluster(join(root, name), {
        validators: 1,
        devices: 0,
        preset: 'field',
        nats: { url, websocketPort: 5222 },
      });
    await expect(make('open', 'nats://192.0.2.1:4222')).rejects.toThrow(/use tls:\/\//);
    expect(existsSync(join(root, 'open'))).toBe(false);
    await make('secure', 'tls://nats.example.com:4222');
    const { config } = await loadCluster(join(root, 'secure'));
    expect(config.nats.tls).toEqual({ certFile: 'tls/cert.pem', keyFile: 'tls/key.pem' });
    expect(readFileSync(join(root, 'secure', 'nats.conf'), 'utf8')).toContain(join(root, 'secure', 'tls', 'cert.pem'));
    expect(readFileSync(join(root, 'secure', 'dns.txt'), 'utf8')).toContain('/dns4/nats.example.com/tcp/5222/tls/ws');
  });

  it('binds its server to the given address, or to all addresses for a host name', async () => {
    const hostOf = async (name: string, url: string): Promise<string | undefined> => {
      await writeCluster(join(root, name), { validators: 1, devices: 0, nats: { url, websocketPort: 5222 } });
      return /^host: "(.*)"$/m.exec(readFileSync(join(root, name, 'nats.conf'), 'utf8'))?.[1];
    };
    expect(await hostOf('named', 'tls://nats.example.com:4222')).toBe('0.0.0.0');
    expect(await hostOf('numbered', 'tls://192.0.2.1:4222')).toBe('192.0.2.1');
    expect(await hostOf('six', 'nats://[::1]:4222')).toBe('::1');
    expect(await hostOf('here', 'nats://localhost:4222')).toBe('localhost');
  });

  it('contains an admin bundle with a valid administrator proof', () => {
    const bundle = decodeAdminBundle(readFileSync(clusterPaths(dir).adminBundle, 'utf8'));
    expect(bundle.clusterId).toBe('lab');
    expect(bundle.bootstrap).toEqual(['nats://127.0.0.1:4222', 'ws://127.0.0.1:5222']);
    expect(() => verifyAdminProof(bundle.adminProof, { systemKey: bundle.systemKey })).not.toThrow();
  });

  it('contains the DNS records for its address', () => {
    const dns = readFileSync(clusterPaths(dir).dns, 'utf8');
    expect(dns).toContain('_dnsaddr.example.com. 300 IN TXT "dnsaddr=/ip4/127.0.0.1/tcp/4222"');
    expect(dns).toContain('"dnsaddr=/ip4/127.0.0.1/tcp/5222/ws"');
  });

  it('contains no seed in any file that other users can read', () => {
    const secrets = readdirSync(join(dir, 'keys')).map((name) => readFileSync(join(dir, 'keys', name), 'utf8').trim());
    for (const file of ['isochron.json', 'membership.json', 'nats.conf', 'dns.txt']) {
      const text = readFileSync(join(dir, file), 'utf8');
      for (const secret of secrets) expect(text).not.toContain(secret);
      expect(text).not.toMatch(/\bS[UOA][A-Z2-7]{56}\b/);
    }
  });

  it('has self-contained node directories', async () => {
    const copy = join(root, 'elsewhere');
    cpSync(join(dir, 'nodes', 'validator-2'), copy, { recursive: true });
    rmSync(dir, { recursive: true });
    expect((await readNodeFiles(copy)).member.rank).toBe(2);
  });

  it.each([
    ['an earlier cluster', () => undefined],
    [
      'any other file',
      () => {
        rmSync(dir, { recursive: true });
        mkdirSync(dir);
        writeFileSync(join(dir, 'notes.txt'), 'mine');
      },
    ],
  ])('never overwrites %s', async (_, prepare) => {
    prepare();
    const before = readdirSync(dir);
    await expect(writeCluster(dir)).rejects.toThrow(TargetNotEmptyError);
    expect(readdirSync(dir)).toEqual(before);
  });

  it('can be written into an existing empty directory', async () => {
    const empty = join(root, 'empty');
    mkdirSync(empty);
    const { ino } = statSync(empty);
    await writeCluster(empty);
    expect(statSync(empty).ino).toBe(ino);
    await expect(loadCluster(empty)).resolves.toBeDefined();
  });

  it('leaves nothing behind when it cannot be written', async () => {
    const file = join(root, 'file');
    writeFileSync(file, '');
    await expect(writeCluster(join(file, 'lab'))).rejects.toThrow(`${file}: expected a directory, found a file`);
    await expect(writeCluster(join(root, 'many'), { validators: 300 })).rejects.toThrow();
    expect(existsSync(join(root, 'many'))).toBe(false);
  });
});

describe('makeDirectory', () => {
  it('creates parent directories and returns the first one that it created', () => {
    const deep = join(root, 'a', 'b', 'c');
    expect(makeDirectory(deep)).toBe(join(root, 'a'));
    expect(statSync(deep).isDirectory()).toBe(true);
    expect(makeDirectory(deep)).toBeUndefined();
  });

  it('fails in one line for impossible paths, including those on which Node.js would loop forever', () => {
    const file = join(root, 'file');
    writeFileSync(file, '');
    expect(() => makeDirectory(file)).toThrow(`${file}: expected a directory, found a file`);
    expect(() => makeDirectory(join(file, 'x', 'y'))).toThrow(`${file}: expected a directory, found a file`);
    expect(() => makeDirectory(join(root, 'x'.repeat(300)))).toThrow(FileError);
    if (existsSync('/proc/self')) expect(() => makeDirectory('/proc/isochron/x')).toThrow(FileError);
  });
});

describe('cluster parameters', () => {
  it('are copied from isochron.json to every node, which uses only those that need no signature', async () => {
    const { config } = clusterPaths(dir);
    const json = JSON.parse(readFileSync(config, 'utf8')) as Record<string, unknown>;
    writeFileSync(config, JSON.stringify({ ...json, parameters: { gossipFanout: 2, storeFileMb: 99 } }));
    const whole = await loadCluster(dir);
    expect(whole.updatedFiles).toHaveLength(3);
    for (const { parameters } of [whole, ...whole.nodes])
      expect(parameters).toMatchObject({ gossipFanout: 1, storeFileMb: 99 });
    expect((await loadCluster(dir)).updatedFiles).toEqual([]);
  });

  it('are not written to any node while a cluster file is invalid', async () => {
    const { config, node } = clusterPaths(dir);
    const file = join(node('validator-1'), 'isochron.json');
    const before = readFileSync(file, 'utf8');
    const json = JSON.parse(readFileSync(config, 'utf8')) as Record<string, unknown>;
    writeFileSync(config, JSON.stringify({ ...json, parameters: { gossipFanout: 2 } }));
    writeFileSync(join(node('device-1'), 'member.nk'), 'x');
    await expect(loadCluster(dir)).rejects.toThrow(FileError);
    expect(readFileSync(file, 'utf8')).toBe(before);
  });
});

describe('a per-node URL', () => {
  const configure = (nodeUrls: Readonly<Record<string, string>>): string => {
    const { config } = clusterPaths(dir);
    const json = JSON.parse(readFileSync(config, 'utf8')) as { nats: object };
    writeFileSync(config, JSON.stringify({ ...json, nats: { ...json.nats, nodeUrls } }));
    return config;
  };

  it('can differ from the cluster URL', async () => {
    const before = (await loadCluster(dir)).config.nats.url;
    configure({ 'device-1': 'nats://127.0.0.1:5001' });
    const { nodes } = await loadCluster(dir);
    expect(nodes.map(({ config }) => config.nats.url)).toEqual([before, before, 'nats://127.0.0.1:5001']);
  });

  it('is rejected for an unknown node', async () => {
    const file = configure({ 'device-9': 'nats://127.0.0.1:5001' });
    await expect(loadCluster(dir)).rejects.toThrow(`${file}: nats.nodeUrls.device-9: expected a node name`);
    configure({ 'device-1': 'http://127.0.0.1' });
    await expect(loadCluster(dir)).rejects.toThrow(/nodeUrls/);
  });
});

describe('key files', () => {
  it('are listed with their public keys', async () => {
    const keys = await listKeyFiles(dir);
    expect(keys).toHaveLength(16);
    for (const { publicKey, problem } of keys) {
      expect(problem).toBeNull();
      expect(publicKey).toMatch(/^(U[A-Z2-7]{55}|[0-9a-f]{64})$/);
    }
  });

  it('are flagged if other users can read them', async () => {
    chmodSync(join(dir, 'keys', 'operator.nk'), 0o644);
    const open = (await listKeyFiles(dir)).filter((key) => !key.private);
    expect(open.map(({ file, mode }) => `${file} ${mode}`)).toEqual(['keys/operator.nk 0644']);
  });
});

describe('sizes, names and ports', () => {
  it('disk usage grows linearly with the number of devices', { tags: 'slow' }, async () => {
    const diskOf = async (devices: number): Promise<number> => {
      const made = join(temporaryDirectory(), 'lab');
      await writeCluster(made, { validators: 1, devices });
      const files = readdirSync(made, { recursive: true, encoding: 'utf8' }).map((name) => statSync(join(made, name)));
      return [...new Map(files.map(({ ino, size }) => [ino, size])).values()].reduce((sum, size) => sum + size, 0);
    };
    const [few, many] = [await diskOf(2), await diskOf(20)];
    expect(many).toBeLessThan(10 * few);
  });

  it.each([
    ['My Lab!', 'my-lab'],
    ['lab', 'lab'],
    ['---', 'isochron'],
    ['Köln', 'koeln'],
    ['Ko\u0308ln Süd', 'koeln-sued'],
    ['São-Tomé', 'sao-tome'],
    ['Łomża', 'lomza'],
    ['Iğdır', 'igdir'],
    ['x'.repeat(40), 'x'.repeat(32)],
    [`${'x'.repeat(31)}-y`, 'x'.repeat(31)],
  ])('the directory name %j gives the cluster name %j', (name, cluster) => {
    expect(toClusterName(name)).toBe(cluster);
  });

  it('a URL without a port uses 4222', () => {
    expect(hostAndPort('nats://example.com')).toEqual({ host: 'example.com', port: 4222 });
    expect(hostAndPort('nats://[::1]:24333')).toEqual({ host: '[::1]', port: 24_333 });
  });

  it('the derived WebSocket port is always valid', () => {
    expect(defaultWebsocketPort('nats://h:4222')).toBe(5222);
    expect(defaultWebsocketPort('nats://h:65000')).toBe(64_000);
  });
});
