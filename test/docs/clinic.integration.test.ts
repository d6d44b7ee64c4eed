/** Builds examples/clinic in strict mode, and runs it on a real NATS server while each of its processes is killed in turn. */
// @module-tag slow
import { randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { connect } from '../../client/remote/index.ts';
import { startClinic } from '../support/clinic.ts';
import { blocksOf, pageText } from '../support/pages.ts';
import { until } from '../support/until.ts';

test("the tutorial's listings are excerpts of the example", () => {
  const squeezed = (text: string): string => text.replace(/\s+/g, ' ').trim();
  const example = squeezed(
    ['actors.ts', 'server.ts', 'page.tsx'].map((name) => pageText(`examples/clinic/${name}`)).join(''),
  );
  const lines = blocksOf('docs/order-service.md').flatMap(({ language, code }) =>
    language === 'ts' ? code.split('\n') : [],
  );
  expect(lines.length).toBeGreaterThan(10);
  expect(lines.filter((line) => !example.includes(squeezed(line)))).toEqual([]);
});

/** This day is in the past, so its reminders are due at once. */
const day = '2020-01-06';
const times = ['09:00', '10:00', '11:00', '14:00', '15:00', '16:00'];

test('each time is booked, charged and confirmed once, even though every process is killed', async () => {
  const { ports, run, kill, calls } = await startClinic();
  let turn = 0;
  // Like a load balancer without health checks, this also sends requests to the process that is down.
  const clinic = connect('/actors', {
    fetch: (path, init) => fetch(`http://127.0.0.1:${ports[turn++ % 3]}${path}`, init),
  });
  const booked: { patient: string; time: string }[] = [];
  const book = async (time: string, name: string): Promise<void> => {
    const patient = `${name}-${time.slice(0, 2)}@example.com`;
    const ref = clinic.actor('booking', randomUUID());
    const reach = (...states: string[]) =>
      until(`${patient} to be ${states}`, async () => {
        const value = (await ref.peek().catch(() => null))?.value;
        return states.includes(value) ? value : undefined;
      });
    const patiently = { withinMs: 120_000 };
    expect(await ref.request({ type: 'book', visit: { patient, day, time } }, patiently)).toMatchObject({
      outcome: 'handled',
    });
    if ((await reach('unpaid', 'taken')) === 'taken') return;
    expect(await ref.request({ type: 'pay' }, patiently)).toMatchObject({ outcome: 'handled' });
    await reach('booked');
    booked.push({ patient, time });
  };
  for (const [i, port] of ports.entries()) {
    const bookings = times.slice(2 * i, 2 * i + 2).flatMap((time) => [book(time, 'ann'), book(time, 'bob')]);
    await Promise.all([kill(port).then(() => run(port)), ...bookings]);
  }
  expect(booked.map(({ time }) => time).sort()).toEqual(times);
  expect((await clinic.actor('agenda', day).peek())?.context.taken.sort()).toEqual(times);
  const expected = booked.flatMap(({ patient, time }) => [
    `charge ${patient}`,
    ...['You are booked', 'See you today'].map((subject) => `mail ${patient}: ${subject}: ${day} at ${time}`),
  ]);
  await expect.poll(calls).toEqual(expected.sort());
});
