/** A service outside the cluster that verifies tokens offline. Usage: `node gate.mjs <cluster directory> <port>`. */
import { createServer } from 'node:http';
import { connectClient } from 'isochron/client';

const [login = 'lab', port = '8470'] = process.argv.slice(2);
const client = await connectClient({ login, startOffline: true });
const verifier = await client.tokenVerifier();

let lastLine = '';
const printIfChanged = (line: string): void => {
  if (line !== lastLine) process.stdout.write(`${line}\n`);
  lastLine = line;
};

await client.watchEpoch(({ epoch, clusterHead }) => printIfChanged(`epoch ${epoch}, led by ${clusterHead}`));

createServer((request, response) => {
  const token = request.headers.authorization?.replace('Bearer ', '') ?? '';
  const { valid, reason } = verifier.verify(token);
  printIfChanged(valid ? 'admitted' : `refused: ${reason}`);
  response.writeHead(valid ? 200 : 401).end();
}).listen(Number(port), '127.0.0.1');
