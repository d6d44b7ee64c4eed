/** A second connection to a process's in-memory bus, because a node does not receive its own requests. */
import type { MemoryHub } from '../../../bus/memory.ts';
import type { Clock } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';

export const connectOperator = (hub: MemoryHub, clock: Clock) =>
  hub.connect({ cluster: 'local', node: 'operator', clock, random: createSeededRandom(7) });
