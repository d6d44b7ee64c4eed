/** Tests application-defined verbs on a real server, served from a thread. */
// @module-tag slow
import { connect } from 'nats';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { AnyStateMachine } from 'xstate';
import { type ActorDefinition, actor, ask, createSystem, defineSupervisor, defineVerb } from '../../../../index.ts';
import { type PlainServer, startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../../support/temporary.ts';

const directory = sharedDirectory();
let server: PlainServer;
beforeAll(async () => {
  server = await startJetStream(directory);
});
afterAll(() => server.down());

test('two systems serve a verb from threads, share its requests, and appear in service discovery', async () => {
  const file = new URL('../../../support/runtime/jobs.mjs', import.meta.url).href;
  const { clerk } = (await import(file)) as { readonly clerk: ActorDefinition<AnyStateMachine> };
  const start = (name: string) => {
    const children = [actor(clerk, { isolation: 'thread' })];
    return createSystem({
      tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children }),
      name,
      nats: { servers: server.url },
    });
  };
  const tills = await Promise.all(['till-1', 'till-2'].map(start));
  const nc = await connect({ servers: server.url });
  const names = new Set<unknown>();
  while (names.size < 2) names.add((await nc.request('desk.who', '{}')).json<{ who: string }>().who);
  expect([...names].sort()).toEqual(['till-1/clerk', 'till-2/clerk']);

  const who = defineVerb<object, { readonly who: string }>('desk.who', { subject: 'desk.who' });
  expect(await ask(tills[0]!.bus, who, {}, { to: 'till-2', format: 'cbor' })).toEqual({ who: 'till-2/clerk' });

  const found: string[] = [];
  for await (const reply of await nc.requestMany('$SRV.INFO.isochron', '', { maxMessages: 2 }))
    for (const { subject } of reply.json<{ endpoints: { subject: string }[] }>().endpoints)
      if (subject.includes('desk')) found.push(subject);
  expect(found.sort()).toEqual([
    'desk.who',
    'desk.who',
    'iso.v1.local.ask.till-1.*.desk.who',
    'iso.v1.local.ask.till-2.*.desk.who',
  ]);
  await nc.close();
  for (const till of tills) await till.stop();
});
