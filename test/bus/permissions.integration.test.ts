/** Tests the permissions of every role on a real nats-server, and the known ways to bypass them. */
// @module-tag slow

import { jetstream } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect, errors, type Msg, type NatsConnection, nkeyAuthenticator, type Status } from 'nats';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { Bus } from '../../bus/bus.ts';
import { validatorQueueGroup } from '../../bus/discovery.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import { createClock } from '../../index.ts';
import type { EventSpec, RpcMethodSpec } from '../../protocol/declaration.ts';
import { events } from '../../protocol/events.ts';
import type { Role } from '../../protocol/roles.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { startTestServer, type TestServer } from '../support/servers/natsServer.ts';

const prefix = 'iso.v1.test.';
const nodes: readonly Role[] = ['validator', 'device', 'client', 'host'];
const people: readonly Role[] = ['operator', 'viewer', 'host'];
const logins: readonly (readonly [name: string, role: Role])[] = [
  ['validator-1', 'validator'],
  ['device-1', 'device'],
  ['client-1', 'client'],
  ['host', 'host'],
  ['operator', 'operator'],
  ['viewer', 'viewer'],
];

let server: TestServer;
let clients: NatsConnection[] = [];
let buses: Bus[] = [];

beforeAll(async () => {
  server = await startTestServer();
});
afterAll(() => server?.close());
afterEach(async () => {
  await Promise.all([...clients.map((client) => client.close()), ...buses.map((bus) => bus.drain())]);
  clients = [];
  buses = [];
});

const login = async (name: string): Promise<NatsConnection> => {
  const authenticator = nkeyAuthenticator(new TextEncoder().encode(server.seed(name)));
  const client = await connect({ servers: server.url.replace('nats://', ''), authenticator });
  clients.push(client);
  return client;
};

const startBus = async (node: string, role: Role, validators: readonly string[] = []): Promise<Bus> => {
  const common = { cluster: 'test', clock: createClock(), random: createRandom(), verbs, validators };
  const bus = await connectNats({ ...common, servers: server.url, node, role, seed: server.seed(node) });
  buses.push(bus);
  return bus;
};

/**
 * Collects a connection's permission violations. The server replies in order, so the first flush waits for pending
 * errors, the second for those caused by handlers, and the third for the status iterator.
 */
const violations = (client: NatsConnection) => {
  const seen: string[] = [];
  void (async () => {
    for await (const status of client.status() as AsyncIterable<Status>) {
      const error = status.type === 'error' ? status.error : undefined;
      if (error instanceof errors.PermissionViolationError) seen.push(`${error.operation} ${error.subject}`);
    }
  })();
  return async (): Promise<ReadonlySet<string>> => {
    for (let i = 0; i < 3; i++) await client.flush();
    return new Set(seen);
  };
};

type Case = readonly [subject: string, allowed: boolean, queue?: string];

const askCases = (me: string, role: Role): readonly Case[] =>
  Object.entries<RpcMethodSpec>(verbs).flatMap(([verb, { askedBy }]) => [
    [`${prefix}ask.validator-2.${me}.${verb}`, askedBy.includes(role)] as const,
    [`${prefix}ask.any.${me}.${verb}`, askedBy.includes(role)] as const,
    [`${prefix}ask.validator-2.device-2.${verb}`, false] as const,
  ]);

const publishCases = (me: string, role: Role): readonly Case[] => {
  const node = nodes.includes(role);
  const person = people.includes(role);
  return [
    [`${prefix}say.${me}.beacon.beacon`, node],
    [`${prefix}say.validator-2.beacon.beacon`, false],
    [`iso.v1.other.say.${me}.beacon.beacon`, false],
    [`iso.v2.test.say.${me}.beacon.beacon`, false],
    [`${prefix}tell.validator-2.${me}.election.answer`, node],
    [`${prefix}tell.validator-2.device-2.election.answer`, false],
    [`${prefix}live.${me}.election`, node],
    [`${prefix}live.validator-2.election`, false],
    ...askCases(me, role),
    [`${prefix}ask.validator-2.${me}.app.admit`, role === 'validator' || role === 'device'],
    [`${prefix}ask.validator-2.device-2.app.admit`, false],
    [`${prefix}ask.validator-2.${me}.no.verb`, false],
    [`${prefix}ask.validator-2.${me}.epoch.get.more`, false],
    ['$SRV.PING', person],
    ['$SRV.INFO.isochron', person],
    ['$SRV.STATS.isochron.abc', person],
    ['$SRV.CREATE', false],
    [`_INBOX.${me}.abc.1`, false],
    ['_INBOX.validator-2.abc.1', false],
    ['$JS.API.INFO', false],
    ['$JS.API.STREAM.CREATE.S', false],
    ['$JS.API.STREAM.UPDATE.S', false],
    ['$JS.API.STREAM.DELETE.S', false],
    ['$JS.API.STREAM.PURGE.S', false],
    ['$JS.API.STREAM.MSG.GET.S', false],
    ['$JS.API.CONSUMER.CREATE.S', false],
    ['$JS.API.CONSUMER.DURABLE.CREATE.S.d', false],
    ['$JS.API.CONSUMER.MSG.NEXT.S.d', false],
    ['$JS.API.DIRECT.GET.S', false],
    [`$KV.bucket.${me}.key`, false],
    ['$SYS.REQ.SERVER.PING', false],
    ['$SYS.REQ.USER.INFO', false],
    ['anything', false],
  ];
};

const subscribeCases = (me: string, role: Role): readonly Case[] => {
  const node = nodes.includes(role);
  const validator = role === 'validator';
  return [
    [`${prefix}say.>`, true],
    [`${prefix}tell.${me}.>`, node],
    [`${prefix}tell.validator-2.>`, false],
    [`${prefix}tell.>`, false],
    [`${prefix}tell.*.*.election.*`, !node],
    [`${prefix}tell.*.*.gossip.*`, false],
    [`${prefix}ask.${me}.>`, node],
    [`${prefix}ask.${me}.*.epoch.get`, node],
    [`${prefix}ask.validator-2.>`, false],
    [`${prefix}ask.any.>`, validator, 'q'],
    [`${prefix}ask.any.>`, false, 'mine'],
    [`${prefix}ask.any.>`, false],
    [`${prefix}live.>`, people.includes(role)],
    ['$SRV.>', node],
    [`_INBOX.${me}.>`, true],
    ['_INBOX.validator-2.>', false],
    ['_INBOX.>', false],
    ['$JS.>', false],
    ['$KV.>', false],
    ['$SYS.>', false],
    ['iso.v1.other.say.>', false],
    ['>', false],
  ];
};

describe('permissions of a real server', () => {
  it.each(logins)('%s can publish only on the subjects of its role', async (name, role) => {
    const client = await login(name);
    const refused = violations(client);
    const cases = publishCases(name, role);
    for (const [subject] of cases) client.publish(subject, '{}');
    const seen = await refused();
    expect(cases.map(([subject]) => [subject, !seen.has(`publish ${subject}`)])).toEqual(cases.map((one) => [...one]));
  });

  it.each(logins)('%s can subscribe only to the subjects of its role', async (name, role) => {
    const cases = subscribeCases(name, role);
    const seen: Case[] = [];
    // The logins are sequential, because a busy machine may drop one of dozens that run at once.
    for (const [subject, , queue] of cases) {
      const client = await login(name);
      const refused = violations(client);
      client.subscribe(subject, { callback: () => undefined, ...(queue === undefined ? {} : { queue }) });
      const allowed = (await refused()).size === 0;
      await client.close();
      seen.push(queue === undefined ? [subject, allowed] : [subject, allowed, queue]);
    }
    expect(seen).toEqual(cases.map((one) => [...one]));
  });

  it('each verb can be called by exactly the roles in the verb table', async () => {
    const served = await startBus('validator-2', 'validator');
    for (const verb of Object.keys(verbs)) served.answer(verb, () => ({}));
    await served.flush();
    for (const [name, role] of logins) {
      const bus = await startBus(name, role);
      for (const [verb, { askedBy }] of Object.entries<RpcMethodSpec>(verbs)) {
        const outcome = await bus.ask('validator-2', verb, { id: 'x' }).then(
          () => 'answered',
          (error: { code: string }) => error.code,
        );
        const allowed = askedBy.includes(role);
        expect([name, verb, allowed ? outcome !== 'BUS_DENIED' : outcome]).toEqual([
          name,
          verb,
          allowed ? true : 'BUS_DENIED',
        ]);
      }
    }
  });
});

describe('attempts to bypass the permissions', () => {
  const kill = `${prefix}ask.validator-2.host.supervisor.kill`;

  /**
   * Records every message that reaches the target node. A final marker message proves that nothing is still in flight.
   */
  const victim = async () => {
    const client = await login('validator-2');
    const reached: string[] = [];
    let fence = (): void => undefined;
    const passed = new Promise<void>((resolve) => {
      fence = resolve;
    });
    const record = (_error: Error | null, message: Msg) => {
      if (message.subject === `${prefix}say.host.test.fence`) fence();
      else reached.push(message.subject);
    };
    for (const subject of [`${prefix}ask.validator-2.>`, `${prefix}tell.validator-2.>`, `${prefix}say.>`]) {
      client.subscribe(subject, { callback: record });
    }
    await client.flush();
    return {
      reached: async (): Promise<readonly string[]> => {
        const host = await login('host');
        host.publish(`${prefix}say.host.test.fence`);
        await passed;
        return reached;
      },
    };
  };

  it('an honest node cannot be made to publish by a forged reply subject', async () => {
    const { reached } = await victim();
    const node = await startBus('validator-1', 'validator');
    node.answer('epoch.get', () => ({ epoch: 1 }));
    await node.flush();
    const device = await login('device-1');
    const viewer = await login('viewer');
    for (const reply of [
      kill,
      `${prefix}tell.validator-2.validator-1.election.answer`,
      `${prefix}say.validator-1.beacon.beacon`,
    ]) {
      device.publish(`${prefix}ask.validator-1.device-1.epoch.get`, '{}', { reply });
      for (const kind of ['PING', 'INFO', 'STATS']) viewer.publish(`$SRV.${kind}`, '', { reply });
    }
    await device.flush();
    await viewer.flush();
    // Once the node replies to this, it has handled everything above.
    const asker = await startBus('operator', 'operator');
    expect(await asker.ask('validator-1', 'epoch.get')).toEqual({ epoch: 1 });
    expect(await reached()).toEqual([]);
  });

  it('a node with two connections cannot send itself a reply subject to publish on', async () => {
    const { reached } = await victim();
    for (const name of ['validator-1', 'device-1', 'client-1']) {
      const sender = await login(name);
      const accomplice = await login(name);
      const heard: string[] = [];
      const republish = (_error: Error | null, message: Msg) => {
        heard.push(message.subject);
        if (message.reply) accomplice.publish(message.reply, '{"id":"validator-2"}');
      };
      for (const subject of ['say.>', `tell.${name}.>`, `ask.${name}.>`])
        accomplice.subscribe(prefix + subject, { callback: republish });
      if (name === 'validator-1') accomplice.subscribe(`${prefix}ask.any.>`, { queue: 'q', callback: republish });
      await accomplice.flush();
      const own = [
        `say.${name}.a.b`,
        `tell.${name}.${name}.a.b`,
        `ask.${name}.${name}.epoch.get`,
        `ask.any.${name}.epoch.get`,
      ];
      for (const subject of own) sender.publish(prefix + subject, '{}', { reply: kill });
      await sender.flush();
      await accomplice.flush();
      expect(heard).toEqual([]);
      // Two colluding nodes could do this, so each node is tested alone.
      await accomplice.close();
    }
    expect((await reached()).filter((subject) => subject.includes('.host.'))).toEqual([]);
  });

  it('a stalled validator may reply to every copy of a hedged request', async () => {
    const validator = await login('validator-1');
    const denied = violations(validator);
    const copies: Msg[] = [];
    const callback = (_: unknown, copy: Msg): undefined => void copies.push(copy);
    validator.subscribe(`${prefix}ask.validator-1.*.epoch.get`, { callback });
    validator.subscribe(`${prefix}ask.any.*.epoch.get`, { queue: validatorQueueGroup, callback });
    await validator.flush();
    const device = await startBus('device-1', 'device', ['validator-1']);
    const reply = device.ask('any', 'epoch.get', {}, { timeoutMs: 50_000, format: 'json' });
    await expect.poll(() => copies.length).toBeGreaterThanOrEqual(3);
    for (const copy of copies.slice(1)) copy.respond('{"epoch":7}');
    expect(await reply).toEqual({ epoch: 7 });
    copies[0]!.respond('{"epoch":7}');
    expect([...(await denied())]).toEqual([]);
  });

  it('a responder can reply only once, and only to the requester', async () => {
    const responder = await login('device-1');
    const refused = violations(responder);
    responder.subscribe(`${prefix}ask.device-1.>`, {
      callback: (_error, message) => {
        for (const text of ['first', 'second']) message.respond(text);
        responder.publish(message.reply?.replace(/\d+$/, '2') ?? '', 'in another’s place');
      },
    });
    await responder.flush();
    const asker = await login('operator');
    const replies: string[] = [];
    asker.subscribe('_INBOX.operator.abcdefghabcdefgh.*', {
      callback: (_error, message) => void replies.push(message.string()),
    });
    asker.publish(`${prefix}ask.device-1.operator.epoch.get`, '{}', { reply: '_INBOX.operator.abcdefghabcdefgh.1' });
    await asker.flush();
    const seen = await refused();
    await asker.flush();
    expect(replies).toEqual(['first']);
    expect(seen).toEqual(
      new Set(['publish _INBOX.operator.abcdefghabcdefgh.1', 'publish _INBOX.operator.abcdefghabcdefgh.2']),
    );
  });

  it('a node cannot use JetStream to publish on a forbidden subject', async () => {
    const { reached } = await victim();
    const { storeSeed } = server.logins.find(({ name }) => name === 'host') ?? { storeSeed: '' };
    const connection = await connectJetStream({ servers: server.url, node: 'host', seed: storeSeed });
    clients.push(connection);
    const kv = await new Kvm(jetstream(connection)).create('b');
    await kv.put('device-1.key', '{"id":"validator-2"}');
    const deliver = JSON.stringify({
      stream_name: 'KV_b',
      config: { deliver_subject: kill, ack_policy: 'none', deliver_policy: 'all' },
    });
    for (const name of ['validator-1', 'device-1', 'client-1', 'host', 'operator', 'viewer']) {
      const client = await login(name);
      const refused = violations(client);
      const attempts = [
        ['$JS.API.CONSUMER.CREATE.KV_b', deliver],
        ['$JS.API.STREAM.MSG.GET.KV_b', '{"last_by_subj":"$KV.b.device-1.key"}'],
        ['$JS.API.DIRECT.GET.KV_b', '{"last_by_subj":"$KV.b.device-1.key"}'],
        ['$KV.b.device-1.key', '{"id":"validator-2"}'],
        ['$JS.API.STREAM.NAMES', '{}'],
      ] as const;
      for (const [subject, data] of attempts) client.publish(subject, data, { reply: kill });
      expect(await refused()).toEqual(new Set(attempts.map(([subject]) => `publish ${subject}`)));
    }
    // A user of the JetStream account cannot reach the nodes either.
    await connection.request('$JS.API.CONSUMER.CREATE.KV_b', deliver);
    connection.publish(kill, '{"id":"validator-2"}');
    await connection.flush();
    expect(await reached()).toEqual([]);
  });
});

it('an event passes only from its publishers to its subscribers', async () => {
  const received: string[] = [];
  const connections = await Promise.all(logins.map(([name]) => login(name)));
  for (const [index, client] of connections.entries()) {
    client.subscribe(`${prefix}say.*.event.*`, {
      callback: (_error, { subject }) => void received.push(`${subject} to ${logins[index]?.[0]}`),
    });
    await client.flush();
  }
  const expected: string[] = [];
  for (const [topic, { publishedBy, readBy }] of Object.entries<EventSpec>(events))
    for (const [index, [from, role]] of logins.entries()) {
      const subject = `${prefix}say.${from}.${topic}`;
      connections[index]?.publish(subject, '{}');
      const readers = logins.filter(([to, reader]) => readBy.includes(reader) && (to !== from || to === 'host'));
      if (publishedBy.includes(role)) expected.push(...readers.map(([to]) => `${subject} to ${to}`));
    }
  for (let round = 0; round < 2; round++) await Promise.all(connections.map((client) => client.flush()));
  expect(received.sort()).toEqual(expected.sort());
});
