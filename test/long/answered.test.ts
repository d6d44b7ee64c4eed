/** Sends thousands of events across three processes while the server, its replies and the processes fail at random. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createClock } from '../../index.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { delay, settlesWithin } from '../../timing/waiting.ts';
import { createCli } from '../support/cli.ts';
import { snapshotFolder } from '../support/faults/disks.ts';
import { forMs } from '../support/faults/lift.ts';
import { openOffices } from '../support/faults/offices.ts';
import { fillStore } from '../support/faults/server.ts';
import { scaled } from './scale.ts';

const minutes = Number(process.env.MINUTES ?? scaled(1));
const seed = Number(process.env.SEED ?? Date.now() % 1e6);
const clock = createClock();
const officeCount = 3;
const everyMs = 100;
const acceptLossEveryMs = 2_000;

test('acknowledged events are neither lost nor handled twice', async () => {
  const { freeze, judge, relay, restart, server, workDuring } = await openOffices(officeCount);
  const random = createSeededRandom(seed);
  const between = (least: number, most: number) => Math.round(least + random.fraction() * (most - least));
  const one = () => between(0, officeCount - 1);
  const failures: Readonly<Record<string, () => Promise<void>>> = {
    'the server stalled': () => forMs(between(1_000, 10_000), relay.hold()),
    'replies were lost': () => forMs(between(200, 4_000), relay.loseAnswers()),
    'replies were reordered': () => forMs(between(1_000, 10_000), relay.mixAnswers(300)),
    'the store was full': () => forMs(between(1_000, 20_000), fillStore(server.url)),
    'a process was killed': () => restart(one()),
    'a process stalled': () => forMs(between(1_000, 10_000), freeze(one())),
  };
  const happened = new Map(Object.keys(failures).map((name) => [name, 0]));
  const injectFailures = async (): Promise<void> => {
    const endMs = clock.elapsed() + minutes * 60_000;
    while (clock.elapsed() < endMs) {
      await delay(clock, between(100, 5_000));
      const [name = '', happens] = Object.entries(failures)[between(0, happened.size - 1)] ?? [];
      happened.set(name, (happened.get(name) ?? 0) + 1);
      await happens?.();
    }
  };
  await workDuring(injectFailures, everyMs);
  const { counts, faults } = await judge();
  process.stdout.write(`seed ${seed}: ${JSON.stringify({ ...Object.fromEntries(happened), ...counts })}\n`);
  expect(faults).toEqual([]);
});

test('after a rollback to an old store is accepted, work resumes and only later writes are lost', async () => {
  const { directory, haveWorked, judge, server, workDuring } = await openOffices(2);
  const work = () => workDuring(() => haveWorked(10), everyMs);
  await work();
  const { counts, faults } = await judge();
  expect(faults).toEqual([]);
  await server.down();
  const restoreCopy = snapshotFolder(join(directory, 'jetstream'));
  await server.up();
  await work();
  await server.down('SIGKILL');
  restoreCopy();
  await server.up();
  const recovery = work().then(judge);
  // The watermarks were rolled back too, so the command sees each loss only after a running process has noticed it.
  const cli = createCli();
  const actorsWithLosses = new Set<string>();
  while (!(await settlesWithin(clock, acceptLossEveryMs, recovery))) {
    const result = await cli.call('accept-loss', server.url, '--yes', '--json');
    if (!result.stderr.includes('a further loss was reported')) expect(result).toMatchObject({ code: 0 });
    for (const { actor } of JSON.parse(result.stdout).accepted) actorsWithLosses.add(actor);
  }
  const isOld = (fault: string): boolean => Number(/\d+/.exec(fault)) <= counts.sent;
  expect((await recovery).faults.filter(isOld)).toEqual([]);
  expect(actorsWithLosses).toEqual(new Set(['book', 'letter', 'page']));
});
