// @module-tag slow
/** A singleton on NATS commits its emitted events with their dispatch, even if it runs in a thread or process. */
import { expect, onTestFinished, test } from 'vitest';
import { createSystem, singleton } from '../../../../index.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

test.each(['thread', 'process'] as const)('in a %s, an emitted event arrives or fails its event', async (isolation) => {
  const { broadcaster } = await import(new URL('../../../support/durable/broadcaster.mjs', import.meta.url).href);
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const children = [singleton(broadcaster, { isolation })];
  const system = await createSystem({ children, namespace: 'radio', nats: { servers: server.url }, log: silentLog });
  onTestFinished(async () => void (await system.stop()));
  const ref = system.actor(broadcaster);
  await ref.snapshot();
  const heard: unknown[] = [];
  ref.on('*', ({ id }) => heard.push(id));
  const events = [
    ['say', 100_000],
    ['sayAndNote', 100_000],
    ['sayAndNote', 1_100_000],
    ['sayAndNote', -1],
    ['sayAndSpoil', 1],
    ['sayLater', 1],
  ] as const;
  for (const [id, [type, bytes]] of events.entries()) await Promise.allSettled([ref.send({ type, bytes, id })]);
  await expect.poll(() => heard).toEqual([0, 1, 5]);
  const { letters } = await system.deadLettersOf(broadcaster).list();
  expect([(await ref.snapshot()).context.ids, letters.map(({ event }) => event.id)]).toEqual([[1], [2, 3, 4]]);
});
