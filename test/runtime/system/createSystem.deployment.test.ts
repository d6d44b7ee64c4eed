/** What `createSystem` makes of a pod name, and of a file that a bundler left out. */
import { expect, onTestFinished, test } from 'vitest';
import { createMachine } from 'xstate';
import { actor, type ChildDefinition, createSystem, defineActor, defineSupervisor } from '../../../index.ts';

const start = async (name: string, children: ChildDefinition[] = []) => {
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ name, tree, attributeErrors: false });
  onTestFinished(async () => void (await system.stop()));
  return system;
};

test('pod names become distinct node names, and other names are unchanged or rejected', async () => {
  const pods = ['booking-service-api-7d9f8b6c5d-x2k4p', 'booking-service-api-5c8b7a6d4e-x2k4p', 'web.eu-0', 'web-eu-0'];
  const names = await Promise.all(pods.map(async (pod) => (await start(pod)).bus.node));
  expect(names[0]).toMatch(/^booking-service-a-\w{8}-x2k4p$/);
  expect([new Set(names).size, names[3]]).toEqual([4, 'web-eu-0']);
  for (const name of ['Web', 'a'.repeat(254)]) await expect(start(name)).rejects.toThrow('[a-z0-9-]{1,32}');
});

test('a missing module is refused at startup, even if only a later promotion needs it', async () => {
  const define = (name: string, module: string) => defineActor({ name, module, machine: createMachine({}) });
  await start('local', [
    actor(define('inline', 'file:///missing/actor.js')),
    actor(define('present', import.meta.url), { promoteAfter: 2 }),
  ]);
  const omitted = actor(define('omitted', 'file:///missing/actor.js'), { promoteAfter: 2 });
  await expect(start('local', [omitted])).rejects.toThrow(/omitted.*actor\.js, which does not exist/);
});
