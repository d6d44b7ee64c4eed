/** Shared event streams, and the limits of all streams. */
import { expect, test, vi } from 'vitest';
import type { Access } from '../../../index.ts';
import { counter } from '../../support/durable/counter.ts';
import { startGateway } from '../../support/web/gateway.ts';

const add = { type: 'add', by: 1 };
const eventsOf = ({ text }: { text: string }) => text.match(/(?<=^event: ).*/gm)?.sort();

test('each subscription is authorised separately, and a known state is not sent again', async () => {
  const { post, followMany } = await startGateway(counter, {
    authorize: ({ key }) => key !== 'private' && { caller: 'ann' },
  });
  const first = await followMany(['a', 'private', 'b', '']);
  await post('b', add);
  expect(eventsOf(first)).toEqual(['error 1', 'error 3', 'state 0', 'state 2', 'state 2']);
  const second = await followMany(['a', 'private', 'b'], /^id: (.*)/m.exec(first.text)?.[1]);
  expect(eventsOf(second)).toEqual(['error 1', 'state 2', 'unchanged 0']);
  expect(await followMany(['private'])).toMatchObject({ hasEnded: true });
  for (const keys of [[], Array(1_001).fill('a')]) expect(await followMany(keys)).toMatchObject({ status: 400 });
});

test('without a caller, a shared stream neither shows a state nor confirms a guess of it', async () => {
  const { follow, followMany } = await startGateway(counter);
  const idOf = ({ text }: { text: string }) => /^id: (.*)/m.exec(text)?.[1];
  const first = await followMany(['a'], idOf(await follow('a')));
  expect(eventsOf(first)).toEqual(['changed 0']);
  expect(eventsOf(await followMany(['a', 'b'], idOf(first)))).toEqual(['changed 1', 'unchanged 0']);
});

test('a state is projected once for each audience', async () => {
  const project = vi.fn((view, audience) => ({ context: `${audience} ${view.context.count}` }));
  const authorize = ({ request }: Access) => ({ caller: 'ann', audience: request.method });
  const { follow, followMany, system, settle } = await startGateway(counter, { authorize }, { project });
  const streams = [await follow('a'), await follow('a'), await followMany(['a']), await followMany(['a'])];
  await settle(system.actor(counter, 'a').send({ type: 'add', by: 1 }));
  expect(streams.map(({ text }) => /"context":"(.*?)"/.exec(text)?.[1])).toEqual([
    'GET 1',
    'GET 1',
    'POST 1',
    'POST 1',
  ]);
  expect(project).toHaveBeenCalledTimes(2);
});

test('streams and subscriptions are limited and counted', async () => {
  const { follow, followMany, system } = await startGateway(counter, { streamsMax: 2, subscriptionsMax: 4 });
  const metrics = () =>
    Object.fromEntries(system.internals.world.metrics.read().map(({ name, value }) => [name, value]));
  const first = await followMany(['a', 'b']);
  expect(await followMany(['a', 'b', 'c'])).toMatchObject({ status: 503 });
  await follow('a');
  const { status, headers } = await follow('a');
  expect([status, headers.get('retry-after')]).toEqual([503, '1']);
  expect(metrics()).toMatchObject({ http_streams: 2, http_subscriptions: 3, http_streams_refused_total: 2 });
  await first.cancel();
  expect(await followMany(['a', 'b', 'c'])).toMatchObject({ status: 200 });
});

test('a stream receives nothing after reauthorizeMs', async () => {
  const { follow, followMany, post, deployment } = await startGateway(counter, {
    authorize: () => ({ caller: 'ann' }),
    reauthorizeMs: 1_000,
  });
  const streams = [await follow('a'), await followMany(['a'])];
  await deployment.clock.advance(1_000);
  await post('a', add);
  for (const stream of streams)
    expect(stream).toMatchObject({ hasEnded: true, text: expect.not.stringContaining('count') });
});

test('a stream ends when its actors restart, and the next one receives their changes', async () => {
  const { followMany, post, system, settle } = await startGateway(counter, { authorize: () => ({ caller: 'ann' }) });
  const before = await followMany(['a']);
  await settle(system.terminateChild('counter'));
  expect(before.hasEnded).toBe(true);
  expect((await followMany(['a'])).text).toContain('UNAVAILABLE');
  await settle(system.restartChild('counter'));
  const after = await followMany(['a']);
  await post('a', add);
  expect(after.text).toContain('"count":1');
});
