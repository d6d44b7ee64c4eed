/**
 * One of several processes that write letters (durable jobs) and enter numbers into one book (a singleton) and many
 * pages (keyed actors): `node office.mjs <name> <nats url> <file>`. It follows the test's commands and reports the
 * outcomes. Each job records its start in the file.
 */
import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { createSystem, defineJob, defineSupervisor, jobs, keyed, singleton } from '../../../dist/index.js';
import { book, page } from './officeActors.mjs';

const [name, servers, file] = process.argv.slice(2);
// The process must not outlive its test.
process.on('disconnect', () => process.exit());
/** A clock that all processes on this machine share, whatever their wall clocks show. */
const nowMs = () => Math.round(Number(process.hrtime.bigint()) / 1e6);
const letter = defineJob({
  name: 'letter',
  run: async ({ number, ms = 20 }, signal) => {
    appendFileSync(file, `${number} ${nowMs()}\n`);
    await pause(ms, undefined, { signal });
    return `${number} of ${name}, ${process.hrtime.bigint()}`;
  },
});

const children = [
  singleton(book, { capacity: 20_000 }),
  keyed(page, { idleMs: 2_000 }),
  jobs(letter, { workers: 8, isolation: 'inline', keepMs: 3_600_000 }),
];
const tree = defineSupervisor({ name: 'office', strategy: 'one_for_one', children });
const system = await createSystem({ tree, name, namespace: '', nats: { servers, whenAway: 'wait' }, staysUp: true });
const report = (message) => process.connected && process.send(message);

const write = async (input) => {
  const { number } = input;
  const id = `letter ${number}`;
  try {
    report({ letter: number, result: await system.pool(letter).run(input, { id }), atMs: nowMs() });
  } catch ({ code, message }) {
    // A quarantined job keeps this error as its result.
    report({ letter: number, ...(code === 'PROGRAM_DIED' ? { result: code, atMs: nowMs() } : { error: message }) });
  }
};
const enter = async (into, ref, number) =>
  report({ into, number, isStored: await ref.send({ type: 'enter', number }) });

/**
 * Enters a last number and reads the book once that number, and so every earlier one, is handled. Returns `null` while
 * the book refuses events or reads, as it does until a loss of storage is accepted.
 */
const readBookAfter = async (barrier) => {
  const ref = system.actor(book);
  if (!(await ref.send({ type: 'enter', number: barrier }))) return null;
  try {
    const { context } = await ref.waitFor(({ context }) => context.numbers.includes(barrier), { withinMs: 60_000 });
    return context.numbers;
  } catch (error) {
    if (error.code === 'STORAGE_LOST') return null;
    throw error;
  }
};

process.on('message', async ({ letter: input, number, pageOf, barrier }) => {
  if (input !== undefined) void write(input);
  if (barrier !== undefined) report({ book: await readBookAfter(barrier) });
  if (number === undefined) return;
  void enter('book', system.actor(book), number);
  void enter('page', system.actor(page, pageOf), number);
});
report({ isUp: true });
