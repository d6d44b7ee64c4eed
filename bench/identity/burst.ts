/** The burst at an epoch boundary: enrolled devices all request their new keys and a token at the same time. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askVerb } from '../../bus/askVerb.ts';
import { type Client, connectClient } from '../../client/client.ts';
import { makeCluster } from '../../cluster/files/makeCluster.ts';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { toHex } from '../../protocol/bytes.ts';
import { x25519Public } from '../../protocol/crypto.ts';
import { enrolDevicesMax } from '../../protocol/identity/verbs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { delay } from '../../timing/waiting.ts';
import { type RealCluster, startCluster } from '../cluster/realCluster.ts';
import { repeat } from '../efficiency/workloads.ts';
import { checkThreshold, figure, median, type PartResult, type RunOptions } from '../report.ts';

/** A two-validator cluster signs a token with one validator. A three-validator cluster needs a 2-of-3 signature. */
const validatorCounts = [2, 3] as const;
const devicesDefault = 500;
const roundsMax = 2;
const callOptions = { timeoutMs: 20_000 };
/** Keeps tokens valid for extra epochs, so that none expires before the benchmark counts them. */
const parameters = { epochTolerance: 10 };
/** Delay before the issued tokens are counted, so that the count includes duplicates that are still being signed. */
const drainMs = 1_000;

export const enrolDevices = async ({ bus, nodes }: RealCluster, count: number): Promise<readonly Uint8Array[]> => {
  const random = createRandom();
  const macs = Array.from({ length: count }, (_, index) =>
    Uint8Array.of(6, 0, 0, index >>> 16, (index >>> 8) & 0xff, index & 0xff),
  );
  // Generating all keys of a large fleet at once would block this process until the server dropped its connection.
  for (let offset = 0; offset < count; offset += enrolDevicesMax) {
    const devices = macs
      .slice(offset, offset + enrolDevicesMax)
      .map((mac) => ({ deviceMac: toHex(mac), kexKey: toHex(x25519Public(random.bytes(32))) }));
    for (const node of nodes) await askVerb(bus, node, 'keys.enrol', { devices }, callOptions);
  }
  return macs;
};

const collectTokenIds = async ({ bus }: RealCluster, ids: Set<string>): Promise<void> => {
  for (let cursor = 0; ; ) {
    const {
      last: nextCursor,
      more: hasMore,
      tokens,
    } = await askVerb(bus, 'validator-1', 'mat.list', { after: cursor, fresh: cursor === 0 });
    for (const { matId } of tokens) ids.add(matId);
    if (!hasMore) return;
    cursor = nextCursor;
  }
};

const currentEpoch = async ({ bus }: RealCluster): Promise<number> =>
  (await askVerb(bus, 'any', 'epoch.get', {})).epoch;

/** Returns the number of devices served per second. */
const runBurst = async (cluster: RealCluster, clients: readonly Client[], macs: readonly Uint8Array[]) => {
  const epoch = await currentEpoch(cluster);
  const startMs = cluster.clock.elapsed();
  await repeat(macs.length, devicesDefault, async (index) => {
    const client = clients[index % clients.length];
    await client?.issueToken(
      await client.deriveKeys({ deviceMac: macs[index] ?? '', epoch }, callOptions),
      callOptions,
    );
  });
  return (1_000 * macs.length) / (cluster.clock.elapsed() - startMs);
};

const measure = async (dir: string, devices: number, rounds: number) => {
  const cluster = await startCluster(dir);
  const clients: Client[] = [];
  try {
    // The enrolled devices have no NATS credentials, so clients with the validators' credentials act on their behalf.
    for (const node of cluster.nodes) clients.push(await connectClient({ login: join(dir, 'nodes', node) }));
    const macs = await enrolDevices(cluster, devices);
    // The first burst is a warm-up.
    await runBurst(cluster, clients, macs);
    const rates: number[] = [];
    const tokenIds = new Set<string>();
    for (let round = 0; round < rounds; round++) {
      await collectTokenIds(cluster, tokenIds);
      const previousEpoch = await currentEpoch(cluster);
      await cluster.waitFor(
        'the next epoch',
        async () => (await currentEpoch(cluster)) > previousEpoch || undefined,
        callOptions.timeoutMs,
      );
      rates.push(await runBurst(cluster, clients, macs));
    }
    await delay(cluster.clock, drainMs);
    await collectTokenIds(cluster, tokenIds);
    return { rates, tokensPerRequest: tokenIds.size / ((rounds + 1) * devices) };
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    await cluster.stop();
  }
};

export const measureTokenBurst = async ({ rounds, logProgress }: RunOptions, scale: number): Promise<PartResult> => {
  const random = createRandom();
  const devices = devicesDefault * scale;
  const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  try {
    const results = [];
    for (const validators of validatorCounts) {
      const [port = 0, websocketPort = 0] = await findFreePorts(random);
      const nats = { url: `nats://127.0.0.1:${port}`, websocketPort };
      const dir = join(folder, `lab${validators}`);
      await makeCluster({ dir, validators, devices: 0, preset: 'lab', parameters, nats }, createClock(), random);
      results.push({ name: `${validators} validators`, ...(await measure(dir, devices, Math.min(rounds, roundsMax))) });
      logProgress(`burst: ${validators} validators`);
    }
    const [two = 0, three = 0] = results.map(({ rates }) => median(rates));
    return {
      figures: Object.fromEntries(results.map(({ name, rates }) => [`devices served, ${name}`, figure('/s', rates)])),
      bars: [
        checkThreshold('devices served, 3 validators / 2 validators', three / two, '×', '>=', 0.4),
        ...results.map(({ name, tokensPerRequest }) =>
          checkThreshold(`tokens signed per request, ${name}`, tokensPerRequest, '×', '<=', 1.05),
        ),
      ],
    };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
};
