/** Runs the UDP contract tests in memory. udp.integration.test.ts runs them on real sockets. */

import { MemoryUdpNetwork } from '../../bus/memoryUdp.ts';
import { createClock } from '../../index.ts';
import { datagramTransportContract } from '../support/contracts/airContract.ts';

const air = new MemoryUdpNetwork({ clock: createClock() });
let radios = 0;

datagramTransportContract('memory', async () => {
  radios += 1;
  return air.connect(`node-${radios}`);
});
