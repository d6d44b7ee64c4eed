/** Tests the NATS interface of keyed actors on the in-memory bus. test/client/languages.integration.test.ts uses a server. */
import { expect, it } from 'vitest';
import { keyed } from '../../../../index.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const setUp = async (options: { subject?: string } = { subject: 'demo.counter' }) => {
  const { start, settle, clock } = createDeployment();
  const process = await start([keyed(counter, { ...options, project: (view) => view })]);
  const bus = process.hub.connect({
    cluster: 'local',
    node: 'client',
    clock: clock.clockOf(),
    random: createSeededRandom(7),
  });
  const call = (method: string, request: unknown, format: 'json' | 'cbor' = 'json') =>
    settle(bus.ask('', `demo.${method}`, request, { subject: `demo.counter.${method}`, format }));
  return { ...process, bus, call, settle, time: clock };
};

it.each(['json', 'cbor'] as const)('sends, reads and publishes each change once, in %s', async (format) => {
  const { call, bus, system, settle, time } = await setUp();
  const changes: unknown[] = [];
  bus.hear('demo.changed', ({ payload }) => changes.push(payload), { subject: 'demo.counter.changed.a=2Eb' });
  const key = 'a.b';
  expect(await call('get', { key }, format)).toEqual({ key, view: null });
  const view = { context: { count: 2 }, tags: ['open'] };
  for (const _ of ['first attempt', 'retry']) {
    const outcome = await call('send', { key, id: 'x', event: { type: 'add', by: 2 } }, format);
    expect(outcome).toMatchObject({ outcome: 'handled', reply: { count: 2 }, view });
  }
  const refused = await call('send', { key, id: 'y', event: { type: 'add', by: 0 } }, format);
  expect(refused).toMatchObject({ outcome: 'refused', error: { code: 'NOT_POSITIVE' } });
  expect(await call('get', { key }, format)).toMatchObject({ key, view });
  await settle(system.forget(counter, key));
  await time.advance(100);
  expect(changes).toMatchObject([
    { key, view },
    { key, view: null },
  ]);
});

it('rejects invalid requests without creating the actor', async () => {
  const { call, system, settle } = await setUp();
  await expect(call('send', { key: 'a', event: { type: 'reset' } })).rejects.toMatchObject({ code: 'NOT_OPERABLE' });
  const event = { type: 'add', by: 1 };
  for (const request of [
    { event },
    { key: '\ud800', event },
    { key: 'a', event, ID: 'x' },
    { key: 'a', event: { type: 'add' } },
  ])
    await expect(call('send', request)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  expect(await settle(system.keys(counter))).toMatchObject({ total: 0 });
});

it('serves nothing without a valid subject, or after its child has stopped', async () => {
  expect(() => keyed(counter, { subject: 'demo.*' })).toThrow(/subject/);
  const { call, system, settle } = await setUp();
  await settle(system.terminateChild('counter'));
  for (const one of [call, (await setUp({})).call])
    await expect(one('get', { key: 'a' })).rejects.toMatchObject({ code: 'NO_RESPONDERS' });
  await settle(system.restartChild('counter'));
  expect(await call('get', { key: 'a' })).toEqual({ key: 'a', view: null });
});
