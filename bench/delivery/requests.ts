/**
 * Measures end-to-end share requests over NATS, HTTP and gRPC. The client signs a request, and the server verifies it,
 * encrypts a share, stores it and replies. The server and the clients run on the same machine.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askVerb } from '../../bus/askVerb.ts';
import { Dealer } from '../../client/delivery/dealer.ts';
import { overGrpc, overRest } from '../../client/delivery/httpTransports.ts';
import { createBusTransport, type DeliveryTransport } from '../../client/delivery/transport.ts';
import { clusterPaths, readClusterFiles, readNkey } from '../../cluster/files/clusterFiles.ts';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { toBase64, utf8 } from '../../protocol/bytes.ts';
import { openCurve } from '../../protocol/delivery/curve.ts';
import { requestSigningInput } from '../../protocol/delivery/seal.ts';
import type { ShareRequest } from '../../protocol/delivery/verbs.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { delay } from '../../timing/waiting.ts';
import { cliMainPath, type RealCluster, startCluster } from '../cluster/realCluster.ts';
import { checkThreshold, type Figure, figure, median, type PartResult, quantile, type RunOptions } from '../report.ts';

const holderCount = 250;
const holdersPerBackup = 5;
/** Number of backups per round. */
const backupsPerRound = 400;
const inFlight = 64;
const pendingMax = 512;
const requestOptions = { timeoutMs: 30_000 };
const random = createRandom();
const curve = openCurve();

interface Holder {
  readonly name: string;
  readonly secret: Uint8Array;
  readonly publicKey: Uint8Array;
}

const startDeliveryCluster = async (directory: string) => {
  // The benchmark's share holders have unsigned keys.
  const settings = ['--validators', '1', '--devices', '0', '--set', 'onlySealedSecrets=false'];
  execFileSync(process.execPath, [cliMainPath, 'init', directory, ...settings]);
  const [port, grpcPort] = await findFreePorts(random);
  const file = join(directory, 'nodes', 'validator-1', 'isochron.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), delivery: { port, grpcPort } }));
  const cluster = await startCluster(directory);
  const transports: Record<string, DeliveryTransport> = {
    NATS: createBusTransport(cluster.bus, 'validator-1'),
    REST: overRest(`http://127.0.0.1:${port}`),
    gRPC: overGrpc(`http://127.0.0.1:${grpcPort}`),
  };
  return { cluster, transports };
};

const registerHolders = async ({ bus }: RealCluster): Promise<readonly Holder[]> => {
  const allHolders = Array.from({ length: holderCount }, (_, index): Holder => {
    const secret = random.bytes(32);
    return { name: `client-${index}`, secret, publicKey: curve.publicKey(secret) };
  });
  for (const { name, publicKey } of allHolders)
    await askVerb(bus, 'validator-1', 'delivery.register', { client_id: name, public_key: toBase64(publicKey) });
  return allHolders;
};

/** Creates new backups and returns a request builder for each share. Requests are signed just before they are sent. */
const prepareRequests = async ({ bus, clock, cluster, dir }: RealCluster, allHolders: readonly Holder[]) => {
  const dealer = new Dealer({
    ask: (verb, message) => askVerb(bus, 'validator-1', verb, message, requestOptions),
    cluster,
    systemKey: readClusterFiles(dir).config.systemKey,
    signer: nkeySigner(readNkey(clusterPaths(dir).key('operator')).seed),
    clock,
    random,
  });
  const createBackup = async (index: number): Promise<(() => ShareRequest)[]> => {
    const firstHolderIndex = (index * holdersPerBackup) % allHolders.length;
    const recipients = allHolders.slice(firstHolderIndex, firstHolderIndex + holdersPerBackup);
    const names = recipients.map(({ name }) => name);
    const { backupId: backup_id } = await dealer.share(utf8('the secret'), 2, names);
    return recipients.map(({ name, secret, publicKey }) => () => {
      const fields = { client_id: name, nonce: toBase64(random.bytes(16)), timestamp: Math.floor(clock.now()) };
      const signedBytes = requestSigningInput(cluster, 'request', fields, [backup_id, publicKey]);
      const signature = toBase64(curve.sign(secret, signedBytes));
      return { ...fields, backup_id, client_public_key: toBase64(publicKey), signature };
    });
  };
  // One at a time, because sealing blocks this process, and concurrent deposits would time out meanwhile.
  const requestBuilders: (() => ShareRequest)[] = [];
  for (let index = 0; index < backupsPerRound; index++) requestBuilders.push(...(await createBackup(index)));
  return requestBuilders;
};

/** Returns the requests per second under saturating load. */
const measurePeakRate = async (
  { clock }: RealCluster,
  transport: DeliveryTransport,
  requestBuilders: (() => ShareRequest)[],
): Promise<number> => {
  const count = requestBuilders.length;
  const startMs = clock.elapsed();
  const runCaller = async (): Promise<void> => {
    for (let buildRequest = requestBuilders.pop(); buildRequest !== undefined; buildRequest = requestBuilders.pop())
      await transport.request(buildRequest(), requestOptions);
  };
  await Promise.all(Array.from({ length: inFlight }, runCaller));
  return (1_000 * count) / (clock.elapsed() - startMs);
};

/** Sends requests at a fixed rate, and returns the p99 latency in ms. */
const measureLatency = async (
  { clock }: RealCluster,
  transport: DeliveryTransport,
  requestBuilders: readonly (() => ShareRequest)[],
  perSecond: number,
) => {
  const startMs = clock.elapsed();
  const latenciesMs: number[] = [];
  let pendingCount = 0;
  const pendingRequests = requestBuilders.map(async (buildRequest, index) => {
    const dueMs = startMs + (1_000 * index) / perSecond;
    await delay(clock, Math.max(0, dueMs - clock.elapsed()));
    const sentAtMs = clock.elapsed();
    // Limit the requests in flight. A validator accepts at most 1,024, and a one-second stall would exceed that limit.
    while (pendingCount >= pendingMax) await delay(clock, 1);
    pendingCount += 1;
    await transport.request(buildRequest(), requestOptions).finally(() => {
      pendingCount -= 1;
    });
    latenciesMs.push(clock.elapsed() - sentAtMs);
  });
  await Promise.all(pendingRequests);
  return quantile(latenciesMs, 0.99);
};

const minRates: Readonly<Record<string, number>> = { NATS: 2_000, REST: 2_000, gRPC: 1_000 };

export const requests = async ({ rounds, logProgress }: RunOptions): Promise<PartResult> => {
  const directory = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const { cluster, transports } = await startDeliveryCluster(join(directory, 'lab'));
  const figures: Record<string, Figure> = {};
  const bars: PartResult['bars'][number][] = [];
  try {
    const allHolders = await registerHolders(cluster);
    for (const [name, transport] of Object.entries(transports)) {
      const rates: number[] = [];
      const p99: number[] = [];
      for (let round = 0; round < rounds; round++) {
        const rate = await measurePeakRate(cluster, transport, await prepareRequests(cluster, allHolders));
        rates.push(rate);
        p99.push(await measureLatency(cluster, transport, await prepareRequests(cluster, allHolders), rate / 2));
        logProgress(
          `${name}: ${Math.round(rate)} requests per second, p99 ${p99.at(-1)?.toFixed(1)} ms at half that load`,
        );
      }
      figures[`requests over ${name}`] = figure('1/s', rates);
      figures[`p99 at half load, ${name}`] = figure('ms', p99);
      bars.push(checkThreshold(`requests over ${name}`, median(rates), '1/s', '>=', minRates[name] ?? 0));
      bars.push(checkThreshold(`p99 at half load, ${name}`, median(p99), 'ms', '<=', 50));
    }
  } finally {
    await Promise.all(Object.values(transports).map((transport) => transport.close()));
    await cluster.stop();
    rmSync(directory, { recursive: true, force: true });
  }
  return { figures, bars };
};
