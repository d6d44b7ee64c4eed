/**
 * `bench -- efficiency` measures what tokens, revocations and keys cost a real cluster, in CPU time and bytes.
 * `--part <name>` runs one part, and `--scale 10` runs the workloads at ten times their size.
 */
import { createPublicKey, generateKeyPairSync, sign, verify } from 'node:crypto';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { askVerb } from '../../bus/askVerb.ts';
import { connectClient } from '../../client/client.ts';
import { delay } from '../../timing/waiting.ts';
import { findServerPids, measureUsage } from '../cluster/processUsage.ts';
import { enrolDevices } from '../identity/burst.ts';
import {
  type Bench,
  BenchError,
  buildReport,
  checkThreshold,
  figure,
  type PartResult,
  parseScale,
  selectParts,
} from '../report.ts';
import { callOptions, longEpochs, randomHex, repeat, type Workload, withCluster } from './workloads.ts';

const verificationsPerSample = 3_000;
/** Gossip about earlier revocations has ended after this long. */
const gossipSettleMs = 3_000;

/** Returns the CPU time of one Ed25519 verification by `node:crypto`, in ms. */
const measureVerificationMs = (): number => {
  const { privateKey } = generateKeyPairSync('ed25519');
  const [publicKey, message] = [createPublicKey(privateKey), new Uint8Array(128)];
  const signature = sign(null, message, privateKey);
  const before = process.cpuUsage();
  for (let n = 0; n < verificationsPerSample; n++) verify(null, message, publicKey, signature);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000 / verificationsPerSample;
};

const singleBar = (name: string, value: number, unit: string, limit: number): PartResult => ({
  figures: {},
  bars: [checkThreshold(name, value, unit, '<=', limit)],
});

const grant = ({ bus }: Workload, node: string, epoch: number) =>
  askVerb(bus, node, 'mat.grant', { devicePseudonym: randomHex(12), epoch }, callOptions);
const revoke = ({ bus }: Workload, node: string, matId = randomHex(16)) =>
  askVerb(bus, node, 'mat.revoke', { matId }, callOptions);

const tokens = (scale: number) =>
  withCluster(3, longEpochs, async (cluster) => {
    const [count, epoch] = [600 * scale, await cluster.currentEpoch()];
    const burst = (size: number) => repeat(size, 96, (n) => grant(cluster, `validator-${(n % 3) + 1}`, epoch));
    await burst(300);
    const { cpuMs } = await measureUsage(cluster.pids, () => burst(count));
    return singleBar('CPU time of a 2-of-3 token', cpuMs / count / measureVerificationMs(), 'verifications', 40);
  });

const gossip = (scale: number) =>
  withCluster(3, longEpochs, async (cluster) => {
    const { clock, leader, nodes } = cluster;
    const rounds = 40;
    await repeat(5_000 * scale, 64, () => revoke(cluster, leader));
    await delay(clock, gossipSettleMs);
    const { readBytes } = await measureUsage(findServerPids(cluster.pid), async () => {
      await repeat(rounds, 1, () => Promise.all([delay(clock, 100), ...nodes.map((node) => revoke(cluster, node))]));
      await delay(clock, gossipSettleMs);
    });
    return singleBar('bytes through the servers per revocation', readBytes / (rounds * nodes.length), 'B', 8_000);
  });

/** Starts a TCP relay to a server, which counts the bytes that its clients receive. */
const startRelay = async (serverUrl: string) => {
  const counter = { receivedBytes: 0 };
  const relay = createServer((client) => {
    const server = connect(Number(new URL(serverUrl).port), '127.0.0.1');
    server.on('data', ({ length }) => {
      counter.receivedBytes += length;
    });
    client.on('error', () => server.destroy()).pipe(server);
    server.on('error', () => client.destroy()).pipe(client);
  });
  await new Promise<void>((resolve) => relay.listen(0, '127.0.0.1', resolve));
  return { counter, url: `nats://127.0.0.1:${(relay.address() as AddressInfo).port}`, close: () => relay.close() };
};

const verifier = (scale: number) =>
  withCluster(1, longEpochs, async (cluster) => {
    const [count, epoch] = [20, await cluster.currentEpoch()];
    await repeat(1_500 * scale, 16, () => revoke(cluster, cluster.leader));
    const relay = await startRelay(cluster.login.server);
    const client = await connectClient({ login: cluster.dir, nats: relay.url });
    try {
      const tokenVerifier = await client.tokenVerifier();
      relay.counter.receivedBytes = 0;
      await repeat(count, 1, async () => {
        const { mat, token } = await grant(cluster, cluster.leader, epoch);
        await revoke(cluster, cluster.leader, mat.matId);
        const isRevoked = async () => tokenVerifier.verify(token).reason === 'revoked' || undefined;
        await cluster.waitFor('the verifier', isRevoked, callOptions.timeoutMs);
      });
      return singleBar('bytes to a verifier per revocation', relay.counter.receivedBytes / count, 'B', 2_000);
    } finally {
      await client.close();
      relay.close();
    }
  });

/** Measures a whole number of configuration rotations, so that both samples include as many ledger blocks. */
const measureEpochs = async (cluster: Workload, count: number) => {
  const waitUntil = async (epoch: number): Promise<void> => {
    while ((await cluster.currentEpoch()) < epoch) await delay(cluster.clock, 500);
  };
  const firstEpoch = (await cluster.currentEpoch()) + count;
  await waitUntil(firstEpoch);
  return measureUsage(cluster.pids, () => waitUntil(firstEpoch + count));
};

const silentFleet = (scale: number) => {
  const parameters = { epochDurationMs: 5_000, configRotationEpochs: 4 };
  return withCluster(1, parameters, async (cluster): Promise<PartResult> => {
    const epochs = parameters.configRotationEpochs;
    const empty = await measureEpochs(cluster, epochs);
    await enrolDevices(cluster, 20_000 * scale);
    const full = await measureEpochs(cluster, epochs);
    return {
      figures: {
        'CPU time of an epoch with a silent fleet': figure('ms', [full.cpuMs / epochs]),
        'bytes written in that epoch': figure('B', [full.writtenBytes / epochs]),
      },
      bars: [
        checkThreshold('CPU time, silent fleet / empty fleet', full.cpuMs / empty.cpuMs, '×', '<=', 1.2),
        checkThreshold('bytes, silent fleet / empty fleet', full.writtenBytes / empty.writtenBytes, '×', '<=', 1.2),
      ],
    };
  });
};

const measuredKeys = (scale: number) =>
  withCluster(2, longEpochs, async (cluster) => {
    const [macs, epoch] = [await enrolDevices(cluster, 1_000 * scale), await cluster.currentEpoch()];
    const gateway = await connectClient({ login: join(cluster.dir, 'nodes', 'validator-1') });
    const derive = async (n: number): Promise<void> => {
      const request = { deviceMac: macs[n] ?? '', epoch, features: { count: 8, packed: Uint8Array.of(n & 0xff) } };
      const keys = await gateway.deriveKeys(request, { ...callOptions, node: cluster.leader });
      if (keys.measurement !== 'used') throw new BenchError('a measurement was not used');
    };
    try {
      const { writtenBytes } = await measureUsage(cluster.pids.slice(-1), () => repeat(macs.length, 64, derive));
      return singleBar("bytes written for a device's measured keys", writtenBytes / macs.length, 'B', 5_000);
    } finally {
      await gateway.close();
    }
  });

const parts = { tokens, gossip, verifier, silentFleet, measuredKeys };

export const efficiencyBench: Bench = {
  run: async (args, logProgress) => {
    const scale = parseScale(args);
    const results: PartResult[] = [];
    for (const part of selectParts(parts, args)) {
      logProgress(part.name);
      results.push(await part(scale));
    }
    return buildReport('efficiency', results);
  },
};
