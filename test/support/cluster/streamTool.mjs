/**
 * Works with a cluster's JetStream account from a validator's host, which a test process cannot reach itself.
 * Usage: node streamTool.mjs NODE_DIRECTORY create|recreate|read|accept
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { createClock } from '../../../dist/runtime/clock/clock.js';
import { findDataLosses } from '../../../dist/storage/distributed/losses.js';
import { JetStreamBroker } from '../../../dist/storage/jetstream/broker.js';
import { connectJetStream } from '../../../dist/storage/jetstream/connection.js';

const [dir, command] = process.argv.slice(2);
const read = (file) => readFileSync(join(dir, file), 'utf8').trim();
const { cluster, nats } = JSON.parse(read('isochron.json'));
const tls = { caFile: join(dir, nats.tls.caFile) };
const connection = await connectJetStream({ servers: nats.url, seed: read('member.nk'), node: 'test', tls });
const { streams } = await jetstreamManager(connection, { checkAPI: false });

/** JetStream prefers the server with the most free space, so the reservation makes the servers take turns. */
const configOf = (name, replicas) => ({ name, subjects: [name], num_replicas: replicas, max_bytes: 10_000_000 });

const commands = {
  /** Creates a stream with two replicas, and streams with one until each server has one. Returns their servers. */
  create: async () => {
    const add = async (name, replicas) => {
      const info = await streams.add(configOf(name, replicas));
      await jetstream(connection).publish(name, 'kept', { retries: 10 });
      return info.cluster.leader;
    };
    await add('test-replicated', 2);
    const servers = {};
    for (let number = 0; new Set(Object.values(servers)).size < 2; number++)
      servers[`test-${number}`] = await add(`test-${number}`, 1);
    return servers;
  },
  /** Repeats the creation of the test streams as soon as there is a leader, as a restarting application does. */
  recreate: async () => {
    const request = (subject, body) =>
      connection.request(`$JS.API.STREAM.${subject}`, JSON.stringify(body), { timeout: 300 }).then(
        (reply) => reply.json(),
        () => ({}),
      );
    let names;
    while (!Array.isArray(names)) names = (await request('NAMES', {})).streams;
    const create = (name) => request(`CREATE.${name}`, configOf(name, name === 'test-replicated' ? 2 : 1));
    for (let round = 0; round < 4; round++)
      await Promise.all(names.filter((name) => name.startsWith('test-')).map(create));
    return names.length;
  },
  /** Returns the test streams that still have their message. */
  read: async () => {
    const names = [];
    for await (const name of streams.names())
      if (name.startsWith('test-') && (await streams.getMessage(name, { seq: 1 })) !== null) names.push(name);
    return names.sort();
  },
  accept: async () => {
    const clock = createClock();
    const broker = new JetStreamBroker(connection, { replicas: 1 }, clock);
    return (await findDataLosses({ broker, clock, cluster, accepts: true })).length;
  },
};
process.stdout.write(JSON.stringify(await commands[command]()));
await connection.close();
