/** Which server a replica chooses. No test here opens a connection. */
import { expect, test } from 'vitest';
import { natsUrlDefault, serverUrlsWithoutCredentials } from '../../../replication/process/credentials.ts';
import { ensureReplicaConfig, readReplicaConfig } from '../../../replication/process/regionFile.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { commandContext } from '../../support/commandContext.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const [first, second] = ['tls://one.example.com:4222', 'tls://two.example.com:4222'];

const createFolder = () => {
  const folder = temporaryDirectory();
  const start = (nats?: string) =>
    ensureReplicaConfig(folder, { region: 'eu', share: undefined, nats }, createSeededRandom(1));
  const server = (env = {}) =>
    serverUrlsWithoutCredentials({ ...commandContext().context, env }, readReplicaConfig(folder));
  return { folder, start, server };
};

test('an unencrypted replica remembers the last --nats', () => {
  const { start, server } = createFolder();
  start(first);
  start();
  expect(server()).toBe(first);
  start(second);
  expect(server()).toBe(second);
});

test('a replica without a stored URL uses the default, and remembers a later --nats', () => {
  const { start, server } = createFolder();
  start();
  expect(server()).toBe(natsUrlDefault);
  start(first);
  expect(server()).toBe(first);
});

test('the environment overrides the remembered URL, as it overrides the default', () => {
  const { start, server } = createFolder();
  start(first);
  expect(server({ NATS_URL: second })).toBe(second);
});

test('credentials in the URL are not remembered', () => {
  const { folder, start } = createFolder();
  start('tls://ann:secret@one.example.com:4222');
  expect(readReplicaConfig(folder).lastNats).toBe(first);
});
