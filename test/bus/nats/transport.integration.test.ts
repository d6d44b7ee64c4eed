/** Runs the bus contract tests against a real nats-server with the generated permissions. */
// @module-tag slow
import { connect, type NatsConnection, headers as natsHeaders, nkeyAuthenticator } from 'nats';
import { afterAll, afterEach, beforeAll, describe } from 'vitest';
import type { Bus } from '../../../bus/bus.ts';
import { connectNats } from '../../../bus/nats/transport.ts';
import { createClock } from '../../../index.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { type BusUnderTest, busContract, contractCluster, contractVerbs } from '../../support/contracts/busContract.ts';
import type { EndFault } from '../../support/faults/lift.ts';
import { type Relay, relayTo } from '../../support/faults/relay.ts';
import { startTestServer, type TestServer } from '../../support/servers/natsServer.ts';

describe('NatsBus', () => {
  const common = { cluster: contractCluster, clock: createClock(), random: createRandom(), verbs: contractVerbs };
  const maxPayload = 65_536;
  let server: TestServer;
  let buses: Bus[] = [];
  let clients: NatsConnection[] = [];
  let relays: Relay[] = [];

  beforeAll(async () => {
    server = await startTestServer({ verbs: contractVerbs, maxPayload });
  });
  afterAll(() => server?.close());
  afterEach(async () => {
    await Promise.all([...buses.map((bus) => bus.drain()), ...clients.map((client) => client.close())]);
    await Promise.all(relays.map((relay) => relay.close()));
    buses = [];
    clients = [];
    relays = [];
  });

  const under: BusUnderTest = {
    maxPayload,
    connect: async (node, role, options) => {
      const bus = await connectNats({
        ...common,
        servers: server.url,
        node,
        role,
        seed: server.seed(node),
        ...options,
      });
      buses.push(bus);
      return bus;
    },
    raw: async (node) => {
      const authenticator = nkeyAuthenticator(new TextEncoder().encode(server.seed(node)));
      const client = await connect({ servers: server.url.replace('nats://', ''), authenticator });
      clients.push(client);
      return {
        publish: (subject, data, list, reply) => {
          const headers = natsHeaders();
          for (const [name, value] of list ?? []) headers.append(name, value);
          client.publish(subject, data, { ...(list && { headers }), ...(reply && { reply }) });
        },
        subscribe: (subject, handler) =>
          void client.subscribe(subject, { callback: (_error, message) => handler(message) }),
        flush: () => client.flush(),
      };
    },
    connectCuttable: async (node, role, options) => {
      const relay = await relayTo(server.url);
      relays.push(relay);
      let lift: EndFault | undefined;
      const cut = async () => {
        lift = relay.cut();
      };
      const nats = { ...options, servers: relay.url };
      return { bus: await under.connect(node, role, nats), cut, restore: async () => lift?.() };
    },
  };

  busContract(() => under);
});
