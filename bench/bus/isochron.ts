/** The Isochron bus, with the same permissions, schema validation, statistics and limits as in a node. */
import { z } from 'zod';
import { connectNats, type NatsOptions } from '../../bus/nats/transport.ts';
import type { RpcMethodTable } from '../../protocol/declaration.ts';
import { roles } from '../../protocol/roles.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { type Driver, type DriverOptions, payload } from './driver.ts';

export const benchCluster = 'bench';
export const benchVerbs: RpcMethodTable = {
  'bench.echo': {
    summary: 'Echoes the request.',
    request: z.object({ text: z.string() }),
    reply: z.object({ text: z.string() }),
    askedBy: roles,
    answeredBy: roles,
    any: false,
  },
};

const natsOptions = (node: string, { server, seeds }: DriverOptions): NatsOptions => {
  const seed = seeds[node];
  return {
    servers: server,
    cluster: benchCluster,
    node,
    role: 'validator',
    clock: createClock(),
    random: createRandom(),
    verbs: benchVerbs,
    ...(seed === undefined ? {} : { seed }),
  };
};

export const driver: Driver = {
  startServer: async (driverOptions, onMessage) => {
    const bus = await connectNats(natsOptions('server', driverOptions));
    bus.answer('bench.echo', (request) => request.payload);
    bus.receive('bench.note', (message) => onMessage(message.payload));
    await bus.flush();
  },
  startClient: async (driverOptions) => {
    const bus = await connectNats(natsOptions('client', driverOptions));
    return {
      ask: () => bus.ask('server', 'bench.echo', payload),
      tell: () => bus.tell('server', 'bench.note', payload),
    };
  },
};
