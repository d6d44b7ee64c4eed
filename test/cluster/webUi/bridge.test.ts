/** What a tab can do through the web UI's server. The in-memory bus has no permissions, so only that server refuses. */
import { once } from 'node:events';
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import type { Transport } from '../../../bus/bus.ts';
import { MemoryHub } from '../../../bus/memory.ts';
import { createProgramHub } from '../../../cluster/webUi/programs.ts';
import { serveWebUi } from '../../../cluster/webUi/server.ts';
import type { UiRole } from '../../../cluster/webUi/tabMessages.ts';
import { localUpstream } from '../../../cluster/webUi/upstream.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createClock } from '../../../runtime/clock/clock.ts';
import { until } from '../../support/until.ts';
import { openTab } from '../../support/web/tab.ts';

/** Serves a web UI whose node `shop` replies to every request with the subject on which it arrived. */
const serve = async (role?: UiRole) => {
  const clock = createClock();
  const hub = new MemoryHub({ clock });
  const node = hub.attach('shop');
  const received: string[] = [];
  node.subscribe('iso.v1.*.ask.shop.>', undefined, ({ reply = '', subject }) => {
    received.push(subject);
    node.publish(reply, JSON.stringify({ subject }), undefined, undefined);
  });
  const local = localUpstream(hub);
  const transports: Transport[] = [];
  const open: typeof local.open = async (options) => {
    const transport = await local.open(options);
    transports.push(transport);
    return transport;
  };
  const getUpstream = () => ({ ...local, open });
  const programs = createProgramHub({ clock });
  const { close, url } = await serveWebUi({
    clock,
    cluster: undefined,
    ...(role && { role }),
    getUpstream,
    programs,
    port: 0,
  });
  onTestFinished(close);
  const publish = (subject: string, text: string): void =>
    node.publish(`iso.v1.local.${subject}`, text, undefined, undefined);
  return { address: `${url}/#${role ?? ''}`, hub, publish, received, transports };
};

const words = (text: string): readonly string[] => text.trim().split(/\s+/);

/** Every RPC method, by who may call it from a tab. A new method must be added to one of these lists. */
const methods = {
  reads: words(`
    epoch.get epoch.valid config.get election.get membership.get membership.status presence.status
    supervisor.tree supervisor.deadLetters supervisor.explain live.watch
    actor.snapshot actor.keys actor.history actor.letters actor.definition actor.preview lane.status
    mat.verify mat.state delivery.list ledger.status ledger.show`),
  signedMemberships: ['membership.push'],
  operatorOnly: words(`
    supervisor.restart supervisor.stop supervisor.start supervisor.kill log.read mat.list
    actor.send actor.interrupt actor.delete actor.resend actor.discard lane.pause lane.resume lane.cancelAll`),
  nobody: words(`
    membership.offer presence.ping health.get health.counters hardware.status hardware.capture
    keys.derive keys.get keys.replicate keys.enrol keys.enrolled keys.agree keys.confirm
    mat.issue mat.grant mat.revoke signer.prepare signer.sign
    delivery.keys delivery.deposit delivery.secret delivery.upgrade delivery.register delivery.request delivery.batch
    delivery.confirm delivery.status delivery.contribute delivery.reshare delivery.verify delivery.remove
    delivery.holders delivery.ready delivery.retry delivery.repair delivery.restore delivery.name delivery.log
    delivery.follow delivery.profile
    ledger.start ledger.stop ledger.recover ledger.fetch ledger.origin ledger.round`),
};

test('every RPC method is classified', () => {
  expect(Object.values(methods).flat().sort()).toEqual(Object.keys(verbs).sort());
});

test.each([
  ['viewer', [...methods.reads, ...methods.signedMemberships]],
  ['operator', [...methods.reads, ...methods.signedMemberships, ...methods.operatorOnly]],
] as const)("only the %s's methods reach a node, in that role's name", async (role, allowed) => {
  const { address, received } = await serve(role);
  const tab = await openTab(address.replace(/#.*/, '#operator'));
  const subjectOf = (verb: string): string => `iso.v1.local.ask.shop.${role}.${verb}`;
  for (const verb of [...Object.keys(verbs), 'app.pay', 'constructor', 'actor.*', 'operator.actor.send'])
    expect(await tab.ask('shop', verb), verb).toEqual(
      allowed.includes(verb) ? { subject: subjectOf(verb) } : 'BUS_DENIED',
    );
  expect(received.sort()).toEqual(allowed.map(subjectOf).sort());
});

test('the tabs of a server without a role are viewers', async () => {
  const tab = await openTab((await serve()).address);
  expect(await tab.ask('shop', 'actor.send')).toBe('BUS_DENIED');
  expect(await tab.ask('shop', 'epoch.get')).toEqual({ subject: 'iso.v1.local.ask.shop.viewer.epoch.get' });
});

const read = { type: 'ask', to: 'shop', verb: 'epoch.get', payload: {}, timeoutMs: 1_000 };

test.each([
  { ...read, to: 'shop.operator.actor.send' },
  { ...read, to: '*' },
  { ...read, to: 'shop x\r\nPUB' },
  { ...read, to: '' },
  { type: 'watch', node: '>' },
  { type: 'watch', node: 'shop.order' },
  { type: 'observe', filter: { mode: 'ask', topic: 'election.*' } },
  { type: 'observe', filter: { mode: 'say', topic: '>' } },
  { type: 'observe', filter: { mode: 'tell', topic: 'keys.*' } },
  { type: 'publish', subject: 'iso.v1.local.ask.shop.operator.actor.send' },
])('%j is refused, and the tab stays connected', async (request) => {
  const { address, received } = await serve('viewer');
  const tab = await openTab(address);
  expect(await tab.request(request)).toBe('BAD_REQUEST');
  expect(received).toEqual([]);
  expect(await tab.request(read)).toEqual({ subject: 'iso.v1.local.ask.shop.viewer.epoch.get' });
});

test("whatever a viewer's tabs send at once, only the viewer's methods are published", { tags: 'slow' }, async () => {
  const { address, hub } = await serve('viewer');
  const published: string[] = [];
  hub.attach('observer').subscribe('>', undefined, ({ subject }) => {
    if (!subject.startsWith('_INBOX.')) published.push(subject);
  });
  const [first, second] = [await openTab(address), await openTab(address)];
  const allowed = [...methods.reads, ...methods.signedMemberships];
  const part = fc.constantFrom('shop', 'operator', 'viewer', 'actor.send', 'epoch.get', '.', '*', '>', ' ', '\r\n');
  const mixture = fc.array(part, { maxLength: 4 }).map((parts) => parts.join(''));
  const requests = fc.array(
    fc.record({
      to: fc.oneof(fc.constant('shop'), mixture),
      verb: fc.oneof(fc.constantFrom(...Object.keys(verbs)), mixture),
      subject: mixture,
      role: part,
      payload: fc.jsonValue(),
    }),
  );
  await fc.assert(
    fc.asyncProperty(requests, async (sent) => {
      published.length = 0;
      await Promise.all(sent.map((fields, index) => (index % 2 ? first : second).request({ ...read, ...fields })));
      const expected = sent
        .filter(({ to, verb }) => /^[a-z]+$/.test(to) && allowed.includes(verb))
        .map(({ to, verb }) => `iso.v1.local.ask.${to}.viewer.${verb}`);
      expect(published.toSorted()).toEqual(expected.toSorted());
    }),
  );
});

test('a request cannot choose its subject or its sender', async () => {
  const tab = await openTab((await serve('viewer')).address);
  const choices = { subject: 'shop.pay', from: 'operator', role: 'operator' };
  expect(await tab.request({ ...read, ...choices })).toEqual({ subject: 'iso.v1.local.ask.shop.viewer.epoch.get' });
});

test('the NATS protocol closes the connection, and reaches no node', async () => {
  const { address, received } = await serve('viewer');
  const { socket } = await openTab(address);
  socket.send('CONNECT {}\r\nPUB iso.v1.local.ask.shop.operator.actor.send _INBOX.x 2\r\n{}\r\n');
  await once(socket, 'close');
  expect(received).toEqual([]);
});

test('a subscription delivers its messages until it is ended', async () => {
  const { address, publish } = await serve('viewer');
  const tab = await openTab(address);
  const watch = tab.send({ type: 'watch', node: 'shop' });
  const observe = tab.send({ type: 'observe', filter: { mode: 'tell', topic: 'election.*' } });
  await tab.request({ type: 'ping' });
  publish('live.shop.orders.a', '{"step":1}');
  publish('tell.ann.bob.election.ok', 'hi');
  expect(await tab.resultOf(watch)).toEqual({ actor: 'orders/a', envelope: { step: 1 } });
  expect(await tab.resultOf(observe)).toEqual({ from: 'bob', to: 'ann', base64: btoa('hi') });
  tab.send({ type: 'unsubscribe' }, watch);
  await tab.request({ type: 'ping' });
  publish('live.shop.orders.a', '{"step":2}');
  await tab.request(read);
  expect(tab.messages.filter((message) => 'id' in message && message.id === watch)).toHaveLength(1);
});

test('closing a tab closes its connection to the bus, and no other', async () => {
  const { address, transports } = await serve('viewer');
  const [first, second] = [await openTab(address), await openTab(address)];
  first.socket.close();
  await until('the connection to close', () => transports[0]?.status().type === 'closed' || undefined);
  expect(await second.request(read)).toEqual({ subject: 'iso.v1.local.ask.shop.viewer.epoch.get' });
});

test('a tab that stops reading is disconnected', { tags: 'slow' }, async () => {
  const { address, publish, transports } = await serve('viewer');
  const tab = await openTab(address);
  tab.send({ type: 'watch', node: 'shop' });
  await tab.request({ type: 'ping' });
  tab.socket.pause();
  const step = JSON.stringify({ context: 'x'.repeat(1_000_000) });
  for (let count = 0; count < 64; count++) publish('live.shop.order', step);
  await until('the connection to close', () => transports[0]?.status().type === 'closed' || undefined);
});

test('a tab is told when the server loses the bus', async () => {
  const { address, hub } = await serve('viewer');
  const tab = await openTab(address);
  hub.setServing(false);
  expect(await tab.next(({ type }) => type === 'closing')).toMatchObject({
    reason: expect.stringContaining('NATS server was lost'),
  });
});
