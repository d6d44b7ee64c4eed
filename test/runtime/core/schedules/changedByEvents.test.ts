/** A schedule that an event changes or suspends remembers what it has sent, even while its actor is not in memory. */
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { defineActor, keyed, type ScheduleTime } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const hourMs = 3_600_000;
const zoneOf = (timeZone: string) => (at: string) => ({ at, timeZone });
const [utc, berlin, tokyo] = [zoneOf('UTC'), zoneOf('Europe/Berlin'), zoneOf('Asia/Tokyo')];

/** Sets the times at each of these hours after midnight UTC on 1 January 2030, and returns the hours of the events. */
const hoursOfEvents = async (changes: Readonly<Record<number, readonly ScheduleTime[]>>): Promise<number[]> => {
  const { start, settle, clock } = createDeployment('a local store');
  const startMs = Date.parse('2030-01-01T00:00Z');
  const hours: number[] = [];
  const user = defineActor({
    name: 'user',
    durable: { version: 1 },
    machine: setup({ types: { context: {} as { times: readonly ScheduleTime[] } } }).createMachine({
      context: { times: [] },
      on: {
        set: { actions: assign({ times: ({ event }) => event.times }) },
        due: { actions: () => void hours.push(Math.round((clock.now() - startMs) / hourMs)) },
      },
    }),
    every: { due: ({ context }) => context.times },
  });
  await clock.advanceTo(startMs);
  const { system, stop } = await start([keyed(user)]);
  for (const [hour, times] of Object.entries(changes)) {
    await clock.advanceTo(Math.max(clock.now(), startMs + Number(hour) * hourMs + 60_000));
    await settle(system.actor(user, 'a').send({ type: 'set', times }));
  }
  await clock.advanceTo(startMs + 40 * hourMs);
  await stop();
  return hours;
};

const [nine, noon, five] = ['0 9 * * *', '0 12 * * *', '0 17 * * *'];
const [morning, evening] = ['2030-01-01T09:00', '2030-01-01T18:00'];

test.each([
  ['a pattern that moves to another zone', { 0: [berlin(nine)], 8: [utc(nine)] }, [8, 33]],
  ['a pattern that moves before its first event', { 0: [berlin(nine)], 7: [utc(nine)] }, [9, 33]],
  ['a pattern that moves to a zone in which its time has passed', { 0: [utc(noon)], 5: [tokyo(noon)] }, [5, 27]],
  ['a pattern that moves east and back', { 0: [utc(noon)], 5: [tokyo(noon)], 6: [utc(noon)] }, [5, 36]],
  ['a pattern that moves east after its event', { 0: [utc(noon)], 13: [tokyo(noon)] }, [12, 27]],
  ['a pattern that is suspended, and returns with a later hour', { 0: [utc(nine)], 10: [], 11: [utc(noon)] }, [9, 36]],
  ['a pattern that is suspended over its next time', { 0: [utc(nine)], 10: [], 34: [utc(nine)] }, [9]],
  ['a pattern that gets a second one', { 0: [utc(nine)], 10: [utc(nine), utc(noon)] }, [9, 12, 33, 36]],
  ['two patterns that move', { 0: [berlin(nine), berlin(five)], 8: [utc(nine), utc(five)] }, [8, 17, 33]],
  ['a date that moves to a later zone', { 0: [berlin(morning)], 8: [utc(morning)] }, [8]],
  ['a date that moves to an earlier zone', { 0: [berlin(morning)], 10: [tokyo(morning)] }, [8]],
  ['a date that is cancelled after its event, and set again', { 0: [utc(morning)], 10: [], 11: [utc(morning)] }, [9]],
  ['a date that is cancelled before its event, and set again', { 0: [utc(morning)], 8: [], 11: [utc(morning)] }, [11]],
  ['a reminder that is snoozed until the evening', { 0: [utc(morning)], 10: [utc(evening)] }, [9, 18]],
])('%s sends each occurrence once', async (_, changes, expected) => {
  expect(await hoursOfEvents(changes)).toEqual(expected);
});
