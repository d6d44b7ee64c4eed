/** The warning about `createSystem({ children })` on NATS without a namespace. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { createMachine } from 'xstate';
import {
  actor,
  type ChildDefinition,
  createSystem,
  defineActor,
  defineJob,
  jobs,
  keyed,
  singleton,
} from '../../../index.ts';
import { captureWarnings } from '../../support/runtime/warnings.ts';
import { startJetStream } from '../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const machine = createMachine({});
const durable = (name: string) => defineActor({ name, machine, durable: { version: 1 } });

test('only children that are stored on NATS without a namespace cause the warning', async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const warnings = captureWarnings();
  const nats = { servers: server.url };
  const warningsOf = async (child: ChildDefinition, options: object = { nats }): Promise<string> => {
    await (await createSystem({ children: [child], ...options })).stop();
    return warnings.splice(0).join();
  };
  const job = defineJob({ name: 'mail', run: () => {} });

  expect(await warningsOf(keyed(durable('cart')))).toContain("'cart' has no `namespace`");
  expect(await warningsOf(keyed(durable('cart')))).toBe('');
  expect(await warningsOf(singleton(durable('billing')))).toContain("'billing' has no `namespace`");
  expect(await warningsOf(jobs(job, { keepMs: 1_000, isolation: 'inline' }))).toContain('has no `namespace`');
  expect(await warningsOf(keyed(durable('order')), { nats, namespace: '' })).toBe('');
  expect(await warningsOf(keyed(durable('order')), { store: ':memory:' })).toBe('');
  expect(await warningsOf(actor(defineActor({ name: 'plain', machine })))).toBe('');
});
