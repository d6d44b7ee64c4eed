/**
 * `bench -- identity` measures key rotation and tokens. `--part <name>` runs one part, and `--quick` runs one round.
 */

import { createPublicKey, verify } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { clockFact } from '../../actors/facts.ts';
import { enrol } from '../../actors/identity/enrolled.ts';
import { createNode } from '../../actors/node.ts';
import { createNodeIdentity } from '../../actors/world.ts';
import { MemoryHub } from '../../bus/memory.ts';
import { makeCluster } from '../../cluster/files/makeCluster.ts';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { createSigner } from '../../protocol/crypto.ts';
import { generateClusterMaterial } from '../../protocol/material.ts';
import { Members } from '../../protocol/membership/types.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { type MatFields, signatureBytes } from '../../protocol/messages.ts';
import { parseParameters } from '../../protocol/parameters.ts';
import { decodeToken, type TokenVerifierState, validateToken } from '../../protocol/tokens/mats.ts';
import type { TokenReply } from '../../protocol/tokens/verbs.ts';
import { signedBytes, signMessage } from '../../protocol/wire.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { silentLog } from '../../runtime/observability/log/log.ts';
import { createMetrics } from '../../runtime/observability/metrics/metrics.ts';
import type { System } from '../../runtime/system/system.ts';
import { MemoStore } from '../../runtime/world/memory.ts';
import { createRandom } from '../../runtime/world/random.ts';
import type { Identity } from '../../runtime/world/world.ts';
import { openStore } from '../../storage/sqlite/store.ts';
import type { Store } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import { startCluster } from '../cluster/realCluster.ts';
import {
  BenchError,
  checkThreshold,
  defineBench,
  figure,
  figureFromSamples,
  median,
  type PartResult,
  quantile,
  type RunOptions,
} from '../report.ts';
import { measureTokenBurst } from './burst.ts';

// ── Key rotation for 100,000 devices on a full validator ──

const deviceCount = 100_000;
/** An epoch is about three times as long as the time limit for a rotation. */
const epochMs = 20_000;
const pollIntervalMs = 5;
const bytesPerMb = 1e6;

/**
 * Enrols the devices. Key agreement runs only for the first device, because running it for every device would dominate
 * the run time.
 */
const enrolDevices = (store: Store, { agree }: Identity): void => {
  const random = createRandom();
  const devices = Array.from({ length: deviceCount }, (_, index) => {
    const kexKey = random.bytes(32);
    const linkSecret = index === 0 ? agree(kexKey) : random.bytes(32);
    return { mac: Uint8Array.of(6, 0, 0, index >>> 16, (index >>> 8) & 0xff, index & 0xff), linkSecret, kexKey };
  });
  enrol({ store, memory: new MemoStore() }, devices);
};

/** Starts a single-validator cluster. */
const startNode = async (clock: Clock, store: Store): Promise<System> => {
  const random = createRandom();
  const parameters = parseParameters('lab', { epochDurationMs: epochMs });
  const genesisMs = Math.floor(clock.now());
  const bytes = (length: number) => random.bytes(length);
  const plan = { validators: 1, devices: 0, genesisMs, deltaTMs: epochMs, random: bytes };
  const material = await generateClusterMaterial({ cluster: 'bench', ...plan });
  const [node] = material.nodes;
  if (node === undefined) throw new Error('no node was generated');
  const { name, role } = node;
  const identity = createNodeIdentity({
    ...node,
    cluster: 'bench',
    memberSeed: node.member.seed,
    kexSecret: node.kex.secret,
  });
  enrolDevices(store, identity);
  const bus = new MemoryHub({ clock }).connect({ cluster: 'bench', node: name, role, clock, random });
  const config = {
    parameters,
    startedAtMs: clock.elapsed(),
    genesisMs,
    systemKey: material.system.publicKey,
    membership: material.membership,
  };
  const world = { clock, random, bus, store, identity, log: silentLog, metrics: createMetrics(), config };
  const system = createNode({ world, role, onExit: () => undefined });
  await system.start();
  return system;
};

interface Round {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly lagsMs: readonly number[];
  readonly rssMb: number;
}

const hasKeys = async (system: System, actor: string): Promise<boolean> => {
  const { context } = await system.look(actor);
  return (context as { readonly devices: number }).devices === deviceCount;
};

/** Measures from the start of the next epoch until all devices have keys. */
const measureRotation = async (clock: Clock, system: System, actor: string): Promise<Round> => {
  const currentEpoch = () => system.facts.get(clockFact)?.epoch ?? 0;
  const previousEpoch = currentEpoch();
  while (currentEpoch() === previousEpoch) await delay(clock, 1);
  const startMs = clock.elapsed();
  const cpuBefore = process.cpuUsage();
  const lagsMs: number[] = [];
  let rss = 0;
  do {
    const polledAtMs = clock.elapsed();
    await delay(clock, pollIntervalMs);
    lagsMs.push(Math.max(0, clock.elapsed() - polledAtMs - pollIntervalMs));
    rss = Math.max(rss, process.memoryUsage.rss());
    if (currentEpoch() > previousEpoch + 1) throw new BenchError(`not done within an epoch of ${epochMs / 1_000} s`);
  } while (!(await hasKeys(system, actor)));
  const { user, system: kernel } = process.cpuUsage(cpuBefore);
  const seconds = (clock.elapsed() - startMs) / 1_000;
  return { seconds, cpuSeconds: (user + kernel) / 1e6, lagsMs, rssMb: rss / bytesPerMb };
};

const rotation = async ({ rounds, logProgress }: RunOptions): Promise<PartResult> => {
  const clock = createClock();
  const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const store = openStore(join(folder, 'data.sqlite'));
  try {
    const system = await startNode(clock, store);
    const actor = 'validator-1/keyRotation';
    const measuredRounds: Round[] = [];
    // The first rotation is a warm-up.
    for (let round = 0; round <= rounds; round++) {
      measuredRounds.push(await measureRotation(clock, system, actor));
      logProgress(`rotation: ${round}/${rounds}`);
    }
    await system.stop();
    return summarizeRotations(measuredRounds.slice(1));
  } finally {
    store.close();
    rmSync(folder, { recursive: true, force: true });
  }
};

const summarizeRotations = (rounds: readonly Round[]): PartResult => {
  const seconds = rounds.map((round) => round.seconds);
  const lags = rounds.map(({ lagsMs }) => quantile(lagsMs, 0.99));
  const rss = rounds.map(({ rssMb }) => rssMb);
  return {
    figures: {
      'keys of 100 000 devices': figure('s', seconds),
      'CPU time of a rotation': figureFromSamples('s', rounds, ({ cpuSeconds }) => cpuSeconds),
      'loop lag p99': figure('ms', lags),
      'memory of the process': figure('MB', rss),
    },
    bars: [
      checkThreshold('100 000 devices rotated and stored', median(seconds), 's', '<=', 6),
      checkThreshold('loop lag p99 during a rotation', median(lags), 'ms', '<=', 50),
      checkThreshold('resident memory during a rotation', Math.max(...rss), 'MB', '<=', 400),
    ],
  };
};

// ── Tokens: verification against a bare signature check, and issuance by two of three validators ──

/** Number of verifications per sample, which takes a tenth of a second. */
const verificationsPerSample = 1_000;
const tokensPerRound = 20;
/** The DER header of an Ed25519 public key (RFC 8410). */
const spkiPrefix = Buffer.from('302a300506032b6570032100', 'hex');
const cluster = 'bench';

/** Returns a valid token and the validator state needed to verify it. */
const createTokenFixture = async () => {
  const random = createRandom();
  const clock = createClock();
  const plan = { cluster, validators: 2, devices: 1, genesisMs: Math.floor(clock.now()), deltaTMs: 30_000 };
  const material = await generateClusterMaterial({ ...plan, random: (length) => random.bytes(length) });
  const snapshot = verifySnapshot(material.membership, { systemKey: material.system.publicKey });
  const groupSigner = createSigner(random.bytes(32));
  const issuer = material.nodes[0];
  if (issuer === undefined) throw new BenchError('no validator was generated');
  const fields: MatFields = {
    type: 'mat',
    issuers: [issuer.mac],
    devicePseudonym: random.bytes(12),
    epoch: 0,
    ttlMs: 3_600_000,
    region: 'default',
    matId: random.bytes(16),
    issuedAtMs: Math.floor(clock.now()),
  };
  const view: TokenVerifierState = {
    clusterId: cluster,
    genesisMs: plan.genesisMs,
    members: new Members(snapshot),
    groupKeys: [groupSigner.publicKey],
    threshold: 1,
    nowMs: clock.now(),
    toleratedEpochs: [0, 1],
    region: 'default',
    isRevoked: () => false,
    isStale: false,
  };
  return { token: signMessage(fields, cluster, groupSigner.sign), view, groupKey: groupSigner.publicKey };
};

const measureRate = (run: () => boolean): number => {
  const clock = createClock();
  const startMs = clock.elapsed();
  for (let n = 0; n < verificationsPerSample; n++) if (!run()) throw new BenchError('a valid token was refused');
  return (1_000 * verificationsPerSample) / (clock.elapsed() - startMs);
};

const measureVerification = async (rounds: number) => {
  const { token, view, groupKey } = await createTokenFixture();
  const spki = Buffer.concat([spkiPrefix, groupKey]);
  const key = createPublicKey({ key: spki, format: 'der', type: 'spki' });
  const message = signedBytes('mat', cluster, token.subarray(0, -signatureBytes));
  const signature = token.subarray(-signatureBytes);
  const verifySignature = () => verify(null, message, key, signature);
  const verifyToken = () => validateToken(decodeToken(token), view) === 'ok';
  measureRate(verifySignature);
  measureRate(verifyToken);
  const samples = { signatureRates: [] as number[], tokenRates: [] as number[] };
  for (let round = 0; round < rounds; round++) {
    samples.signatureRates.push(measureRate(verifySignature));
    samples.tokenRates.push(measureRate(verifyToken));
  }
  return samples;
};

/** Measures token issuance in ms. It calls `mat.grant`, which signs like `mat.issue` but needs no device keys. */
const measureIssuance = async (rounds: number): Promise<readonly number[]> => {
  const clock = createClock();
  const random = createRandom();
  const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  try {
    const [port = 0, websocketPort = 0] = await findFreePorts(random);
    const nats = { url: `nats://127.0.0.1:${port}`, websocketPort };
    const dir = join(folder, 'lab');
    await makeCluster({ dir, validators: 3, devices: 0, threshold: 2, preset: 'lab', nats }, clock, random);
    const runningCluster = await startCluster(dir);
    try {
      const durationsMs: number[] = [];
      const devicePseudonym = '00'.repeat(12);
      for (let n = 0; n < (rounds + 1) * tokensPerRound; n++) {
        const epoch = (await runningCluster.epoch('validator-1'))?.epoch ?? 0;
        const startMs = clock.elapsed();
        const { mat } = (await runningCluster.bus.ask('validator-1', 'mat.grant', {
          devicePseudonym,
          epoch,
        })) as TokenReply;
        if (mat.issuers.length !== 2) throw new BenchError('a token was not signed by two validators');
        // The first round is a warm-up that loads code and prepares nonces.
        if (n >= tokensPerRound) durationsMs.push(clock.elapsed() - startMs);
      }
      return durationsMs;
    } finally {
      await runningCluster.stop();
    }
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
};

const tokens = async ({ rounds, logProgress }: RunOptions): Promise<PartResult> => {
  const { signatureRates, tokenRates } = await measureVerification(rounds);
  logProgress('tokens: verified');
  const durationsMs = await measureIssuance(rounds);
  logProgress('tokens: issued');
  const ratios = tokenRates.map((rate, round) => rate / (signatureRates[round] ?? Number.NaN));
  return {
    figures: {
      'MAT verify': figure('/s', tokenRates),
      'raw crypto.verify': figure('/s', signatureRates),
      'MAT issue, 2 of 3': figure('ms', durationsMs),
      'MAT issue, 2 of 3, p99': figure('ms', [quantile(durationsMs, 0.99)]),
    },
    bars: [
      checkThreshold('MAT verify / raw crypto.verify', median(ratios), '×', '>=', 0.85),
      checkThreshold('MAT issue, 2 of 3 over NATS, p50', median(durationsMs), 'ms', '<=', 60),
    ],
  };
};

// ── Definition ───────────────────────────────────────────────────────────────

/** `rotation` comes first, because it measures the memory of the whole process. */
export const identityBench = defineBench('identity', { rotation, tokens, burst: measureTokenBurst }, (isQuick, logProgress) => ({
  rounds: isQuick ? 1 : 5,
  logProgress,
}));
