/** Prints the number of messages in each stream. It is a program, so that it can run in another network namespace. */
import { jetstreamManager } from '@nats-io/jetstream';
import { connect, nkeyAuthenticator } from 'nats';

const { seed, servers, tls } = JSON.parse(process.argv[2]);
const authenticator = nkeyAuthenticator(Buffer.from(seed));
const connection = await connect({ servers: servers.split(','), tls, authenticator });
const { streams } = await jetstreamManager(connection);
const counts = {};
for await (const { config, state } of streams.list()) counts[config.name] = state.messages;
await connection.close();
process.stdout.write(JSON.stringify(counts));
