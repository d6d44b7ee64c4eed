/**
 * The soak test's consumer of the change feed. It keeps a table of the orders, and prints its results as log lines. It
 * opens the feed itself, because `system.changes` is not available for the actors on a cluster's nodes.
 */
import { createClock } from '../../../dist/runtime/clock/clock.js';
import { ChangeFeed } from '../../../dist/runtime/durable/keyed/queries/changeFeed.js';
import { createRandom } from '../../../dist/runtime/world/random.js';
import { LogReader } from '../../../dist/storage/commitLog/logReader.js';
import { commitLogDefinitions } from '../../../dist/storage/commitLog/registry.js';
import { Watermarks } from '../../../dist/storage/distributed/watermarks.js';
import { openBroker } from '../../../dist/storage/jetstream/broker.js';
import { SharedJetStream } from '../../../dist/storage/jetstream/connection.js';
import { order } from './soakActors.mjs';

const print = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const reporter = {
  failed: (operation, error) => print({ action: 'storage_failed', operation, error: error.message }),
  succeeded: () => {},
};

const { cluster, ...login } = JSON.parse(process.argv[2]);
const world = { clock: createClock(), random: createRandom() };
const broker = await openBroker(new SharedJetStream({ ...login, node: 'consumer' }, world.clock), world.clock);
const shardCounts = await commitLogDefinitions(broker, cluster, world.clock);
const address = { cluster, name: order.name, storedShardCount: shardCounts.get(order.name) };
const context = { broker, address, clock: world.clock };
const { follow } = new LogReader({ ...context, reporter, watermarks: new Watermarks(context) });
const feed = new ChangeFeed({ definition: order, follow, world, reporter });

const rows = new Map();
for await (const { changes, pass, endsPass } of feed.batches(new AbortController().signal)) {
  for (const { id, key, status } of changes) {
    if (status === 'done') print({ action: 'order_followed', order: key });
    if (status === 'deleted') rows.delete(id);
    else rows.set(id, pass);
  }
  if (endsPass) for (const [id, rowPass] of rows) if (rowPass !== pass) rows.delete(id);
  print({ action: 'batch_applied', rows: rows.size });
}
