/** Leader failover in virtual time, over several seeds. `npm run bench -- failover` measures it with real processes. */
import { expect, test } from 'vitest';
import { clockFact, leaderFact } from '../../../actors/facts.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { SimulatedCluster, type Violation } from '../../../simulation/index.ts';
import { Watch } from '../../../simulation/watch.ts';

const first = Number(process.env.ISOCHRON_SEED ?? 1);
const count = 5;
/** How long a supervisor takes to restart a killed node. */
const backAfterMs = 400;

interface Failover {
  readonly tookMs: number;
  readonly ledAgainAfterMs: number;
}

/** Kills the leader of a settled lab cluster, restarts it, and waits until it leads again. */
const failover = async (seed: number, violations: Violation[]): Promise<Failover> => {
  const cluster = await SimulatedCluster.create({
    seed,
    preset: 'lab',
    network: { loss: 0.01, delayMs: 1, jitterMs: 5, duplication: 0.01 },
    clockSkewMs: 500,
    driftPpm: 50,
  });
  const watch = new Watch(cluster);
  watch.startAll();
  await cluster.clock.advance(10_000 + cluster.parameters.holdDownMs * 2);
  const accepted = () => cluster.facts('device-1').get(clockFact);
  const before = accepted();
  const head = before?.head ?? '';
  cluster.crash(head);
  const back = cluster.clock.advance(backAfterMs);
  await back;
  watch.start(head);
  const tookMs =
    backAfterMs +
    (await cluster.clock.runUntil(() => (accepted()?.term ?? 0) > (before?.term ?? 0), 10_000, 'failover'));
  const leads = () => cluster.facts(head).get(leaderFact)?.self === true;
  const ledAgainAfterMs = tookMs - backAfterMs + (await cluster.clock.runUntil(leads, 30_000, 'hand-over'));
  violations.push(...watch.violations);
  return { tookMs, ledAgainAfterMs };
};

test(`a killed leader is replaced, and leads again only after its hold-down (seeds ${first}…${first + count - 1})`, {
  tags: 'slow',
}, async () => {
  const violations: Violation[] = [];
  const runs: Failover[] = [];
  for (let seed = first; seed < first + count; seed += 1) runs.push(await failover(seed, violations));
  expect(violations).toEqual([]);
  const took = runs.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  expect(took[(count - 1) / 2]).toBeLessThan(2_000);
  expect(took.at(-1)).toBeLessThan(5_000);
  const ledAgain = Math.min(...runs.map(({ ledAgainAfterMs }) => ledAgainAfterMs));
  expect(ledAgain).toBeGreaterThanOrEqual(labParameters.holdDownMs);
});
