/**
 * Tests the SQLite store with real processes: it has a single writer, a killed process leaves no lock, and no
 * acknowledged write is lost.
 */
// @module-tag slow
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import Database from 'libsql';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { isInUse } from '../../../storage/sqlite/database.ts';
import { openStore } from '../../../storage/sqlite/store.ts';
import type { Store } from '../../../storage/store.ts';

const built = fileURLToPath(new URL('../../../dist/storage/sqlite/store.js', import.meta.url));

/** A script that restores a backup into a file that cannot grow, writes again, and kills itself. */
const restorer = `
  const { openTables } = await import(process.argv[1]);
  const clock = { after: (ms, run) => setTimeout(run, ms) };
  const schema = ['CREATE TABLE item (name TEXT, text TEXT)'];
  const add = (tables, name, count) => Promise.all(Array.from({ length: count }, () =>
    tables.write(() => tables.change('INSERT INTO item VALUES (?, ?)', name, 'x'.repeat(10_000)))));
  const other = openTables(process.argv[2] + '.other', { clock, schema });
  await add(other, 'backup', 10);
  const backup = [];
  for await (const piece of other.copy()) backup.push(piece);
  const tables = openTables(process.argv[2], { clock, schema });
  await add(tables, 'own', 50);
  for await (const piece of tables.copy());
  await add(tables, 'own', 30);
  const said = await tables.restore(async function* () { yield* backup; }).then(() => 'restored', (error) => error.code);
  await add(tables, 'own', 1);
  process.stdout.write(said, () => process.kill(process.pid, 'SIGKILL'));
`;

/** A script that writes pairs of numbers until it is killed, and prints each number once it is durable. */
const writer = `
  const { openStore } = await import(process.argv[1]);
  try {
    const store = openStore(process.argv[2]);
    for (let n = Number(store.get('pair.one') ?? 0) + 1; ; n++) {
      if (n % 2 === 0) store.putAll({ 'pair.one': n, 'pair.two': n });
      else { store.put('pair.one', n); store.put('pair.two', n); }
      await new Promise((resolve) => process.stdout.write(n + '\\n', resolve));
    }
  } catch (error) {
    console.log(error.code);
  }
`;

let folder: string;
let file: string;
const children: ChildProcess[] = [];
const stores: Store[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'isochron-store-'));
  file = join(folder, 'data.sqlite');
});

afterEach(async () => {
  for (const store of stores.splice(0)) store.close();
  await Promise.all(children.splice(0).map(kill));
  rmSync(folder, { recursive: true });
});

const open = (): Store => {
  const store = openStore(file);
  stores.push(store);
  return store;
};

const kill = async (child: ChildProcess): Promise<void> => {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
};

const startWriter = () => {
  const child = spawn(process.execPath, ['--input-type=module', '-e', writer, built, file], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);
  const lines = createInterface({ input: child.stdout });
  return { child, lines };
};

/** Lets a writer acknowledge `count` pairs, kills it, and returns the last number that it acknowledged. */
const writeAndKill = async (count: number): Promise<number> => {
  const { child, lines } = startWriter();
  let last = '';
  let seen = 0;
  for await (const line of lines) {
    last = line;
    if (++seen === count) child.kill('SIGKILL');
  }
  await kill(child);
  return Number(last);
};

describe('a store shared between processes', () => {
  it('rejects a second writer, in the same process or in another', async () => {
    const store = open();
    expect(() => openStore(file)).toThrow(expect.objectContaining({ code: 'STORE_LOCKED', details: { file } }));
    const { lines } = startWriter();
    const [said] = await once(lines, 'line');
    expect(said).toBe('STORE_LOCKED');
    store.put('still', 'works');
    expect(store.get('still')).toBe('works');
  });

  it('releases its lock on close', async () => {
    open().close();
    const { lines } = startWriter();
    const [said] = await once(lines, 'line');
    expect(said).toBe('1');
  });

  it('is in use only while its writer lives, and checking that leaves no lock behind', async () => {
    const { child, lines } = startWriter();
    await once(lines, 'line');
    expect(isInUse(file)).toBe(true);
    await kill(child);
    expect(isInUse(file)).toBe(false);
    const [said] = await once(startWriter().lines, 'line');
    expect(Number(said)).toBeGreaterThan(1);
  });

  it('is neither created nor initialised by checking whether it is in use', () => {
    expect([isInUse(file), readdirSync(folder)]).toEqual([false, []]);
    writeFileSync(file, '');
    expect([isInUse(file), statSync(file).size]).toEqual([false, 0]);
  });

  it('loses no acknowledged write and leaves no lock when its process is killed repeatedly', async () => {
    for (let round = 0; round < 4; round++) {
      const acknowledged = await writeAndKill(20 + 15 * round);
      const store = open();
      const [one, two] = [Number(store.get('pair.one')), Number(store.get('pair.two'))];
      expect(two).toBeGreaterThanOrEqual(acknowledged);
      // Even pairs are written atomically, so only an odd pair can be half written.
      expect(one === two || (one % 2 === 1 && one === two + 1)).toBe(true);
      store.close();
    }
  });

  it('is readable only by its owner', () => {
    open().put('a', 1);
    expect(statSync(file).mode & 0o777).toBe(0o600);
  });
});

it('keeps the old tables intact when a restore fails on a full disk', async () => {
  const tables = fileURLToPath(new URL('../../../dist/storage/sqlite/tables.js', import.meta.url));
  const program = ['--input-type=module', '-e', restorer, tables, file];
  // Limit files to 700 kB, which is less than the tables need even without their write-ahead log.
  const child = spawn('sh', ['-c', 'ulimit -f 1400; exec "$0" "$@"', process.execPath, ...program]);
  children.push(child);
  let said = '';
  for await (const piece of child.stdout) said += piece;
  expect(said).toBe('STORE_FAILED');
  const db = new Database(file);
  expect(db.prepare('SELECT name, count(*) FROM item GROUP BY name').raw().all([])).toEqual([['own', 81]]);
  expect(db.prepare('PRAGMA integrity_check').raw().get([])).toEqual(['ok']);
  db.close();
});

describe('a file that is not a store', () => {
  const unreadable = (reason: string) =>
    expect.objectContaining({ code: 'STORE_UNREADABLE', details: { file }, message: expect.stringContaining(reason) });

  it.each([
    ['text', 'not a database, whatever its name says. '.repeat(500), 'not an Isochron store'],
    ['a few bytes', 'x', 'too small to be a store (1 bytes)'],
  ])('is rejected by name and left unchanged: %s', (_, content, reason) => {
    writeFileSync(file, content);
    expect(() => openStore(file)).toThrow(unreadable(reason));
    expect(statSync(file).size).toBe(content.length);
  });

  it("is rejected if it is another application's database, which stays usable", () => {
    const db = new Database(file);
    db.exec('CREATE TABLE person (name TEXT)');
    db.close();
    expect(() => openStore(file)).toThrow(unreadable('not an Isochron store'));
    const again = new Database(file);
    expect(again.prepare('SELECT count(*) FROM person').raw().get([])).toEqual([0]);
    expect(again.prepare('PRAGMA journal_mode').raw().get([])).toEqual(['delete']);
    again.close();
  });

  it('is rejected if a newer version wrote it', () => {
    open().close();
    const db = new Database(file);
    db.exec("UPDATE meta SET value = '3'");
    db.close();
    expect(() => openStore(file)).toThrow(unreadable('has schema 3; this version reads 1 and 2'));
  });

  it('is rejected if whole pages are corrupt', () => {
    const store = open();
    for (let i = 0; i < 100; i++) store.put(`k.${i}`, new Uint8Array(1_000));
    store.close();
    const db = new Database(file);
    const [pages] = db.prepare('PRAGMA page_count').raw().get([]) as [number];
    db.close();
    expect(pages).toBeGreaterThan(20);
    const bytes = readFileSync(file).fill(0xaa, 4_096 * 5, 4_096 * 7);
    writeFileSync(file, bytes);
    expect(() => openStore(file)).toThrow(unreadable('damaged'));
  });

  it('names the missing directory in the error', () => {
    const missing = join(folder, 'none', 'data.sqlite');
    expect(() => openStore(missing)).toThrow(
      expect.objectContaining({
        code: 'STORE_FAILED',
        message: expect.stringContaining(`${missing}: its folder does not exist`),
      }),
    );
  });

  it('rejects a size limit that is too small', () => {
    expect(() => openStore(file, { bytesMax: 100 })).toThrow(RangeError);
  });
});
