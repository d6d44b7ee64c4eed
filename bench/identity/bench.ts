/**
 * `bench -- identity` measures tokens. `--part <name>` runs one part, `--quick` runs one round, and
 * `--scale 10` makes the burst ten times as large.
 */

import { createPublicKey, verify } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { makeCluster } from '../../cluster/files/makeCluster.ts';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { createSigner } from '../../protocol/crypto.ts';
import { generateClusterMaterial } from '../../protocol/material.ts';
import { Members } from '../../protocol/membership/types.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { type MatFields, signatureBytes } from '../../protocol/messages.ts';
import { decodeToken, type TokenVerifierState, validateToken } from '../../protocol/tokens/mats.ts';
import type { TokenReply } from '../../protocol/tokens/verbs.ts';
import { signedBytes, signMessage } from '../../protocol/wire.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { startCluster } from '../cluster/realCluster.ts';
import {
  type Bench,
  BenchError,
  checkThreshold,
  defineBench,
  figure,
  median,
  type PartResult,
  parseScale,
  quantile,
  type RunOptions,
} from '../report.ts';
import { measureTokenBurst } from './burst.ts';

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
      checkThreshold('MAT issue, 2 of 3 over NATS, p50', median(durationsMs), 'ms', '<=', 20),
    ],
  };
};

// ── Definition ───────────────────────────────────────────────────────────────

export const identityBench: Bench = {
  run: (args, logProgress) => {
    const burst = (options: RunOptions) => measureTokenBurst(options, parseScale(args));
    const settings = (isQuick: boolean): RunOptions => ({ rounds: isQuick ? 1 : 5, logProgress });
    return defineBench('identity', { tokens, burst }, settings).run(args, logProgress);
  },
};
