/** Outbox events arrive exactly once and in order on a real server, while processes fail. */
// @module-tag slow
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { createSystem, defineSupervisor, keyed, singleton } from '../../../../dist/index.js';
import { cashier, order, warehouse } from '../../../support/durable/shopActors.mjs';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

const file = fileURLToPath(new URL('../../../support/durable/shopProgram.mjs', import.meta.url));
const keys = Array.from({ length: 40 }, (_, i) => `order ${i}`);

test('each payment reaches a keyed actor and a singleton exactly once while processes are killed, paused and stopped', async () => {
  const server = await startJetStream(temporaryDirectory());
  const processes: ChildProcess[] = [];
  const start = async (): Promise<ChildProcess> => {
    const child = fork(file, [`shop-${processes.length + 1}`, server.url]);
    processes.push(child);
    await once(child, 'message');
    return child;
  };
  const children = [keyed(order, { runsHere: false }), keyed(warehouse, { runsHere: false }), singleton(cashier)];
  const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children });
  try {
    const [first, second, third] = [await start(), await start(), await start()];
    const office = await createSystem({ tree, name: 'office', namespace: '', nats: { servers: server.url } });
    const pay = () => Promise.all(keys.map((key) => office.actor(order, key).send({ type: 'pay' })));
    await pay();
    const killed = pay();
    first.kill('SIGKILL');
    await killed;
    second.kill('SIGSTOP');
    await Promise.all([pay(), start()]);
    const stopping = pay();
    second.kill('SIGCONT');
    third.kill('SIGTERM');
    await stopping;
    await pay();
    const paid = Object.fromEntries(
      await Promise.all(
        keys.map(async (key) => [key, (await office.actor(order, key).snapshot()).context.paid] as const),
      ),
    );
    const faults: unknown[] = [];
    for (const ref of [office.actor(warehouse, 'north'), office.actor(cashier)])
      await until(`${ref.id} has got everything`, async () => {
        const { context } = await ref.snapshot();
        faults.push(...context.faults);
        return keys.every((key) => context.last[key] === paid[key]) || context.faults.length > 0 || undefined;
      });
    expect(faults).toEqual([]);
    expect(Math.min(...Object.values(paid))).toBeGreaterThan(3);
    await office.stop();
  } finally {
    for (const child of processes) child.kill('SIGKILL');
    await server.down();
  }
});
