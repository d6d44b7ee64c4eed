/** Tests how a cluster's NATS servers advertise themselves, and the server of a validator that joins later. */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { natsConfig, type ServerConfig } from '../../../../bus/nats/serverConfig.ts';
import {
  type ClusterFiles,
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readMembership,
  readNkey,
} from '../../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../../cluster/files/nodeFiles.ts';
import { planNewServer } from '../../../../cluster/files/servers/newServer.ts';
import {
  clusteredServerConfig,
  readServerFile,
  resolveServerTls,
} from '../../../../cluster/files/servers/serverFile.ts';
import { dealShares } from '../../../../cluster/files/tokenKey.ts';
import { writeFilesAtomic } from '../../../../cluster/files/write.ts';
import { planLocalServers } from '../../../../cluster/host/servers/ports.ts';
import { withServerIdentity } from '../../../../cluster/host/servers/serverIdentity.ts';
import { createRandom, createSeededRandom } from '../../../../runtime/world/random.ts';
import { sharedCluster, writeCluster } from '../../../support/cluster/clusterFiles.ts';
import { signFields } from '../../../support/cluster/signing.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const hosts = ['v1.example.com', '192.0.2.2', '[2001:db8::3]'];
const servers = hosts.map((host) => ({ url: `tls://${host}:4222`, websocketPort: 5222, routePort: 6222 }));
const dir = sharedCluster({ validators: 3, nats: { url: servers[0]?.url ?? '', websocketPort: 5222, servers } });

const read = (): ClusterFiles & Pick<ReturnType<typeof readMembership>, 'snapshot'> => {
  const files = readClusterFiles(dir);
  return { ...files, snapshot: readMembership(clusterPaths(dir).membership, files.config).snapshot };
};

const configOf = (name: string, { config, parameters, snapshot }: ReturnType<typeof read>): ServerConfig => {
  const own = clusterPaths(dir).node(name);
  const file = readServerFile(own);
  if (file === undefined) throw new Error(`${name} has no server`);
  const tls = resolveServerTls(own, { certFile: 'cert.pem', keyFile: 'cert.key', caFile: 'ca.pem' });
  const about = { cluster: config.cluster, name, membership: snapshot, tls, dir: own, parameters };
  return withServerIdentity(clusteredServerConfig(file, about), snapshot);
};

it('each server advertises the address that its certificate is valid for', () => {
  const found = read();
  const advertised = hosts.map(
    (_, at) => /advertise: "(.*)"/.exec(natsConfig(configOf(`validator-${at + 1}`, found)))?.[1],
  );
  expect(advertised).toEqual(hosts.map((host) => `${host}:6222`));
});

it.each(['127.0.0.1', '192.0.2.2'])(
  'servers on random ports of %s dial the route ports of their peers, before and after they are replaced',
  { tags: 'slow' },
  async (host) => {
    const localDir = temporaryDirectory();
    const nats = await planLocalServers(2, createSeededRandom(1), host);
    await writeCluster(localDir, { nats, devices: 0 });
    const files = readClusterFiles(localDir);
    const { snapshot } = readMembership(clusterPaths(localDir).membership, files.config);
    const replacement = await planNewServer(files, snapshot, 'validator-2', undefined, createRandom());
    const members = snapshot.members.map((member) =>
      member.name === 'validator-2' ? { ...member, addresses: replacement?.addresses ?? [] } : member,
    );
    const own = clusterPaths(localDir).node('validator-1');
    const file = readServerFile(own);
    if (file === undefined) throw new Error('validator-1 has no server');
    const options = { cluster: 'lab', name: 'validator-1', tls: undefined, dir: own, parameters: files.parameters };
    for (const membership of [snapshot, { ...snapshot, members }])
      expect(clusteredServerConfig(file, { ...options, membership }).routes?.others).toEqual([
        `${host}:${nats.servers?.[1]?.routePort}`,
      ]);
  },
);

it('only a server with an IP address has the host names of the others in its certificate', () => {
  const valid = hosts.map((_, at) => {
    const paths = nodePaths(clusterPaths(dir).node(`validator-${at + 1}`));
    const certificate = new X509Certificate(readFileSync(paths.tls('certFile')));
    return [certificate.checkHost('v1.example.com') !== undefined, certificate.checkIP('192.0.2.2') !== undefined];
  });
  expect(valid).toEqual([
    [true, false],
    [true, true],
    [true, false],
  ]);
});

it('a validator that joins later gets a server, which the others find through the membership', async () => {
  const found = read();
  const { snapshot } = found;
  const name = 'berlin';
  const server = await planNewServer(found, snapshot, name, 'tls://berlin.example.com:4300', createRandom());
  const admin = readNkey(clusterPaths(dir).key('admin'));
  const request = { files: found, currentMembership: readClusterMembership(found), admin, nowMs: Date.now() };
  const { drafts } = signFields({ ...request, servers: [server!] }, {});
  writeFilesAtomic(dir, [...drafts, ...server!.drafts]);
  const member = { ...snapshot.members[0], name, addresses: server?.addresses ?? [] } as (typeof snapshot.members)[0];
  const next = { ...found, snapshot: { ...snapshot, members: [...snapshot.members, member] } };

  const routes = (text: string) => [...text.matchAll(/@(.*)"/g)].map(([, address]) => address);
  expect(routes(natsConfig(configOf('validator-2', next)))).toEqual([
    '[2001:db8::3]:6222',
    'berlin.example.com:6300',
    'v1.example.com:6222',
  ]);
  const own = natsConfig(configOf(name, next));
  expect(routes(own)).toContain('v1.example.com:6222');
  expect(own).toContain('store_dir');
  // A route would send the new secret to the machine that has left.
  const withoutFirst = { ...next, snapshot: { ...snapshot, members: next.snapshot.members.slice(1) } };
  for (const validator of ['validator-2', name])
    expect(routes(natsConfig(configOf(validator, withoutFirst)))).not.toContain('v1.example.com:6222');

  const authority = new X509Certificate(readFileSync(clusterPaths(dir).authority));
  const paths = nodePaths(clusterPaths(dir).node(name));
  const certificate = new X509Certificate(readFileSync(paths.tls('certFile')));
  expect(certificate.verify(authority.publicKey) && certificate.checkIssued(authority)).toBe(true);
  expect(certificate.checkHost('berlin.example.com')).toBe('berlin.example.com');
  expect(certificate.serialNumber).not.toBe(authority.serialNumber);
});

it('a validator gets no server if no address is given for it', async () => {
  const found = read();
  expect(await planNewServer(found, found.snapshot, 'validator-4', undefined, createRandom())).toBeUndefined();
});

it('the route secret changes only when a validator that knows it leaves', async () => {
  const found = read();
  const [own, currentMembership] = [
    readServerFile(clusterPaths(dir).node('validator-1')),
    { snapshot: found.snapshot, envelope: {} },
  ];
  const secretAfter = async (keepsRouteSecret: boolean) =>
    (
      await dealShares({ files: found, currentMembership }, found.snapshot.members, createRandom(), {
        threshold: 1,
        routeSecret: keepsRouteSecret ? 'known' : 'new',
      })
    ).routeSecret;
  expect(await secretAfter(true)).toBe(own?.routes.secret);
  expect(await secretAfter(false)).not.toBe(own?.routes.secret);
});

it('a requested server is refused if all nodes share one', async () => {
  const found = read();
  const shared = { ...found, config: { ...found.config, nats: { url: 'tls://nats.example.com:4222' } } };
  const plan = planNewServer(shared, found.snapshot, 'validator-4', 'tls://v4.example.com:4222', createRandom());
  await expect(plan).rejects.toThrow('upgrade --own-servers');
});
