/** Two services of release 0.10 share a server without namespaces, and are upgraded by following only the errors. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { buildRelease } from '../support/release.ts';
import { root } from '../support/repository.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const program = join(root, 'test/support/durable/namedService.mjs');
const libraries = { old: join(buildRelease('8c5221d4d'), '../../index.js'), new: join(root, 'dist/index.js') };

interface Reply {
  readonly error?: string | undefined;
  /** The count of each actor after the request, and the result of the job with that id. */
  readonly counts?: Readonly<Record<string, number>>;
}

let processCount = 0;

const start = async (version: keyof typeof libraries, servers: string, tree: string, namespace?: string) => {
  const options = { library: libraries[version], servers, tree, namespace, name: `${tree}-${++processCount}` };
  const child = fork(program, [JSON.stringify(options)], { execArgv: [] });
  const exited = once(child, 'exit');
  onTestFinished(() => void child.kill('SIGKILL'));
  const nextReply = async (): Promise<Reply> => {
    const failure = exited.then(() => [{ error: 'the process has exited' }]);
    return (await Promise.race([once(child, 'message'), failure]))[0] as Reply;
  };
  const { error } = await nextReply();
  const add = async (id: string) => {
    child.send(id);
    const reply = await nextReply();
    return reply.counts ?? reply.error;
  };
  const stop = async (): Promise<void> => {
    child.disconnect();
    await exited;
  };
  return { error, add, stop };
};

const advisedBy = ({ error = '' }: Reply): string | undefined => /pass namespace: '([^']*)'/.exec(error)?.[1];

test('each service keeps its actors, singleton, jobs and request ids through a rolling upgrade and a rollback', async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const { url } = server;
  const oldShop = await start('old', url, 'shop');
  const oldBooks = await start('old', url, 'books');
  await oldShop.add('a');
  expect(await oldShop.add('b')).toEqual({ account: 2, job: 2 });
  expect(await oldBooks.add('c')).toEqual({ account: 1, ledger: 1, billing: 1, job: 1 });

  const shopNamespace = advisedBy(await start('new', url, 'shop'));
  const booksNamespace = advisedBy(await start('new', url, 'books'));
  expect([shopNamespace, booksNamespace]).toEqual(['', 'books']);
  expect(advisedBy(await start('new', url, 'shop', 'shop'))).toBe('');
  expect(advisedBy(await start('new', url, 'books', ''))).toBe('books');

  const shop = await start('new', url, 'shop', shopNamespace);
  const books = await start('new', url, 'books', booksNamespace);
  expect(await shop.add('d')).toMatchObject({ account: 3 });
  expect(await books.add('e')).toMatchObject({ account: 2, ledger: 2, billing: 2 });
  expect(await oldBooks.add('f')).toMatchObject({ account: 3, ledger: 3, billing: 3 });
  const toys = await start('new', url, 'toys', 'toys');
  expect(await toys.add('a')).toEqual({ account: 1, ledger: 1, billing: 1, job: 1 });

  await Promise.all([oldShop.stop(), oldBooks.stop(), toys.stop()]);
  // A repeated id returns the stored results. Only the singleton's event has no id.
  expect(await shop.add('b')).toEqual({ account: 3, job: 2 });
  expect(await books.add('c')).toEqual({ account: 3, ledger: 3, billing: 4, job: 1 });

  await Promise.all([shop.stop(), books.stop()]);
  const rolledBack = await start('old', url, 'books');
  expect(await rolledBack.add('g')).toMatchObject({ account: 4, ledger: 4, billing: 5 });
  await rolledBack.stop();
  const withNamespace = await start('old', url, 'books', booksNamespace);
  expect(await withNamespace.add('h')).toMatchObject({ account: 5, billing: 6 });
  await withNamespace.stop();
  const upgradedAgain = await start('new', url, 'books', booksNamespace);
  expect(await upgradedAgain.add('i')).toMatchObject({ account: 6, ledger: 5, billing: 7 });
  await upgradedAgain.stop();
}, 180_000);
