/** Strict mode, and the warnings about the same defaults without it. */
import { expect, test } from 'vitest';
import { fromPromise, setup } from 'xstate';
import {
  actor,
  type ChildDefinition,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineJob,
  jobs,
  keyed,
  singleton,
} from '../../../index.ts';
import { riskyDefaults } from '../../../runtime/options/riskyDefaults.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { captureWarnings } from '../../support/runtime/warnings.ts';

const fail = () => Promise.reject(new Error('unavailable'));

const define = (name: string, fields: object = {}, charge: () => Promise<unknown> = fail) =>
  defineActor({
    name,
    durable: { version: 1, index: ['total'] },
    machine: setup({ actors: { charge: fromPromise(charge) } }).createMachine({
      context: { total: 7 },
      initial: 'open',
      states: {
        open: { on: { pay: { guard: () => true, target: 'paying' } }, after: { 600000: 'failed' } },
        paying: { invoke: { src: 'charge', onError: 'failed' } },
        failed: { type: 'final' },
      },
    }),
    ...fields,
  });

const refusalOf = (children: readonly ChildDefinition[], options: object = { world: createVirtualWorld().world }) =>
  createSystem({ children, strict: true, ...options }).then(
    (system) => system.stop().then(() => ''),
    ({ message }: Error) => message,
  );

test('a strict system names every risky default before it opens anything', async () => {
  const job = defineJob({ name: 'mail', module: import.meta.url, retries: 1, run: fail });
  const children = [actor(define('plain')), keyed(define('order', { restore: { idempotent: true } })), jobs(job)];
  const message = await refusalOf(children, { nats: { servers: [] } });
  for (const { risk } of Object.values(riskyDefaults)) expect(message).toContain(risk);
  expect(message).toContain("In defineActor() of 'order', inside `restore: { … }`:");
  expect(message).toContain("errors: { pay: () => ({ code: 'REFUSED' }) },");
});

test('a strict system accepts explicit defaults, and checks the children that are added later', async () => {
  const fields = {
    errors: {},
    durable: { version: 1, unreadable: 'restart' },
    restore: { idempotent: [], delays: { '*': 'restart' } },
  };
  const children = [
    singleton(define('one', fields), { restart: 'permanent' }),
    keyed(define('many', fields), { project: (view) => view, capacity: 10 }),
    jobs(defineJob({ name: 'mail', retries: 1, retriesErrors: false, run: fail }), {
      isolation: 'inline',
      backoff: {},
    }),
  ];
  const system = await createSystem({ children, strict: true, world: createVirtualWorld().world });
  await expect(system.startChild('root', keyed(define('late', fields)))).rejects.toThrow('capacity: 1_000,');
  await system.stop();
});

test.each([
  ['task-once', {}, 1, ['`restore.retriesErrors`']],
  ['task-explicit', { retriesErrors: false }, 1, []],
  ['task-hasty', { retriesErrors: true }, 3, ['`restore.backoff`']],
  ['task-patient', { retriesErrors: true, attempts: 4, backoff: { minMs: 100 } }, 4, []],
])('a task uses its attempts before `onError` only with `retriesErrors`: %s', async (name, restore, count, texts) => {
  const warnings = captureWarnings();
  const { start, settle } = createDeployment('a local store');
  let runCount = 0;
  const order = define(name, { restore: { idempotent: true, ...restore } }, () => fail().finally(() => runCount++));
  const { system } = await start([keyed(order)]);
  const { view } = await settle(system.actor(order, 'a').request({ type: 'pay' }, { until: 'done' }));
  expect([view?.value, runCount]).toEqual(['failed', count]);
  expect(warnings).toEqual(texts.map((text) => expect.stringContaining(text)));
});

test('an interrupted task that takes `onError` by default causes one warning', async () => {
  const warnings = captureWarnings();
  const { start, settle, clock } = createDeployment('a local store');
  const order = define('task-interrupted', {}, () => new Promise(() => {}));
  const { system, kill } = await start([keyed(order)]);
  for (const key of ['a', 'b']) await settle(system.actor(order, key).send({ type: 'pay' }));
  kill();
  await start([keyed(order)]);
  await clock.advance(1_000);
  expect(warnings).toEqual([expect.stringContaining('`restore.idempotent`')]);
});

test.each([
  ['job-once', {}, ['`retriesErrors`']],
  ['job-explicit', { retriesErrors: false }, []],
  ['job-hasty', { retriesErrors: true }, ['`backoff`']],
])('a failing job warns about the default that it has met: %s', async (name, fields, texts) => {
  const warnings = captureWarnings();
  const { start, settle } = createDeployment('a local store');
  const job = defineJob({ name, retries: 1, run: fail, ...fields });
  const { system } = await start([jobs(job, { isolation: 'inline' })]);
  await expect(settle(system.pool(job).run({}))).rejects.toThrow('unavailable');
  expect(warnings).toEqual(texts.map((text) => expect.stringContaining(text)));
});

test.each([
  ['where-range', { gt: 5 }, ["operators such as 'gt'"]],
  ['where-text', '7', ['its type is String']],
  ['where-function', () => true, ['no stored value']],
  ['where-other', 8, []],
])('a filter that can never match causes a warning: %s', async (name, total, texts) => {
  const warnings = captureWarnings();
  const { start, settle } = createDeployment('a local store');
  const order = define(name);
  const { system } = await start([keyed(order)]);
  await settle(system.actor(order, 'a').send({ type: 'pay' }));
  expect((await settle(system.keys(order, { where: { total } }))).total).toBe(0);
  expect(warnings).toEqual(texts.map((text) => expect.stringContaining(text)));
});
