/** How `host` starts, supervises and stops the nodes of an in-memory cluster, in virtual time. */

import { describe, expect, it } from 'vitest';
import { loadCluster } from '../../../cluster/files/readCluster.ts';
import { type MemoryCluster, startMemoryCluster } from '../../../cluster/host/memoryCluster.ts';
import { type Agreement, waitForAgreement } from '../../../cluster/host/runningCluster.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createVirtualClock, type VirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 3);
const startMs = Date.UTC(2026, 0, 1);
/** Longer than any election with the lab preset. */
const timeoutMs = 30_000;

interface Lab {
  readonly clock: VirtualClock;
  readonly cluster: MemoryCluster;
}

const dir = sharedCluster({ clock: createVirtualClock({ startMs }) });

const startLab = async (): Promise<Lab> => {
  const clock = createVirtualClock({ startMs });
  const random = createSeededRandom(seed);
  return { clock, cluster: startMemoryCluster({ loadedCluster: await loadCluster(dir), clock, random }) };
};

const ready = async ({ clock, cluster }: Lab): Promise<Agreement> => {
  let agreement: Agreement | undefined;
  void waitForAgreement(cluster.bus, cluster.nodes, clock, new AbortController().signal).then((found) => {
    agreement = found;
  });
  await clock.runUntil(() => agreement !== undefined, timeoutMs, 'agreement');
  if (agreement === undefined) throw new Error('no agreement');
  return agreement;
};

describe(`a cluster on the in-memory bus (seed ${seed})`, () => {
  it('becomes ready with the highest-ranked validator as its leader', async () => {
    const running = await startLab();
    expect(await ready(running)).toMatchObject({ leader: 'validator-2', epoch: 0 });
    expect(running.cluster.tree().children.map(({ id, status, isolation }) => `${id} ${status} ${isolation}`)).toEqual([
      'validator-1 running inline',
      'validator-2 running inline',
      'device-1 running inline',
    ]);
  });

  it('restarts a killed leader, which is followed by a higher term and no lost epoch', async () => {
    const running = await startLab();
    const before = await ready(running);
    await running.clock.advance(10_000);
    const { clock, cluster } = running;
    const operator = cluster.hub.connect({
      cluster: 'lab',
      node: 'operator',
      role: 'operator',
      verbs,
      clock,
      random: createSeededRandom(seed),
    });
    const killed = operator.ask('host', 'supervisor.kill', { id: 'validator-2' });
    await clock.advance(1_000);
    expect(await killed).toEqual({ done: true });
    const after = await ready(running);
    expect(after.term).toBeGreaterThan(before.term);
    expect(after.epoch).toBeGreaterThanOrEqual(2);
    expect(running.cluster.tree().children.find(({ id }) => id === 'validator-2')).toMatchObject({
      restarts: 1,
      incarnation: 2,
    });
  });

  it('stops completely and reports a shutdown', async () => {
    const running = await startLab();
    await ready(running);
    let ended: string | undefined;
    void running.cluster.ended.then(({ type }) => {
      ended = type;
    });
    void running.cluster.stop();
    await running.clock.runUntil(() => ended !== undefined, timeoutMs, 'stop');
    expect(ended).toBe('shutdown');
    expect(running.clock.pending()).toBe(0);
  });

  it('stops waiting for agreement when the signal aborts', async () => {
    const { clock, cluster } = await startLab();
    const controller = new AbortController();
    const waiting = waitForAgreement(cluster.bus, cluster.nodes, clock, controller.signal);
    controller.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
  });
});
