/** Tests compare-and-set writes, leases and stream creation on real JetStream servers under failures. */
import { jetstreamManager } from '@nats-io/jetstream';
import { expect, it } from 'vitest';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { createWithRetry, deleteMessages } from '../../storage/jetstream/jetStream.ts';
import { createLeaseRace, createWriteRace, openArena } from '../support/cluster/contests.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';
import { scaled } from './scale.ts';

const rounds = Number(process.env.ROUNDS ?? scaled(8));

it('exactly one competing writer and one lease contender win, even while servers and processes fail', async () => {
  const arena = await openArena();
  try {
    const write = await createWriteRace(arena);
    const { join, areHeld, faults } = createLeaseRace(arena, 'contested', 30);
    const programs = await Promise.all([0, 1, 2].map((i) => join(`program-${i}`, i)));
    for (let round = 0; round < rounds; round++) {
      await areHeld();
      expect(new Set(await write(200))).toEqual(new Set(['overtaken and stored']));
      const at = round % 3;
      // The rounds alternate between a lost connection, a clean shutdown and a server crash.
      if (round % 4 === 3) {
        await arena.servers[at]?.down('SIGKILL');
        await arena.servers[at]?.up();
        await until('all servers', () => write(1));
      } else {
        if (round % 4 === 2) await programs[at]?.close();
        await programs[at]?.connection.close();
        await until(
          'the leases to be lost',
          () => programs[at]?.leases.every(({ fence }) => fence === undefined) || undefined,
        );
        programs[at] = await join(`program-${at}-${round}`, at);
      }
      expect(faults).toEqual([]);
    }
    await Promise.all(programs.map((program) => program.close()));
  } finally {
    await arena.close();
  }
});

it('a restarted server has the same messages as the others', async () => {
  const arena = await openArena();
  try {
    const write = await createWriteRace(arena);
    const connection = await arena.connect(0);
    const manager = await jetstreamManager(connection);
    const state = async () => {
      const { state, cluster } = await manager.streams.info('log', { deleted_details: true });
      const { first_seq: first, last_seq: last, deleted, messages } = state;
      return { leader: cluster?.leader, held: { first, last, deleted, messages } };
    };
    for (let round = 0; round < 4; round++) {
      await write(20);
      const { last } = (await state()).held;
      await deleteMessages(manager, 'log', [last - 15, last - 14, last - 9]);
      const before = await state();
      const at = (Number(before.leader?.at(-1)) + 1) % 3;
      await arena.servers[at]?.down('SIGKILL');
      await arena.servers[at]?.up();
      const after = await until('it to lead', async () => {
        const now = await state();
        if (now.leader === `s${at}`) return now;
        await connection.request('$JS.API.STREAM.LEADER.STEPDOWN.log');
        return undefined;
      });
      expect(after.held).toEqual(before.held);
    }
  } finally {
    await arena.close();
  }
});

it('several processes can create the same streams concurrently', async () => {
  const server = await startJetStream(temporaryDirectory());
  const connections = await Promise.all(
    [1, 2, 3, 4, 5, 6].map((node) => connectJetStream({ servers: server.url, node: `n${node}` })),
  );
  const managers = await Promise.all(connections.map((connection) => jetstreamManager(connection)));
  for (let round = 0; round < rounds; round++) {
    const streams = Array.from({ length: 40 }, (_, i) => ({ name: `s${round}-${i}`, subjects: [`s.${round}.${i}.>`] }));
    const made = streams.flatMap((one) => managers.map(({ streams }) => createWithRetry(() => streams.add(one))));
    expect(await Promise.all(made)).toHaveLength(6 * streams.length);
  }
  await Promise.all(connections.map((connection) => connection.close()));
  await server.down('SIGKILL');
});
