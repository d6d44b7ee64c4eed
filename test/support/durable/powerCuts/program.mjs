/**
 * Runs random operations on a traced disk, and appends each fact to the trace as soon as it is known. Its arguments are
 * the store, the number of this process, a seed and the number of operations.
 */

import { rejects } from 'node:assert/strict';
import { openSync, writeSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { createSeededRandom } from '../../../../dist/runtime/world/random.js';
import { openStoreCopy } from '../../../../dist/storage/sqlite/copyStore.js';
import { openApplication, outcomeOf } from './actors.mjs';

const [store, life, seed, operationCount] = process.argv.slice(2);
const callerCount = 6;
const keys = ['a', 'b', 'c'];
const random = createSeededRandom(Number(seed));
const pick = (items) => items[Math.floor(random.fraction() * items.length)];

const trace = openSync(process.env.DISK_TRACE, 'a');
const note = (path, type, fields) => {
  const text = JSON.stringify({ type, path, ...fields });
  writeSync(trace, `fact - 0 ${text.length}\n${text}`);
};
const noteCount = (path, name, key, view) =>
  view?.context.count > 0 && note(path, 'count', { name, key, count: view.context.count });

const { system, definitions } = await openApplication(store, life, ({ name, key, count }) =>
  note('outbox', 'count', { name, key, count }),
);
const { order, cart, mail } = definitions;
const actors = [...['order', 'cart'].flatMap((name) => keys.map((key) => [name, key])), ['till', ''], ['till', '']];
const refOf = (name, key) => system.actor(definitions[name], key || undefined);
for (const [name, key] of [actors[0], actors.at(-1)])
  refOf(name, key).subscribe((view) => noteCount(`subscribe ${name}`, name, key, view));

let idCount = 0;
const newId = () => `${life}-${idCount++}`;
const tillReplies = new Set();
const add = { type: 'add' };
const sendFailingEvent = (ref) => rejects(ref.send({ type: 'fail' }), { code: 'SEND_FAILED' });

/** A failing disk may make a call time out, but never makes it fail within the few seconds of a run. */
const operations = {
  async send() {
    const [name, key] = pick(actors);
    const before = await refOf(name, key).snapshot();
    if (!(await refOf(name, key).send(add))) throw new Error(`${name} refused an event`);
    note(`send ${name}`, 'count', { name, key, count: before.context.count + 1 });
  },
  async ask() {
    const [name, key] = pick(actors);
    const view = await refOf(name, key).ask(add, (reply) => reply);
    noteCount(`ask ${name}`, name, key, view);
    if (name === 'till' && tillReplies.has(view.context.count)) throw new Error('two calls got the same reply');
    if (name === 'till') tillReplies.add(view.context.count);
  },
  async snapshot() {
    const [name, key] = pick(actors);
    noteCount(`snapshot ${name}`, name, key, await refOf(name, key).snapshot());
  },
  async peek() {
    const key = pick(keys);
    noteCount('peek', 'order', key, await system.peek(order, key));
  },
  async query() {
    const key = pick(keys);
    const count = ((await system.peek(order, key))?.context.count ?? 0) + 1;
    const sent = refOf('order', key).send(add);
    await setTimeout(1);
    for (const actor of (await system.keys(order, { where: { count } })).actors)
      note('query', 'count', { name: 'order', key: actor.key, count });
    await sent;
  },
  async history() {
    const key = pick(keys);
    const count = Math.max(...(await system.history(order, key)).map(({ snapshot }) => snapshot.context?.count ?? 0));
    if (count > 0) note('history', 'history', { key, count });
  },
  async job() {
    const key = newId();
    const outcome = await outcomeOf(system.pool(mail).run({ fails: random.fraction() < 0.5 }, { id: key }));
    note('job', 'job', { key, outcome });
  },
  async fail() {
    await sendFailingEvent(refOf(...pick(actors)));
  },
  async letters() {
    const name = pick(['order', 'till', 'mail']);
    const letter = (await system.deadLettersOf(definitions[name]).list({ limit: 10_000 })).letters.at(-1);
    if (letter !== undefined) note('letters', 'letter', { name, key: letter.key, number: letter.number });
  },
  async forget() {
    const key = newId();
    await system.actor(cart, key).send(add);
    await sendFailingEvent(system.actor(cart, key));
    await system.forget(cart, key);
    note('forget', 'forgotten', { key });
  },
  /** A backup cannot tell that another process's flush has failed, so it is tested only on a healthy disk. */
  async backup() {
    if (process.env.DISK_FAILURE_PERCENT !== '0' || random.fraction() < 0.7) return;
    const copy = openStoreCopy(store);
    const letterKey = copy.keys('letter.mail.').at(-1);
    const count = copy.get('actor.local/till')?.state.context.count;
    copy.close();
    if (count > 0) note('backup', 'count', { name: 'till', key: '', count });
    const [, , number, key] = letterKey?.split('.') ?? [];
    if (key !== undefined) note('backup', 'letter', { name: 'mail', key, number: Number.parseInt(number, 36) });
  },
};

/** Fills and frees enough of the file for checkpoints and for an incremental vacuum. */
const growAndShrink = async () => {
  const ids = Array.from({ length: 10 }, newId);
  await Promise.all(ids.map((key) => system.actor(cart, key).send({ type: 'add', text: 'x'.repeat(500_000) })));
  await Promise.all(ids.map((key) => system.forget(cart, key).then(() => note('forget', 'forgotten', { key }))));
};

let remainingCount = Number(operationCount);
const call = async () => {
  while (remainingCount-- > 0) {
    await pick([...Object.values(operations), operations.send, operations.ask])();
    // Reads alone would never let a commit end.
    await setTimeout(random.fraction() * 2);
  }
};
await Promise.all([life === '0' && growAndShrink(), ...Array.from({ length: callerCount }, call)]);
await system.stop();
