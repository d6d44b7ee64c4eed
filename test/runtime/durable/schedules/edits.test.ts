/** Generated edits of a daily schedule, deployed at any time of day to a busy actor and an idle one. */
// @module-tag slow
import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
/** These zones have no daylight saving time. With the hours below, an occurrence has the same date in all of them. */
const offsetHours = { UTC: 0, 'Etc/GMT-3': 3, 'Etc/GMT+4': -4 };
const days = [1, 2, 3];

test.each(Array.from({ length: 40 }, (_, seed) => seed))(
  'seed %i bills at most once a day, and on time',
  async (seed) => {
    const random = createSeededRandom(seed);
    const below = (limit: number) => Math.floor(random.fraction() * limit);
    const { start, settle, clock } = createDeployment('a local store');
    const firstMidnightMs = clock.now() - (clock.now() % dayMs);
    const createRelease = () => {
      const hour = 5 + below(14);
      const [timeZone, offset] = Object.entries(offsetHours)[below(3)]!;
      const machine = createMachine({
        context: { billedAtMs: [] as number[] },
        on: {
          use: {},
          bill: { actions: assign({ billedAtMs: ({ context }) => [...context.billedAtMs, clock.now()] }) },
        },
      });
      return {
        plan: defineActor({
          name: 'plan',
          machine,
          durable: { version: 1 },
          every: { bill: { at: `0 ${hour} * * *`, timeZone } },
        }),
        dueMsOn: (day: number) => firstMidnightMs + day * dayMs + (hour - offset) * hourMs,
      };
    };
    const [before, after] = [createRelease(), createRelease()];
    const deployedAtMs = firstMidnightMs + 2 * dayMs + (below(24) + 0.5) * hourMs;

    await clock.advance(firstMidnightMs + dayMs - clock.now());
    const first = await start([keyed(before.plan)]);
    for (const key of ['busy', 'idle']) await settle(first.system.actor(before.plan, key).send({ type: 'use' }));
    await clock.advance(deployedAtMs - clock.now());
    await first.stop();
    const second = await start([keyed(after.plan)]);
    await settle(second.system.actor(after.plan, 'busy').send({ type: 'use' }));
    await clock.advance(firstMidnightMs + 4 * dayMs - clock.now());

    const expected = days.flatMap((day) => {
      if (before.dueMsOn(day) < deployedAtMs) return [before.dueMsOn(day)];
      return after.dueMsOn(day) > deployedAtMs ? [after.dueMsOn(day)] : [];
    });
    const toMinutes = (times: number[]) => times.map((ms) => Math.round(ms / 60_000));
    for (const key of ['busy', 'idle']) {
      const { context } = (await settle(second.system.peek(after.plan, key)))!;
      expect(toMinutes(context.billedAtMs), key).toEqual(toMinutes(expected));
    }
    await second.stop();
  },
);
