/** Kills or stops the process that hosts a singleton repeatedly, while three processes send events to it. */
import { expect, test } from 'vitest';
import { runSingletons } from '../support/durable/singletons.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { scaled } from './scale.ts';

const kills = Number(process.env.KILLS ?? scaled(10));

test('a singleton fails over within seconds, never runs twice, and loses no accepted event', async () => {
  const server = await startJetStream(temporaryDirectory());
  const programs = runSingletons(server.url);
  const gaps: number[] = [];
  try {
    for (const name of ['a', 'b', 'c']) programs.start(name);
    while (gaps.length < kills) gaps.push(await programs.end(gaps.length % 5 === 0 ? 'SIGTERM' : 'SIGKILL'));
    const { faults } = await programs.context();
    expect(faults).toEqual([]);
    expect(programs.overlaps()).toEqual([]);
    const sorted = gaps.map(Math.round).sort((a, b) => a - b);
    process.stdout.write(`taken over after ms: ${sorted.join(' ')}\n`);
    expect(Math.max(...gaps)).toBeLessThan(5_000);
  } finally {
    await programs.stop();
    await server.down();
  }
});
