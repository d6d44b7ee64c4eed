/**
 * `bench -- delivery` measures share encryption against eciesjs, end-to-end requests to a real cluster over each
 * transport, and lookups among a million deliveries. `--part <name>` runs one part, and `--quick` runs one round.
 */
import { defineBench } from '../report.ts';
import { requests } from './requests.ts';
import { rows } from './rows.ts';
import { measureShareEncryption } from './seals.ts';

/** `rows` comes first, because it measures the memory of the whole process. */
export const deliveryBench = defineBench('delivery', { rows, seals: measureShareEncryption, requests }, (isQuick, logProgress) => ({
  rounds: isQuick ? 1 : 3,
  logProgress,
}));
