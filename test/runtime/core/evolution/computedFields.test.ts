import { describe, expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';

type Context = Record<string, unknown>;
let lastCode = 0;

const define = (version: number, context: () => Context) =>
  defineActor({
    name: 'order',
    machine: createMachine({
      context,
      initial: 'open',
      states: {
        open: { on: { touch: { actions: () => {} }, close: 'closed' }, after: { 60000: 'closed' } },
        closed: { type: 'final' },
      },
    }),
    durable: {
      version,
      index: version === 1 ? [] : ['code'],
      // The migration builds a new context, and so would drop a field that a read had added to the old one.
      ...(version > 1 && { migrate: (old) => ({ ...old, context: { total: 2 } }) }),
    },
  });

const before = define(1, () => ({ total: 1 }));

const deploy = async (kind: StorageKind, after: typeof before, type: string) => {
  const deployment = createDeployment(kind);
  const first = await deployment.start([keyed(before)]);
  await deployment.settle(first.system.actor(before, 'a').send({ type }));
  await first.stop();
  return { ...deployment, process: await deployment.start([keyed(after)]) };
};

describe.each(storageKinds)('on %s', (kind) => {
  describe.each([1, 2])('with version %i', (version) => {
    const after = define(version, () => ({ total: 1, code: ++lastCode }));

    test.each(['touch', 'close'])(
      'every read after `%s` shows the computed value that the actor keeps',
      async (type) => {
        const { process, start, settle } = await deploy(kind, after, type);
        const { system } = process;
        const reads = [system.peek(after, 'a'), system.peek(after, 'a'), system.actor(after, 'a').snapshot()];
        const views = await settle(Promise.all(reads));
        await process.stop();
        const next = await start([keyed(after)]);
        views.push(await settle(next.system.peek(after, 'a')));
        await settle(next.system.actor(after, 'a').send({ type: 'touch' }));
        views.push(await settle(next.system.peek(after, 'a')));
        const code = views[0]?.context.code;
        expect(code).toBeTypeOf('number');
        expect(views.map((view) => view?.context)).toEqual(views.map(() => ({ total: version, code })));
      },
    );

    test('the previous definition can still run an actor that was only read, and its timer still fires', async () => {
      const { process, start, settle, clock } = await deploy(kind, after, 'touch');
      await settle(process.system.peek(after, 'a'));
      await settle(process.system.actor(after, 'a').snapshot());
      await clock.advance(35_000);
      await process.stop();
      const old = await start([keyed(before)]);
      expect((await settle(old.system.actor(before, 'a').request({ type: 'touch' }))).view?.context).toEqual({
        total: 1,
      });
      await old.stop();
      const { system } = await start([keyed(after, { idleMs: 600_000 })]);
      await settle(system.actor(after, 'a').snapshot());
      await clock.advance(30_000);
      expect((await settle(system.peek(after, 'a')))?.value).toBe('closed');
    });
  });

  test('a query omits a computed value until a read has stored it', async () => {
    const after = define(2, () => ({ total: 1, code: ++lastCode }));
    const { process, settle } = await deploy(kind, after, 'touch');
    const listCode = async () => (await settle(process.system.keys(after))).actors[0]?.fields.code;
    expect([await listCode(), await listCode()]).toEqual([undefined, undefined]);
    const view = await settle(process.system.peek(after, 'a'));
    expect(await listCode()).toBe(view?.context.code);
  });
});

test('a read stores neither a migration nor a constant field', async () => {
  const after = define(2, () => ({ total: 1, code: 'EUR' }));
  const { process, settle, clock } = await deploy('a local store', after, 'touch');
  const readRecord = () => process.store.get('keyed.order.a');
  const stored = readRecord();
  expect(stored).toBeDefined();
  for (const read of [process.system.peek(after, 'a'), process.system.actor(after, 'a').snapshot()])
    expect((await settle(read))?.context).toEqual({ total: 2, code: 'EUR' });
  await clock.advance(1_000);
  expect(readRecord()).toEqual(stored);
});
