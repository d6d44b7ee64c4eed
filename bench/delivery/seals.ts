/** Measures share encryption on one core, with each curve implementation and with eciesjs. */

import { randomBytes } from 'node:crypto';
import { createRequire } from 'node:module';
import { type Curve, nodeCurve, openNativeCurve } from '../../protocol/delivery/curve.ts';
import { sealShare } from '../../protocol/delivery/seal.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import {
  checkThreshold,
  type Figure,
  figure,
  findComparisonManifest,
  median,
  type PartResult,
  type RunOptions,
} from '../report.ts';

const clock = createClock();
const roundMs = 1_000;
const share = randomBytes(256);
const secret = new Uint8Array(randomBytes(32));
const context = { deliveryId: 'd'.repeat(32), clientId: 'alice', backupId: 'b'.repeat(32), share: 1, timestamp: 1 };

/** Returns the runs of `work` per second of CPU time, so that other processes do not affect the result. */
const measureRate = (work: () => void): number => {
  const endMs = clock.elapsed() + roundMs;
  const cpuBefore = process.cpuUsage();
  let count = 0;
  for (; clock.elapsed() < endMs; count += 10) for (let i = 0; i < 10; i++) work();
  const { user, system } = process.cpuUsage(cpuBefore);
  return count / ((user + system) / 1e6);
};

const createShareEncryptor = (curve: Curve) => {
  const recipient = curve.publicKey(secret);
  return () => void sealShare(curve, recipient, share, context, (length) => randomBytes(length));
};

type Eciesjs = { readonly encrypt: (publicKey: Uint8Array, data: Uint8Array) => Uint8Array };

export const measureShareEncryption = async ({ rounds, logProgress }: RunOptions): Promise<PartResult> => {
  const nativeCurve = openNativeCurve();
  const { encrypt } = createRequire(findComparisonManifest())('eciesjs') as Eciesjs;
  const recipient = nodeCurve.publicKey(secret);
  const sealers: Record<string, () => void> = {
    ...(nativeCurve === undefined ? {} : { native: createShareEncryptor(nativeCurve) }),
    node: createShareEncryptor(nodeCurve),
    eciesjs: () => void encrypt(recipient, share),
  };
  const samples: Record<string, number[]> = {};
  for (let round = 0; round < rounds; round++)
    for (const [name, work] of Object.entries(sealers)) {
      const rate = measureRate(work);
      samples[name] = [...(samples[name] ?? []), rate];
      logProgress(`${name}: ${Math.round(rate)} seals per second`);
    }
  const figures: Record<string, Figure> = {};
  for (const [name, rates] of Object.entries(samples)) figures[`seals, ${name}`] = figure('1/s', rates);
  const fastestCurveName = nativeCurve === undefined ? 'node' : 'native';
  return { figures, bars: [checkThreshold(`seals, ${fastestCurveName}`, median(samples[fastestCurveName] ?? []), '1/s', '>=', 3_000)] };
};
