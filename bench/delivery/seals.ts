/** Measures share encryption on one core, with each curve implementation and with eciesjs. */

import { randomBytes } from 'node:crypto';
import { createRequire } from 'node:module';
import { type Curve, nodeCurve, openNativeCurve } from '../../protocol/delivery/curve.ts';
import { sealShare } from '../../protocol/delivery/seal.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { bar, type Figure, figure, findPeers, median, type Part, type Scale } from '../report.ts';

const clock = createClock();
const roundMs = 1_000;
const share = randomBytes(256);
const secret = new Uint8Array(randomBytes(32));
const context = { deliveryId: 'd'.repeat(32), clientId: 'alice', backupId: 'b'.repeat(32), share: 1, timestamp: 1 };

/** Returns the runs of `work` per second of CPU time, so that other processes do not affect the result. */
const perSecond = (work: () => void): number => {
  const end = clock.elapsed() + roundMs;
  const before = process.cpuUsage();
  let count = 0;
  for (; clock.elapsed() < end; count += 10) for (let i = 0; i < 10; i++) work();
  const { user, system } = process.cpuUsage(before);
  return count / ((user + system) / 1e6);
};

const createSealer = (curve: Curve) => {
  const recipient = curve.publicKey(secret);
  return () => void sealShare(curve, recipient, share, context, (length) => randomBytes(length));
};

type Eciesjs = { readonly encrypt: (publicKey: Uint8Array, data: Uint8Array) => Uint8Array };

export const seals = async ({ rounds, say }: Scale): Promise<Part> => {
  const native = openNativeCurve();
  const { encrypt } = createRequire(findPeers())('eciesjs') as Eciesjs;
  const recipient = nodeCurve.publicKey(secret);
  const sealers: Record<string, () => void> = {
    ...(native === undefined ? {} : { native: createSealer(native) }),
    node: createSealer(nodeCurve),
    eciesjs: () => void encrypt(recipient, share),
  };
  const samples: Record<string, number[]> = {};
  for (let round = 0; round < rounds; round++)
    for (const [name, work] of Object.entries(sealers)) {
      const rate = perSecond(work);
      samples[name] = [...(samples[name] ?? []), rate];
      say(`${name}: ${Math.round(rate)} seals per second`);
    }
  const figures: Record<string, Figure> = {};
  for (const [name, rates] of Object.entries(samples)) figures[`seals, ${name}`] = figure('1/s', rates);
  const fastest = native === undefined ? 'node' : 'native';
  return { figures, bars: [bar(`seals, ${fastest}`, median(samples[fastest] ?? []), '1/s', '>=', 3_000)] };
};
