/** Tests operator requests to a node that is moving between servers, as it does while no beacons arrive. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { MemoryHub } from '../../bus/memory.ts';
import { parseActorAddress, requestForActor } from '../../cluster/actorRouting.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { childOf } from '../support/cluster/clusterViews.ts';

const node = 'validator-1';
const id = `${node}/beacon`;

const replies = {
  succeeds: () => ({ done: true }),
  refuses: () => {
    throw new IsochronError('UNIT_STATE', 409, 'the actor is already stopped');
  },
  hangs: () => new Promise<never>(() => undefined),
};

interface Scenario {
  readonly gapMs: number;
  readonly handler: keyof typeof replies;
  /** The node's status under `isochron up`, or undefined if the node runs on its own. */
  readonly status: 'running' | 'stopped' | undefined;
}

/** Sends one `supervisor.kill` at the moment when the node loses its connection for `gapMs`. */
const killDuringGap = async ({ gapMs, handler, status }: Scenario) => {
  const clock = createVirtualClock();
  const hub = new MemoryHub({ clock });
  const options = { cluster: 'lab', clock, random: createSeededRandom(1), verbs };
  let kills = 0;
  hub.connect({ ...options, node, role: 'validator' }).answer('supervisor.kill', () => {
    kills++;
    return replies[handler]();
  });
  if (status !== undefined)
    hub
      .connect({ ...options, node: 'host', role: 'host' })
      .answer('supervisor.tree', () => childOf('host', { children: [childOf(node, { status })] }));
  const bus = hub.connect({ ...options, node: 'operator', role: 'operator' });
  hub.setConnected(node, false);
  clock.after(gapMs, () => hub.setConnected(node, true));

  let outcome: string | undefined;
  const connection = { bus, clock, nodes: [{ name: node, role: 'validator' }] } as const;
  requestForActor(connection, parseActorAddress(id), 'supervisor.kill', { id }).then(
    () => (outcome = 'done'),
    (error: IsochronError) => (outcome = error.code),
  );
  await clock.runUntil(() => outcome !== undefined, 60_000, 'an outcome');
  const tookMs = clock.elapsed();
  await clock.advance(gapMs);
  return { outcome, kills, tookMs };
};

const handlers = fc.constantFrom('succeeds', 'refuses', 'hangs');
const statuses = fc.constantFrom('running', undefined);

test('a request reaches a node that is changing servers, exactly once', () =>
  fc.assert(
    fc.asyncProperty(
      fc.record({ gapMs: fc.integer({ min: 1, max: 1_400 }), handler: handlers, status: statuses }),
      async (scenario) => {
        const outcome = { succeeds: 'done', refuses: 'UNIT_STATE', hangs: 'ASK_TIMEOUT' }[scenario.handler];
        expect(await killDuringGap(scenario)).toMatchObject({ outcome, kills: 1 });
      },
    ),
    { numRuns: 40 },
  ));

test('a request to a node that stays unreachable fails within two seconds, and never takes effect', () =>
  fc.assert(
    fc.asyncProperty(
      fc.record({ gapMs: fc.integer({ min: 2_000, max: 30_000 }), handler: handlers, status: statuses }),
      async (scenario) => {
        const { tookMs, ...result } = await killDuringGap(scenario);
        expect(result).toEqual({ outcome: 'NO_RESPONDERS', kills: 0 });
        expect(tookMs).toBeLessThan(2_000);
      },
    ),
    { numRuns: 20 },
  ));

test('a request to a node that is known to be stopped is not retried', async () => {
  const result = await killDuringGap({ gapMs: 500, handler: 'succeeds', status: 'stopped' });
  expect(result).toMatchObject({ outcome: 'UNIT_STATE', kills: 0 });
});
