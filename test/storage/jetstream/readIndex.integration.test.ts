/** Proving that a read is current needs no permission to write. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { createSystem, defineSupervisor, keyed, singleton } from '../../../index.ts';
import { createCli } from '../../support/cli.ts';
import { counter } from '../../support/durable/counter.ts';
import { auditor } from '../../support/durable/simulation/bank.ts';
import { partitionedCluster } from '../../support/servers/partitionedCluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const reads = ['API.INFO', 'API.STREAM.NAMES', 'API.STREAM.INFO.*', 'API.STREAM.MSG.GET.*', 'API.CONSUMER.>', 'FC.>'];
const readers = { plain: reads, direct: [...reads, 'API.DIRECT.GET.>'] };
const users = Object.entries(readers).map(([user, subjects]) =>
  JSON.stringify({ user, password: user, permissions: { publish: subjects.map((subject) => `$JS.${subject}`) } }),
);
const config = `authorization { users: [{ user: app, password: app }, ${users}] }\nno_auth_user: app`;

test('read-only users back up the actors on three servers', { tags: 'nats-2-10' }, async () => {
  const cluster = await partitionedCluster(temporaryDirectory(), config);
  onTestFinished(cluster.close);
  await Promise.all(cluster.servers.map((server) => server.start()));
  const url = cluster.servers[0]?.url ?? '';
  const tree = defineSupervisor({
    name: 'app',
    strategy: 'one_for_one',
    children: [keyed(counter), singleton(auditor)],
  });
  const system = await createSystem({ tree, namespace: '', nats: { servers: url } });
  onTestFinished(async () => void (await system.stop()));
  await system.actor(counter, 'a').send({ type: 'add', by: 1 });
  await system.actor(auditor).snapshot();
  for (const user of Object.keys(readers)) {
    const cli = createCli().with({ env: { NATS_USER: user, NATS_PASSWORD: user } });
    const { stdout, stderr } = await cli.call('backup', 'actors.backup', '--from', url, '--json');
    expect(stderr).toBe('');
    expect(JSON.parse(stdout)).toEqual({ file: expect.any(String), actors: 2 });
  }
});
