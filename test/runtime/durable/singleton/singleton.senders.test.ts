/** A singleton on a broker deduplicates the events of many senders. */
import { expect, test, vi } from 'vitest';
import { keyed, singleton } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { account, auditor } from '../../../support/durable/simulation/bank.ts';

test("senders that retry after the server's duplicate window count once", { tags: 'slow' }, async () => {
  const { clock, server, settle, start } = createDeployment();
  server.shardCount = 1;
  const children = [singleton(auditor), keyed(account)];
  const first = await start(children);
  const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
  await settle(
    Promise.all(keys.map((key) => first.system.actor(account, key).send({ type: 'deposit', id: key, amount: 1 }))),
  );
  const inbox = server.log('isochron-local-actor-auditor');
  const append = inbox.append.bind(inbox);
  vi.spyOn(inbox, 'append').mockImplementation((message, id) => {
    first.kill();
    return append(message, id);
  });
  for (const key of keys) void first.system.actor(account, key).send({ type: 'transfer', id: key, amount: 1, to: key });
  await clock.advance(130_000);
  expect(inbox.state().messages).toBe(keys.length);
  const { system } = await start(children);
  await clock.advance(20_000);
  expect((await settle(system.actor(auditor).snapshot())).context.journal).toHaveLength(keys.length);
});
