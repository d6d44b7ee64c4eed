/** A complete read of a stream whose follower lags. */
import { expect, test } from 'vitest';
import { readAll } from '../../../storage/distributed/readAll.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';

test('a record that is replaced during the read is not skipped', async () => {
  const { clock, server, connect, settled } = memoryNetwork();
  server.create({ name: 'log', subject: '>', maxPerSubject: 1 }, false);
  const write = (subject: string) => server.log('log').append({ subject, data: Uint8Array.of(1) });
  for (const subject of 'abc') write(subject);
  server.faults.followerLagMs = 30_000;
  const visited: string[] = [];
  const read = readAll(connect().stream('log'), { clock, from: 1 }, ({ subject }) => {
    if (visited.push(subject) === 1) write('b');
  });
  await settled(read);
  expect(visited).toEqual(['a', 'c', 'b']);
});

test('a busy record is found although it is replaced during many slow passes', async () => {
  const { clock, server, connect, settled } = memoryNetwork();
  server.create({ name: 'log', subject: '>', maxPerSubject: 1 }, false);
  const write = (subject: string) => server.log('log').append({ subject, data: Uint8Array.of(1) });
  for (const subject of ['first', 'busy']) write(subject);
  server.faults.followerLagMs = 30_000;
  const visited: string[] = [];
  const read = readAll(connect().stream('log'), { clock, from: 1 }, ({ subject }) => {
    if (visited.push(subject) <= 20) for (const next of [`other${visited.length}`, 'busy']) write(next);
  });
  await settled(read);
  expect(visited.at(-1)).toBe('busy');
});
