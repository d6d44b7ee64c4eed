/** Tests peer-to-peer transfers of files that do not fit on the server. */
// @module-tag slow

import { closeSync, existsSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { hashOf } from '../../../../replication/messages/content.ts';
import { replicatedFolders } from '../../../support/replication/replicatedFolders.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { until } from '../../../support/until.ts';

const roomMb = 30;
const name = 'film.mov';
const { cli, folderOf, server } = await replicatedFolders(roomMb);

/** Returns a file in which every part is different. */
const largeFile = (): Uint8Array => {
  const content = new Uint8Array(41_000_000);
  const view = new DataView(content.buffer);
  for (let at = 0; at < content.length; at += 4_000) view.setUint32(at, at);
  return content;
};

const editAt = (path: string, at: number, text: string): void => {
  const file = openSync(path, 'r+');
  writeSync(file, text, at);
  closeSync(file);
};

const equal = (...folders: readonly string[]): Promise<true> =>
  until(`the file to be the same in ${folders}`, () => {
    const paths = folders.map((folder) => join(folder, name));
    if (!paths.every(existsSync)) return undefined;
    return new Set(paths.map((path) => hashOf(readFileSync(path)))).size === 1 ? true : undefined;
  });

test('a file that does not fit on the server blocks nothing else, and reaches a replica that joins', async () => {
  const [here = '', there = ''] = ['here', 'there'].map(folderOf);
  // The replicas may stop in the middle of an upload, which would leave the shared server full.
  const ownServer = await startJetStream(folderOf('own-nats'), roomMb);
  onTestFinished(() => ownServer.down());
  const about = ['--share', 'little', '--nats', ownServer.url];
  writeFileSync(join(here, name), largeFile());
  const regions = [cli.start(['replicate', here, '--region', 'here', ...about])];
  await until('the server to be full', async () =>
    /the server is full/.test((await cli.call('replicate', 'status', here, '--json')).stdout) ? true : undefined,
  );
  writeFileSync(join(here, 'plan.txt'), 'plan');
  regions.push(cli.start(['replicate', there, '--region', 'there', ...about]));
  await until('the text to arrive', () => (existsSync(join(there, 'plan.txt')) ? true : undefined));
  await equal(here, there);
  for (const one of regions) one.signal('SIGTERM');
  await Promise.all(regions.map(({ ended }) => ended));
});

test("a file larger than the server's storage syncs in an encrypted share, including an edit and a new member", async () => {
  const [eu = '', us = '', late = ''] = ['eu', 'us', 'late'].map(folderOf);
  const nats = ['--nats', server.url];
  const invite = async (region: string): Promise<string> =>
    (await cli.call('replicate', 'invite', eu, '--region', region, ...nats)).stdout;
  const says = (text: string): Promise<true> =>
    until(`${text} in the status`, async () =>
      (await cli.call('replicate', 'status', eu, '--json')).stdout.includes(text) ? true : undefined,
    );
  await cli.call('replicate', eu, '--region', 'eu', '--encrypt', '--once', ...nats);
  cli.start(['replicate', eu, ...nats]);
  const other = cli.start(['replicate', 'join', us, await invite('us')]);
  await says('"region":"us"');
  writeFileSync(join(eu, name), largeFile());
  await equal(eu, us);

  // With the peer offline and no space on the server, the edit stays queued.
  other.signal('SIGTERM');
  await other.ended;
  editAt(join(eu, name), 20_000_000, 'edited');
  await says('"queued":1');
  cli.start(['replicate', us]);
  await equal(eu, us);

  await server.down();
  await server.up(10 * roomMb);
  cli.start(['replicate', 'join', late, await invite('late')]);
  await equal(eu, late);
  expect(readFileSync(join(late, name)).subarray(20_000_000, 20_000_006).toString()).toBe('edited');
});

test('the server gets a file that peers have exchanged, and a peer that exits is shown as stopped', async () => {
  await server.down();
  await server.up(10 * roomMb);
  const about = ['--share', 'stored', '--nats', server.url];
  const [one = '', other = '', fresh = ''] = ['one', 'other', 'fresh'].map(folderOf);
  const start = (folder: string) => cli.start(['replicate', folder, '--region', basename(folder), ...about]);
  const says = (text: RegExp): Promise<true> =>
    until(
      `${text} in the status`,
      async () => text.test((await cli.call('replicate', 'status', one)).stdout) || undefined,
    );
  const [first, second] = [start(one), start(other)];
  await says(/^other +connected/m);
  writeFileSync(join(one, name), largeFile());
  await equal(one, other);
  second.signal('SIGTERM');
  await says(/^other +stopped/m);
  await says(/^one +this computer +- +1 file$/m);
  first.signal('SIGKILL');
  start(fresh);
  await equal(one, fresh);
});
