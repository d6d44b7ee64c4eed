/** A stored deferred event cannot keep a singleton in a thread from running. */
import { expect, onTestFinished, test } from 'vitest';
import { createSystem, defineSupervisor, singleton } from '../../../../index.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';

test('deferred events that throw or end the thread become dead letters', { tags: 'slow' }, async () => {
  const { printer } = await import(new URL('../../../support/runtime/printer.mjs', import.meta.url).href);
  const children = [singleton(printer, { isolation: 'thread', backoff: { minMs: 0 } })];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ tree, store: ':memory:', log: silentLog });
  onTestFinished(async () => void (await system.stop()));
  const ref = system.actor(printer);
  for (const page of ['first', 'throws', 'exits', 'last']) ref.send({ type: 'print', page });
  ref.send({ type: 'resume' });
  const pages = async () => (await ref.snapshot()).context.pages;
  await expect.poll(pages).toEqual(['first', 'last']);
  const { letters } = await system.deadLettersOf(printer).list();
  expect(letters.map(({ event, reason }) => [event.page, reason])).toEqual([
    ['throws', 'crashed'],
    ['exits', 'deadly'],
  ]);
});
