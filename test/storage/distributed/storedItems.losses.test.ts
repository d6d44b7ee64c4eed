/** A backup that reports success contains every actor, even if a stream is deleted while it runs. */
import { expect, test, vi } from 'vitest';
import { singleton } from '../../../index.ts';
import { inboxStream } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment } from '../../support/durable/deployment.ts';

test("a backup fails or is complete, whichever of its requests the deletion of a singleton's inbox precedes", async () => {
  const { start, settle, connect, server, clock } = createDeployment();
  const process = await start([singleton(counter)]);
  await settle(process.system.actor(counter).send({ type: 'add', by: 1 }));
  await process.stop();
  const inboxName = inboxStream({ cluster: 'local', name: counter.name });
  const inbox = server.log(inboxName);

  const broker = connect();
  const submit = broker.submit.bind(broker);
  let requestsUntilDeletion = 0;
  vi.spyOn(broker, 'submit').mockImplementation((...request) => {
    if (--requestsUntilDeletion === 0) server.streams.delete(inboxName);
    submit(...request);
  });
  const backUp = async (): Promise<string> => {
    const kinds: string[] = [];
    for await (const { kind } of readSharedItems(broker, 'local', clock)) kinds.push(kind);
    return kinds.includes('singleton') ? 'complete' : 'incomplete';
  };
  const outcomes = new Set<string>();
  for (let request = 1; requestsUntilDeletion <= 0; request++) {
    server.streams.set(inboxName, inbox);
    requestsUntilDeletion = request;
    outcomes.add(await settle(backUp().catch(() => 'failed')));
  }
  expect([...outcomes]).toEqual(['failed', 'complete']);
});
