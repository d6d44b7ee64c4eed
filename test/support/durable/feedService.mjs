/**
 * One process with keyed accounts on NATS. It sends events to them, and can follow their changes into a table in a SQLite
 * file that the processes share. The parent calls `methods` over IPC.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import Database from 'libsql';
import { assign, createMachine } from 'xstate';

const { SERVICE_ROOT: root, SERVICE_NAME: name, SERVICE_SERVERS: servers, SERVICE_TABLE: tableFile } = process.env;
const { createSystem, defineActor, keyed } = await import(pathToFileURL(`${root}/dist/index.js`).href);

const account = defineActor({
  name: 'account',
  machine: createMachine({
    context: { total: 0 },
    initial: 'open',
    on: { add: { actions: assign({ total: ({ context }) => context.total + 1 }) }, close: '.closed' },
    states: { open: { on: { hold: 'held' } }, held: { after: { 1000: 'open' } }, closed: { type: 'final' } },
  }),
  durable: { version: 1 },
});
const system = await createSystem({
  name,
  children: [keyed(account, { idleMs: 500, keepMs: 1_000 })],
  nats: { servers },
  namespace: 'bank',
  staysUp: true,
});

const db = new Database(tableFile);
db.exec(`
  PRAGMA busy_timeout = 60000;
  CREATE TABLE IF NOT EXISTS account (id TEXT PRIMARY KEY, key TEXT, state TEXT, pass TEXT);
  CREATE TABLE IF NOT EXISTS cursor (id INTEGER PRIMARY KEY, next TEXT);
  CREATE TABLE IF NOT EXISTS pass (id TEXT PRIMARY KEY)`);
const run = (sql, ...parameters) => db.prepare(sql).run(parameters);
const select = (sql) => db.prepare(sql).raw().all();
const describe = ({ status, value, context, version }) => JSON.stringify({ status, value, context, version });

const apply = db.transaction(({ changes, pass, endsPass, next }) => {
  for (const { id, status, key, view } of changes) {
    if (status === 'deleted') run('DELETE FROM account WHERE id = ?', id);
    else run('INSERT OR REPLACE INTO account VALUES (?, ?, ?, ?)', id, key, view ? describe(view) : status, pass);
  }
  if (endsPass) run('DELETE FROM account WHERE pass <> ?', pass);
  run('INSERT OR IGNORE INTO pass VALUES (?)', pass);
  run('INSERT OR REPLACE INTO cursor VALUES (1, ?)', next);
});

const status = { acknowledged: 0, delivered: 0, isCurrent: false, failure: null };

const follow = async () => {
  const after = select('SELECT next FROM cursor')[0]?.[0];
  for await (const batch of system.changes(account, { after, limit: 20, everyMs: 100 })) {
    apply(batch);
    status.delivered += batch.changes.length;
    status.isCurrent = batch.isCurrent;
  }
  throw new Error('the feed has ended by itself');
};

const pick = (choices) => choices[Math.floor(Math.random() * choices.length)];
const eventTypes = ['add', 'add', 'add', 'add', 'add', 'add', 'hold', 'close'];
/** Each `forget` starts a secure erasure, which writes 18 MB. */
const forgetShare = 1 / 500;
let isLoading = false;
let callers = [];

/** A call may fail while a server or a process is down. The test compares the table with whatever was stored. */
const callRepeatedly = async (keys) => {
  while (isLoading) {
    const key = pick(keys);
    const call = async () =>
      Math.random() < forgetShare
        ? system.forget(account, key)
        : system.actor(account, key).send({ type: pick(eventTypes) });
    const [outcome] = await Promise.allSettled([call(), sleep(50)]);
    if (outcome.value === true) status.acknowledged++;
  }
};

const methods = {
  follow: () => void follow().catch((error) => (status.failure = String(error.stack))),
  startLoad: (keys) => {
    isLoading = true;
    callers = Array.from({ length: 8 }, () => callRepeatedly(keys));
  },
  stopLoad: async () => {
    isLoading = false;
    await Promise.all(callers);
  },
  status: () => status,
  countPasses: () => select('SELECT id FROM pass').length,
  readTable: () => Object.fromEntries(select('SELECT key, state FROM account')),
  peekAll: async (keys) => {
    const views = await Promise.all(keys.map((key) => system.peek(account, key)));
    return Object.fromEntries(keys.flatMap((key, index) => (views[index] ? [[key, describe(views[index])]] : [])));
  },
};
process.on('message', async ({ call, method, args }) => {
  const result = await (async () => methods[method](...args))().catch((error) => ({ error: String(error) }));
  process.send({ call, result });
});
process.send('ready');
