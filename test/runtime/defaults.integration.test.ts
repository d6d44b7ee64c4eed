/** Runs the rules about defaults for the kinds of actor that can run in a thread or a process, and for jobs. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { actor, type ChildDefinition, createSystem, jobs, singleton } from '../../index.ts';
import { silentLog } from '../../runtime/observability/log/log.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const { order, misaddress } = await import(new URL('../support/runtime/ruleSubject.mjs', import.meta.url).href);

const patient = { withinMs: 60_000 };

const start = async (child: ChildDefinition, options: object = {}) => {
  const system = await createSystem({ children: [child], store: ':memory:', log: silentLog, ...options });
  onTestFinished(async () => void (await system.stop()));
  return system;
};

describe.each(['thread', 'process'] as const)('in a %s', (isolation) => {
  describe.each(['plain', 'singleton'] as const)('a %s actor', (kind) => {
    const child = (kind === 'plain' ? actor : singleton)(order, { isolation });
    const send = async (event: { type: string; [field: string]: unknown }, options?: object) => {
      const system = await start(child, options);
      const ref = system.actor(order);
      const crashed = new Promise((resolve) => ref.onNotice(({ type }) => type === 'ended' && resolve(type)));
      void ref.send(event);
      return { system, ref, crashed };
    };

    test('runs an unlisted task once, although its first statement kills it', async () => {
      const path = join(temporaryDirectory(), 'charges');
      const { ref } = await send({ type: 'charge', path });
      expect((await ref.waitFor(({ value }) => value === 'failed', patient)).context.error).toContain('unknown');
      expect(readFileSync(path, 'utf8')).toBe('charged\n');
    });

    test('copies an assigned constant', async () => {
      const { ref } = await send({ type: 'promote' });
      const { context } = await ref.waitFor((view) => view.context.team !== null, patient);
      expect(context).toMatchObject({ team: { admins: ['root', 'ann'] }, constant: { admins: ['root'] } });
    });

    test.each(kind === 'plain' ? ['wait'] : ['wait', 'request'])('fails the event %s', async (type) => {
      const { ref, crashed } = await send({ type });
      await crashed;
      expect((await ref.waitFor(() => true, patient)).value).toBe('idle');
    });

    test('gets an error from a send to a definition that is not in the tree', async () => {
      const { ref } = await send({ type: 'misaddress', kind: 'plain' });
      const { context } = await ref.waitFor(({ value }) => value === 'sent' || value === 'failed', patient);
      expect(context.error).toContain('`children`');
    });

    test('stays finished under another system name', async () => {
      const store = join(temporaryDirectory(), 'app.db');
      const { system, crashed: finished } = await send({ type: 'finish' }, { store, name: 'pod-1' });
      await finished;
      await system.stop();
      const next = await start(child, { store, name: 'pod-2' });
      expect((await next.actor(order).waitFor(() => true, patient)).value).toBe('finished');
    });
  });
});

test.each(['inline', 'thread', 'process'] as const)(
  'a job with the isolation %s fails if it sends to a definition that is not in the tree',
  async (isolation) => {
    const pool = (await start(jobs(misaddress, { isolation, workers: 1 }))).pool(misaddress);
    for (const kind of ['plain', 'durable']) await expect(pool.run(kind), kind).rejects.toThrow('`children`');
  },
);
