// @module-tag slow
/** A singleton in a thread or process follows the same failure policy as an inline one. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createSystem, defineSupervisor, singleton } from '../../../../index.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const start = async (isolation: 'thread' | 'process') => {
  const { report } = await import(new URL('../../../support/durable/faultyReport.mjs', import.meta.url).href);
  const directory = mkdtempSync(join(tmpdir(), 'singleton-'));
  const file = join(directory, 'calls');
  // With no restart budget at all, any exit of the singleton would end the system.
  const children = [singleton(report, { isolation })];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', intensity: 0, children });
  const system = await createSystem({ tree, store: ':memory:', log: silentLog });
  onTestFinished(async () => {
    await system.stop();
    rmSync(directory, { recursive: true });
  });
  const reasons = async () => (await system.deadLettersOf(report).list()).letters.map(({ reason }) => reason);
  return { ref: system.actor(report), file, reasons, calls: () => readFileSync(file, 'utf8').trim().split('\n') };
};

describe.each(['thread', 'process'] as const)('in a %s', (isolation) => {
  test('a failed event does not reach the supervisor', async () => {
    const { ref, reasons } = await start(isolation);
    const events = [{ type: 'add' }, { type: 'add', by: { count: 2 } }];
    expect(await Promise.all(events.map((event) => wasHandled(ref.send(event))))).toEqual([false, true]);
    expect([(await ref.snapshot()).context.count, await reasons()]).toEqual([2, ['crashed']]);
  });

  test('a timer is set aside after three deaths, even if each restart begins its delay again', async () => {
    const { ref, file, reasons, calls } = await start(isolation);
    await ref.send({ type: 'arm', file });
    await expect.poll(reasons).toEqual(['deadly']);
    expect([calls().length, await ref.send({ type: 'add', by: { count: 1 } })]).toEqual([3, true]);
  });

  test('a task keeps its idempotency key when it is retried', async () => {
    const { ref, file, reasons, calls } = await start(isolation);
    await ref.send({ type: 'charge', file });
    await expect.poll(reasons).toEqual(['crashed']);
    expect([calls().length, new Set(calls()).size]).toEqual([2, 1]);
  });
});
