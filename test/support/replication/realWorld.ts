/** The real clock and randomness, for coordinators that use real sockets. */
import { createClock } from '../../../index.ts';
import { createRandom } from '../../../runtime/world/random.ts';

export const realWorld = { clock: createClock(), random: createRandom() };
