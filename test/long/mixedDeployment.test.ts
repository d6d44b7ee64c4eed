/** Replaces the processes of an application with those of 0.7 and of this version, in both directions and under load. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startService } from '../support/durable/journalServices.ts';
import { buildRelease } from '../support/release.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const callerCount = 4;
const requestsPerStep = 60;

test('a deployment of two versions loses and repeats no request, timer or outbox event', async () => {
  const released = join(buildRelease('042908c80'), '../../..');
  const current = join(import.meta.dirname, '../..');
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const services = [await startService(released, 'a', server.url), await startService(released, 'b', server.url)];
  const handledIds: string[] = [];
  let requestCount = 0;
  let callCount = 0;
  const sendRequests = async (): Promise<void> => {
    for (let count = 0; count < requestsPerStep / callerCount; count++) {
      const number = requestCount++;
      const event = { type: number % 13 === 0 ? 'crash' : 'add', id: `item-${number}` };
      const expected = event.type === 'add' ? 'handled' : 'failed';
      const request = async () =>
        (await services[callCount++ % services.length]?.call('request', `${number % 40}`, event)) === expected ||
        undefined;
      await until(`the outcome of ${event.id}`, request);
      await until(`the same outcome for a retry of ${event.id}`, request);
      if (event.type === 'add') handledIds.push(event.id);
    }
  };
  const runLoad = () => Promise.all(Array.from({ length: callerCount }, sendRequests));

  for (const signal of ['SIGTERM', 'SIGKILL'] as const)
    for (const [index, root] of [current, current, released, released].entries()) {
      services.push(await startService(root, `${signal.toLowerCase()}-${index}`, server.url));
      await runLoad();
      const load = runLoad();
      const oldest = services.shift();
      oldest?.child.kill(signal);
      await Promise.all([load, oldest?.exited]);
    }
  await expect.poll(() => services[0]?.call('journals')).toEqual([handledIds.toSorted(), handledIds.toSorted()]);
});
