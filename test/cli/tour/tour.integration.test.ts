/** `isochron tour` on a real cluster. Its steps are the end-to-end test of every actor. */
// @module-tag slow
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createCli, linesOf } from '../../support/cli.ts';
import { requireNatsServer } from '../../support/servers/natsServer.ts';

const actors = [
  'beacon',
  'epoch',
  'election',
  'resync',
  'keyRotation',
  'sampler',
  'mat',
  'gossip',
  'incrementalSync',
  'parallelSync',
  'fastSync',
  'delivery',
  'conflictResolver',
  'supervisor',
];

test('the tour observes every actor at work, and removes its cluster', { timeout: 900_000 }, async () => {
  requireNatsServer();
  const cli = createCli();
  const ended = await cli.run('tour', '--yes', '--json');
  const lines = linesOf(ended);
  expect(lines.map(({ actor, ok, error }) => ({ actor, ok, error }))).toEqual(
    actors.map((actor) => ({ actor, ok: true })),
  );
  for (const { actor, commands, observed } of lines) {
    expect(commands, String(actor)).not.toEqual([]);
    expect(observed, String(actor)).not.toEqual([]);
  }
  expect(ended.code).toBe(0);
  const dir = /ISOCHRON_DIR=(\S+)/.exec(ended.stderr)?.[1];
  expect(dir && existsSync(dir)).toBe(false);
});

test('an interrupted tour exits 130 and removes its cluster', async () => {
  requireNatsServer();
  const cli = createCli();
  const tour = cli.start(['tour', '--yes', '--json']);
  await tour.line('actor');
  tour.signal('SIGINT');
  const { code, stderr } = await tour.ended;
  const dir = /ISOCHRON_DIR=(\S+)/.exec(stderr)?.[1];
  expect([code, dir && existsSync(dir)]).toEqual([130, false]);
});

test('the tour refuses to start without a nats-server', async () => {
  const cli = createCli().with({ env: { NATS_SERVER_BIN: '/nowhere/nats-server' } });
  const { code, stdout, stderr } = await cli.call('tour', '--yes', '--json');
  expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
  expect(stderr).toContain('NATS_SERVER_BIN');
  expect(readdirSync(join(cli.root, 'tmp'))).toEqual([]);
});
