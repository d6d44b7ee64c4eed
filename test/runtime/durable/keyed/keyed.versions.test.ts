/** Keyed actors whose processes run different versions of their definition, in virtual time. */

import { expect, test } from 'vitest';
import { keyed, type PersistedState } from '../../../../index.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment, takeoverMs } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const versionOf = (version: number) => ({ ...counter, durable: { version, migrate: (old: PersistedState) => old } });
const keys = Array.from({ length: 12 }, (_, index) => `key ${index}`);

test('actors with a newer state move to a process that can read it, and their events soon fail if there is none', async () => {
  const { clock, settle, start } = createDeployment();
  const { system: old } = await start([keyed(versionOf(1))], { name: 'old' });
  const sendAll = () =>
    Promise.all(keys.map((key) => wasHandled(old.actor(versionOf(1), key).send({ type: 'add', by: 1 }))));
  const canary = await start([keyed(versionOf(2))], { name: 'canary' });
  await clock.advance(takeoverMs);
  expect(await settle(sendAll())).not.toContain(false);
  await canary.stop();

  const sentAtMs = clock.elapsed();
  const sent = sendAll();
  await clock.advance(3_000);
  expect(old.tree().children[0]?.state).toContain('later version 2');
  expect(new Set(await settle(sent))).toEqual(new Set([true, false]));
  expect(clock.elapsed() - sentAtMs).toBeLessThan(15_000);
  expect(new Set(old.deadLetters().letters.map(({ reason }) => reason))).toEqual(new Set(['unreadable']));

  await start([keyed(versionOf(2))], { name: 'upgraded' });
  expect(await settle(sendAll())).not.toContain(false);
});
