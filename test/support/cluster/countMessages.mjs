/** Prints the number of messages in each stream. It is a program, so that it can run in another network namespace. */
import { jetstreamManager } from '@nats-io/jetstream';
import { connectJetStream } from '../../../dist/storage/jetstream/connection.js';

// With nats.js alone, Node.js 24 would expect a certificate for `localhost` from a server that is addressed by its IP.
const connection = await connectJetStream({ ...JSON.parse(process.argv[2]), node: 'reader' });
const { streams } = await jetstreamManager(connection);
const counts = {};
for await (const { config, state } of streams.list()) counts[config.name] = state.messages;
await connection.close();
process.stdout.write(JSON.stringify(counts));
