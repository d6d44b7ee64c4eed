/** A singleton's record that cannot be decoded harms only that singleton. */
// @module-tag slow
import { expect, test } from 'vitest';
import { keyed, singleton } from '../../../index.ts';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { auditor } from '../../support/durable/simulation/bank.ts';

test('a backup includes the other actors', async () => {
  const { clock, server, settle, start, connect } = createDeployment();
  server.shardCount = 1;
  const { system, kill } = await start([keyed(counter), singleton(auditor)]);
  await settle(system.actor(counter, 'good').send({ type: 'add', by: 1 }));
  await settle(system.actor(auditor).snapshot());
  kill();
  const subject = `$KV.isochron-local-actors.${auditor.name}.state`;
  server.log('KV_isochron-local-actors').append({ subject, data: Uint8Array.of(0x1c) });
  const actors: string[] = [];
  const backUp = async (): Promise<void> => {
    for await (const { actor } of readSharedItems(connect(), 'local', clock)) actors.push(actor);
  };
  await settle(backUp());
  expect(actors).toEqual([counter.name, auditor.name]);
});
