/**
 * Hands out ports that no other test can take. A port that is merely free could be chosen by another worker, or by
 * `isochron init`, before its server has started or while the test restarts that server.
 */
import { createServer } from 'node:net';
import { isPortFree } from '../../../cluster/host/servers/ports.ts';

/** This range lies below the ports that the product chooses for a new cluster. */
const firstPort = 12_000;
const lastPort = 19_999;
const blockSize = 50;

/** A process owns a block of ports for as long as it listens on the first one. */
const claimBlock = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const lock = createServer((socket) => socket.destroy()).unref();
    lock.once('error', () => resolve(false)).listen(port, '127.0.0.1', () => resolve(true));
  });

async function* generatePorts(): AsyncGenerator<number, void> {
  for (let block = firstPort; block < lastPort; block += blockSize) {
    if (!(await claimBlock(block))) continue;
    for (let port = block + 1; port < block + blockSize; port++) if (await isPortFree(port)) yield port;
  }
}

const unusedPorts = generatePorts();

/** Returns a free port, which stays reserved until this process exits. */
export const reservePort = async (): Promise<number> => {
  const { value: port } = await unusedPorts.next();
  if (port === undefined) throw new Error(`every port from ${firstPort} to ${lastPort} is reserved or in use`);
  return port;
};

export const reservePorts = (count: number): Promise<number[]> =>
  Promise.all(Array.from({ length: count }, reservePort));
