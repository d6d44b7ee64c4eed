/**
 * The upper bound for SQLite: plain XState actors and one synced transaction per event-loop turn. It has no routing,
 * deduplication, passivation or durable timers.
 */
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import Database from 'libsql';
import { type CartClient, startCart } from '../cart.ts';

type CartActor = ReturnType<typeof startCart>;

export const openHandWritten = (directory: string): CartClient => {
  const database = new Database(join(directory, 'carts.db'));
  for (const pragma of ['locking_mode = EXCLUSIVE', 'journal_mode = WAL', 'synchronous = FULL'])
    database.exec(`PRAGMA ${pragma}`);
  database.exec('CREATE TABLE carts (key TEXT PRIMARY KEY, snapshot TEXT NOT NULL) WITHOUT ROWID');
  const upsert = database.prepare(
    'INSERT INTO carts VALUES (?, ?) ON CONFLICT DO UPDATE SET snapshot = excluded.snapshot',
  );
  const select = database.prepare('SELECT snapshot FROM carts WHERE key = ?');
  const actors = new Map<string, CartActor>();
  const dirtyActors = new Map<string, CartActor>();
  let pendingCommit = Promise.resolve();
  const commit = database.transaction(() => {
    for (const [key, actor] of dirtyActors) {
      const { value, context } = actor.getSnapshot();
      upsert.run([key, JSON.stringify({ value, context })]);
    }
    dirtyActors.clear();
  });
  return {
    send: (key, event) => {
      const actor = actors.get(key) ?? startCart();
      actors.set(key, actor);
      actor.send(event);
      if (dirtyActors.size === 0) pendingCommit = nextTurn().then(() => commit());
      dirtyActors.set(key, actor);
      return pendingCommit;
    },
    read: async (key) => {
      const row = select.get([key]) as { readonly snapshot: string } | undefined;
      return row && JSON.parse(row.snapshot).context;
    },
  };
};
