/**
 * Runs one scenario of `bench -- traffic` in a new network namespace, and prints the device's IP bytes per second. The
 * device has a namespace of its own, so that its IP counters contain nothing else. The other devices are
 * stand-ins that log in with their own keys, send signed heartbeats and answer pings.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connectNats } from '../../bus/nats/transport.ts';
import { askService } from '../../client/service.ts';
import { clusterPaths, readClusterFiles, readClusterMembership, readNkey } from '../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../cluster/files/nodeFiles.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import { presenceIntervalMs } from '../../protocol/intervals.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import { fieldParameters } from '../../protocol/parameters.ts';
import { verbs } from '../../protocol/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { delay, every, pollUntil } from '../../timing/waiting.ts';
import { cliMainPath } from '../cluster/realCluster.ts';
import { BenchError } from '../report.ts';
import { type TrafficScenario, trafficScenarios } from './scenarios.ts';

/** The warm-up covers the first pings of a fleet, and the growth of a revoked device's backoff. */
const warmUpMs = 180_000;
const cluster = 'site';
const deviceName = 'device-1';

const clock = createClock();
const random = createRandom();
const home = mkdtempSync(join(tmpdir(), 'isochron-traffic-'));
const dir = join(home, cluster);
const paths = clusterPaths(dir);
const env = { ...process.env, XDG_STATE_HOME: home, PATH: `${process.env.PATH}:/usr/sbin` };
const children: ChildProcess[] = [];
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());

const addressOf = (machine: number): string => `10.78.0.${machine}`;
const urlOf = (machine: number): string => `tls://${addressOf(machine)}:4222`;
const runCli = (...words: string[]) => execFileSync(process.execPath, [cliMainPath, ...words], { env, stdio: 'pipe' });
const configureNetwork = (pid: number, commands: readonly string[]) =>
  execFileSync('nsenter', ['-t', String(pid), '-n', 'ip', '-batch', '-'], { env, input: `${commands.join('\n')}\n` });

/** Starts a node in its own namespace, and returns its process ID. The shell holds it back until it has an address. */
const startNode = async (name: string, machine: number): Promise<number> => {
  const command = ['sh', '-c', 'read line && exec "$@"', 'sh', process.execPath, cliMainPath, 'node', paths.node(name)];
  const child = spawn('unshare', ['-n', ...command], { env, stdio: ['pipe', 'ignore', 'ignore'] });
  children.push(child);
  const { pid = 0 } = child;
  const hasNamespace = () => readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync('/proc/self/ns/net');
  await pollUntil(clock, hasNamespace, { intervalMs: 20, timeoutMs: 10_000 });
  configureNetwork(process.pid, [
    `link add port${machine} type veth peer name eth0 netns ${pid}`,
    `link set port${machine} master lan up`,
  ]);
  configureNetwork(pid, ['link set lo up', `addr add ${addressOf(machine)}/24 dev eth0`, 'link set eth0 up']);
  child.stdin.end('\n');
  return pid;
};

/** Returns the IPv4 bytes that a process's namespace has sent and received. */
const readIpBytes = (pid: number): number => {
  const [names = [], values = []] = readFileSync(`/proc/${pid}/net/netstat`, 'utf8')
    .split('\n')
    .filter((line) => line.startsWith('IpExt:'))
    .map((line) => line.split(' '));
  return Number(values[names.indexOf('InOctets')]) + Number(values[names.indexOf('OutOctets')]);
};

const startStandIn = async ({ mac, name }: Member): Promise<void> => {
  const { memberKey, natsKey } = nodePaths(paths.node(name));
  const login = { servers: urlOf(1), seed: readNkey(natsKey).seed, tls: { caFile: paths.authority } };
  const bus = await connectNats({ ...login, cluster, node: name, role: 'device', verbs, clock, random });
  stop.signal.addEventListener('abort', () => void bus.drain());
  bus.answer('presence.ping', () => ({ lateMs: 0 }));
  const { sign } = nkeySigner(readNkey(memberKey).seed);
  const sendHeartbeat = (): void => {
    const timestampMs = Math.floor(clock.now());
    const heartbeat = { type: 'presence', from: mac, count: timestampMs, timestampMs, lateMs: 0, missing: [] } as const;
    bus.say('presence.here', signMessage(heartbeat, cluster, sign));
  };
  every(clock, presenceIntervalMs(fieldParameters), sendHeartbeat, stop.signal);
};

const awaitSynchronized = async (timeoutMs: number): Promise<void> => {
  const isSynchronized = async () =>
    (await askService(paths.node(deviceName), 'get_current_epoch', {}).catch(ignoreIsochronError))?.synchronized;
  if (!(await pollUntil(clock, isSynchronized, { intervalMs: 1_000, timeoutMs, signal: stop.signal })))
    throw new BenchError('the device is not synchronised');
};

const measure = async ({ devices, isRevoked, parameters = {}, validators }: TrafficScenario, seconds: number) => {
  configureNetwork(process.pid, [
    'link add lan address 02:78:00:00:00:fe up type bridge',
    `addr add ${addressOf(254)}/24 dev lan`,
  ]);
  const machines = Array.from({ length: validators }, (_, index) => index + 1);
  const settings = Object.entries(parameters).flatMap(([name, value]) => ['--set', `${name}=${value}ms`]);
  const size = ['--validators', String(validators), '--devices', String(devices)];
  runCli('init', dir, '--preset', 'field', '--nats', machines.map(urlOf).join(), ...size, ...settings);
  for (const machine of machines) await startNode(`validator-${machine}`, machine);
  const devicePid = await startNode(deviceName, validators + 1);
  await awaitSynchronized(warmUpMs);
  const { members } = readClusterMembership(readClusterFiles(dir)).snapshot;
  for (const member of members) if (member.role === 'device' && member.name !== deviceName) await startStandIn(member);
  if (isRevoked) runCli('membership', 'revoke', deviceName, '--dir', dir, '--yes');
  await delay(clock, warmUpMs, stop.signal);
  const bytesBefore = readIpBytes(devicePid);
  await delay(clock, seconds * 1_000, stop.signal);
  const bytes = readIpBytes(devicePid) - bytesBefore;
  if (!isRevoked) await awaitSynchronized(0);
  return bytes / seconds;
};

try {
  const [name, minutes] = process.argv.slice(2);
  const scenario = trafficScenarios.find((candidate) => candidate.name === name);
  if (scenario === undefined) throw new BenchError(`there is no scenario '${name}'`);
  process.stdout.write(`${await measure(scenario, 60 * Number(minutes))}\n`);
} finally {
  stop.abort();
  await Promise.all(children.flatMap((child) => (child.kill() ? once(child, 'exit') : [])));
  rmSync(home, { recursive: true, force: true });
}
