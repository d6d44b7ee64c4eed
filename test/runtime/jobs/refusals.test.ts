/** Submissions whose id belongs to another input, or to a job that has ended. */
import { describe, expect, test } from 'vitest';
import { setup } from 'xstate';
import { action, defineActor, defineJob, jobs, keyed, singleton } from '../../../index.ts';
import { createDeployment, type StorageKind, storageKinds, takeoverMs } from '../../support/durable/deployment.ts';

interface Input {
  readonly tenant: string;
}

const delayMs = 60_000;
const reused = { code: 'JOB_ID_REUSED', status: 422 };

const createOffice = (kind: StorageKind) => {
  const rendered: string[] = [];
  const invoice = defineJob({
    name: 'invoice',
    run: ({ tenant }: Input) => {
      if (tenant === 'broken') throw new Error('no printer');
      rendered.push(tenant);
      return tenant;
    },
  });
  const pool = jobs(invoice, { isolation: 'inline', keepMs: 3_600_000, shards: 2 });
  return { ...createDeployment(kind), rendered, invoice, pool };
};

describe.each(storageKinds)('on %s', { tags: 'slow' }, (kind) => {
  test.each(['waiting', 'done', 'failed', 'cancelled'])('a %s job refuses another input', async (state) => {
    const { clock, settle, start, invoice, pool, rendered } = createOffice(kind);
    const first = await start([pool]);
    const options = { id: 'a', delayMs: state === 'done' || state === 'failed' ? 0 : 10 * delayMs };
    await settle(first.system.pool(invoice).submit({ tenant: state === 'failed' ? 'broken' : 'acme' }, options));
    if (state === 'cancelled') await settle(first.system.pool(invoice).cancel('a'));
    await clock.advance(5_000);
    await first.stop();
    const { system } = await start([pool], { name: 'two' });
    const invoices = system.pool(invoice);
    await expect(settle(invoices.run({ tenant: 'globex' }, { id: 'a' }))).rejects.toMatchObject(reused);
    await expect(settle(invoices.submit({ tenant: 'globex' }, { id: 'a' }))).rejects.toMatchObject(reused);
    expect((await settle(invoices.statusOf('a'))).state).toBe(state);
    expect(rendered).not.toContain('globex');
    await settle(invoices.forget('a'));
    expect(await settle(invoices.run({ tenant: 'globex' }, { id: 'a' }))).toBe('globex');
  });

  test('an equal input is accepted, whatever the order of its keys', async () => {
    const { settle, start, invoice, pool, rendered } = createOffice(kind);
    const { system } = await start([pool]);
    const run = (input: Input & Record<string, unknown>) => settle(system.pool(invoice).run(input, { id: 'a' }));
    const prices = Object.entries({ ink: 1, pen: 2 });
    const input = {
      tenant: 'acme',
      at: new Date(0),
      lines: [{ a: 1, b: 2 }],
      tags: new Set('xy'),
      prices: new Map(prices),
    };
    await run(input);
    const reordered = { prices: new Map(prices.toReversed()), tags: new Set('yx'), lines: [{ b: 2, a: 1 }] };
    expect(await run({ ...reordered, note: undefined, at: new Date(0), tenant: 'acme' })).toBe('acme');
    const swapped = new Map(Object.entries({ ink: 2, pen: 1 }));
    for (const change of [
      { at: new Date(1) },
      { lines: [{ a: 2, b: 1 }] },
      { tags: new Set('x') },
      { prices: swapped },
    ])
      await expect(run({ ...input, ...change })).rejects.toMatchObject(reused);
    expect(rendered).toEqual(['acme']);
  });

  test.each(kind === 'a broker' ? [1, 2] : [1])('of two inputs from %i processes at once, one runs', async (count) => {
    const { settle, start, invoice, pool, rendered } = createOffice(kind);
    const first = await start([pool]);
    const second = count === 1 ? first : await start([pool], { name: 'two' });
    const run = ({ system }: typeof first, tenant: string) =>
      system
        .pool(invoice)
        .run({ tenant }, { id: 'a' })
        .catch((error) => error.code);
    const results = await settle(Promise.all([run(first, 'acme'), run(second, 'globex')]));
    expect(results).toEqual(rendered[0] === 'acme' ? ['acme', reused.code] : [reused.code, 'globex']);
    expect([rendered.length, (await settle(first.system.deadLettersOf(invoice).list())).total]).toEqual([1, 0]);
  });

  test('submit rejects for a failed or cancelled job, and resolves for any other', async () => {
    const { clock, settle, start, invoice, pool } = createOffice(kind);
    const invoices = (await start([pool])).system.pool(invoice);
    const submit = (id: string) =>
      invoices.submit({ tenant: id }, { id, delayMs: id.startsWith('late') ? delayMs : 0 }).then(
        ({ state }) => state,
        ({ code, details }) => `${code} ${details.state}`,
      );
    const submitAll = () => settle(Promise.all(['acme', 'broken', 'late', 'later'].map(submit)));
    await submitAll();
    await settle(invoices.cancel('later'));
    await clock.advance(5_000);
    expect(await submitAll()).toEqual(['done', 'JOB_ID_ENDED failed', 'waiting', 'JOB_ID_ENDED cancelled']);
  });

  describe.each(['keyed', 'singleton'])('an action of a %s actor', (type) => {
    const startClerk = async () => {
      const office = createOffice(kind);
      const clerk = defineActor({
        name: 'clerk',
        durable: { version: 1 },
        machine: setup({ actions: { submit: action<Input>(), cancel: action() } }).createMachine({
          on: {
            submit: { actions: { type: 'submit', params: ({ event }) => ({ tenant: event.tenant as string }) } },
            cancel: { actions: 'cancel' },
          },
        }),
        effects: (world) => ({
          submit: (input) => void world.pool(office.invoice).submit(input, { id: 'a', delayMs }),
          cancel: () => void world.pool(office.invoice).cancel('a'),
        }),
      });
      const { system, logged } = await office.start([office.pool, type === 'keyed' ? keyed(clerk) : singleton(clerk)]);
      const send = async (event: { type: string; tenant?: string }) => {
        await office.settle(system.actor(clerk, type === 'keyed' ? 'A' : undefined).send(event));
        await office.clock.advance(takeoverMs);
      };
      const queue = system.deadLettersOf(office.invoice);
      const listErrors = async () => (await office.settle(queue.list())).letters.map(({ error }) => error);
      return { ...office, send, queue, listErrors, logged };
    };

    test('leaves a dead letter for another input, and none for a duplicate', async () => {
      const { clock, send, listErrors, rendered, logged } = await startClerk();
      for (const _state of ['waiting', 'done']) {
        for (const tenant of ['acme', 'acme', 'globex']) await send({ type: 'submit', tenant });
        await clock.advance(delayMs);
      }
      expect(await listErrors()).toEqual(Array(2).fill(expect.stringMatching(/different input/)));
      expect([rendered, logged('actor_crashed')]).toEqual([['acme'], []]);
    });

    test('leaves a dead letter for a cancelled id, whose resend runs the job', async () => {
      const { clock, settle, send, queue, listErrors, rendered } = await startClerk();
      for (const type of ['submit', 'cancel', 'submit']) await send({ type, tenant: 'acme' });
      expect(await listErrors()).toEqual([expect.stringMatching(/was cancelled/)]);
      expect(await settle(queue.resendAll())).toEqual({ handled: 1, left: 0 });
      await clock.advance(2 * delayMs);
      expect(rendered).toEqual(['acme']);
    });
  });
});
