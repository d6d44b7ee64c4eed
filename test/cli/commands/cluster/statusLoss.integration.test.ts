/** `status --check` fails for an application whose server has lost acknowledged data. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { createClock, createSystem, defineJob, defineSupervisor, jobs } from '../../../../index.ts';
import { problemsOf } from '../../../../protocol/supervisor/problems.ts';
import { JetStreamBroker } from '../../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { createCli } from '../../../support/cli.ts';
import { recordingLog } from '../../../support/runtime/runtime.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

const echo = defineJob({ name: 'echo', run: (input: number) => input });
const tree = defineSupervisor({
  name: 'app',
  strategy: 'one_for_one',
  children: [jobs(echo, { isolation: 'inline', keepMs: 3_600_000 })],
});

const deleteActorStreams = async (url: string) => {
  const connection = await connectJetStream({ servers: url, node: 'test' });
  const broker = new JetStreamBroker(connection, { replicas: 1 }, createClock());
  for (const name of await broker.streamNames()) if (/-(log|records)-\d+$/.test(name)) await broker.deleteStream(name);
  await connection.close();
};

test('a loss is one problem, both before and after the application reports it', async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const open = () =>
    createSystem({ tree, name: 'shop', log: recordingLog([]), namespace: '', nats: { servers: server.url } });
  const cli = createCli();
  const check = async () => {
    const { code, stdout } = await cli.call('status', '--check', '--json', '--nats', server.url);
    const { problems, warnings } = JSON.parse(stdout);
    return { code, problems, warnings };
  };

  // A process saves its watermarks when it stops. They prove later that the data once existed.
  const writer = await open();
  await writer.pool(echo).run(1, { id: 'first' });
  await writer.stop();
  const system = await open();
  onTestFinished(async () => {
    await system.stop();
  });
  expect(await check()).toEqual({ code: 0, problems: [], warnings: [] });

  await deleteActorStreams(server.url);
  const failure = { code: 3, problems: [expect.stringMatching('shop/echo .*accept-loss')], warnings: [] };
  expect(await check()).toEqual(failure);
  await until('the application to report the loss', () => problemsOf([system.tree()])[0]);
  expect(await check()).toEqual(failure);
});
