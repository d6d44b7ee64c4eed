/** Creates cluster directories in the same way as `isochron init`. */
import { join } from 'node:path';
import { beforeAll } from 'vitest';
import { type CreatedCluster, makeCluster, type NewCluster } from '../../../cluster/files/makeCluster.ts';
import { createClock } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { Clock } from '../../../timing/clock.ts';
import { sharedDirectory } from '../temporary.ts';

type Plan = Partial<NewCluster> & { readonly clock?: Clock; readonly seed?: number };

/** Writes a cluster. By default it has two validators, one device and the `lab` preset. */
export const writeCluster = (dir: string, { clock, seed = 7, ...plan }: Plan = {}): Promise<CreatedCluster> => {
  const nats = { url: 'nats://127.0.0.1:4222', websocketPort: 5222 };
  const defaults = { dir, validators: 2, devices: 1, preset: 'lab', nats } as const;
  return makeCluster({ ...defaults, ...plan }, clock ?? createClock(), createSeededRandom(seed));
};

/**
 * Creates one cluster for all tests in a file, because key generation is slow. Tests that change files must copy it
 * first.
 */
export const sharedCluster = (plan: Plan = {}): string => {
  const dir = join(sharedDirectory(), 'lab');
  beforeAll(() => writeCluster(dir, plan));
  return dir;
};
