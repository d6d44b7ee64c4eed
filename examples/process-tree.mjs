/**
 * Runs two supervised actors in separate processes, and controls them with a plain NATS client. The client kills one
 * actor, which is restarted while the other keeps running.
 *
 *   nats-server                                               # a plain server without authentication
 *   node examples/process-tree.mjs nats://127.0.0.1:4222      # in a second terminal
 */
import { actor, createSystem, defineSupervisor } from 'isochron';
import { connect } from 'nats';
import { worker } from './pool/worker.mjs';

const [servers] = process.argv.slice(2);
if (servers === undefined) {
  process.stderr.write('usage: node examples/process-tree.mjs <nats url>\n');
  process.exit(2);
}
const backoff = { minMs: 0, maxMs: 1_000, jitter: 0 };
const tree = defineSupervisor({
  name: 'app',
  strategy: 'one_for_one',
  children: ['one', 'two'].map((name) => actor(worker, { name, isolation: 'process', backoff })),
});
const system = await createSystem({ tree, name: 'tree', nats: { servers } });

// Any NATS client can send JSON requests to iso.v1.<cluster>.ask.<to>.<from>.<verb>.
const connection = await connect({ servers });
const ask = async (verb, request = {}) =>
  (await connection.request(`iso.v1.local.ask.tree.client.${verb}`, JSON.stringify(request))).json();
const printChildren = async () => {
  const { children } = await ask('supervisor.tree');
  for (const { id, status, isolation, pid, incarnation } of children)
    process.stdout.write(`${id} ${status} in ${isolation} ${pid}, incarnation ${incarnation}\n`);
};

await printChildren();
process.stdout.write('kill -9 tree/one\n');
await ask('supervisor.kill', { id: 'tree/one' });
const hasRestarted = ({ name, status, incarnation }) => name === 'one' && status === 'running' && incarnation === 2;
while (!system.whichChildren().some(hasRestarted)) await new Promise((resolve) => setTimeout(resolve, 20));
await printChildren();
await connection.close();
process.stdout.write(`exit reason: ${(await system.stop()).type}\n`);
