/**
 * Simulates a power cut at every step of a write. Each file must stay intact, and related files must be all old or all
 * new.
 */
import type * as fs from 'node:fs';
import { mkdirSync, readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, it, vi } from 'vitest';
import type { PendingFile } from '../../../cluster/files/write.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** The power fails once `callsLeft` reaches zero. Every later call throws, and unsynced data is lost. */
const power = vi.hoisted(() => ({ callsLeft: Number.POSITIVE_INFINITY, unsynced: new Set<string>() }));

vi.mock('node:fs', async (original) => {
  const real = await original<typeof fs>();
  const cutting = <A extends unknown[], R>(call: (...args: A) => R) => {
    return (...args: A): R => {
      if (power.callsLeft <= 0) throw new Error('the power is off');
      power.callsLeft--;
      return call(...args);
    };
  };
  const write = cutting((file: string, content: string, options: fs.WriteFileOptions) => {
    const isSynced = typeof options === 'object' && options?.flush === true;
    if (!isSynced) power.unsynced.add(file);
    real.writeFileSync(file, content, options);
  });
  const changes = ['renameSync', 'linkSync', 'rmSync', 'rmdirSync', 'mkdirSync', 'mkdtempSync', 'fsyncSync'] as const;
  const cut = Object.fromEntries(changes.map((name) => [name, cutting(real[name] as (...args: unknown[]) => unknown)]));
  return { ...real, ...cut, writeFileSync: write };
});

// Other test files in this worker may have loaded the module with the real `fs`, and must not get the mocked one.
vi.resetModules();
const {
  applyPendingChange,
  prepareUndo: undoing,
  writeFilesAtomic: writeTogether,
  writeFileAtomic: writeWhole,
} = await import('../../../cluster/files/write.ts');
afterAll(() => vi.resetModules());

let dir: string;
const draftOf = (name: string, content: string, isShared = false): PendingFile => ({
  file: join(dir, name),
  content,
  mode: 0o644,
  isShared,
});
const names = ['keys/admin.nk', 'membership.json', 'nodes/a/membership.json', 'nodes/b/membership.json'];
const change = (content: string): readonly PendingFile[] => names.map((name, at) => draftOf(name, content, at > 0));
const contents = (): readonly string[] => names.map((name) => readFileSync(join(dir, name), 'utf8'));

/** Runs `work` and returns whether the power failed during it. */
const isCut = (callsLeft: number, work: () => void): boolean => {
  power.callsLeft = callsLeft;
  try {
    work();
    return false;
  } catch (error) {
    expect((error as Error).message).toBe('the power is off');
    return true;
  } finally {
    power.callsLeft = Number.POSITIVE_INFINITY;
    for (const file of power.unsynced) if (statSync(file, { throwIfNoEntry: false })) truncateSync(file);
    power.unsynced.clear();
  }
};

beforeEach(() => {
  dir = temporaryDirectory();
  for (const folder of ['keys', 'nodes', 'nodes/a', 'nodes/b']) mkdirSync(join(dir, folder));
  writeTogether(dir, change('old'));
});

describe('after a power cut', () => {
  it('at any step of a change, the next command finds all files old or all new', () => {
    const seen = new Set<string>();
    for (let calls = 0; isCut(calls, () => writeTogether(dir, change('new'))); calls++) {
      // The power may fail again while the next command completes the change.
      isCut(2, () => applyPendingChange(dir));
      applyPendingChange(dir);
      const found = new Set(contents());
      expect([...found]).toHaveLength(1);
      for (const one of found) seen.add(one);
      writeTogether(dir, change('old'));
    }
    expect([...seen].sort()).toEqual(['new', 'old']);
    expect(contents()).toEqual(names.map(() => 'new'));
  });

  it('a single file has either its old or its new content', () => {
    const file = join(dir, 'membership.json');
    for (let calls = 0; isCut(calls, () => writeWhole(draftOf('membership.json', 'new'))); calls++)
      expect(['old', 'new']).toContain(readFileSync(file, 'utf8'));
    expect(readFileSync(file, 'utf8')).toBe('new');
  });
});

it('a change can be undone, including the folders that it created', () => {
  const drafts = [...change('new'), draftOf('nodes/c/nats.nk', 'key')];
  const undo = undoing(dir, drafts);
  writeTogether(dir, drafts);
  expect(readdirSync(join(dir, 'nodes'))).toEqual(['a', 'b', 'c']);
  undo();
  expect(contents()).toEqual(names.map(() => 'old'));
  expect(readdirSync(join(dir, 'nodes'))).toEqual(['a', 'b']);
  expect(readdirSync(dir).sort()).toEqual(['keys', 'membership.json', 'nodes']);
});

it('a pending change is completed before the next one', () => {
  writeTogether(dir, change('first'));
  mkdirSync(join(dir, '.isochron-change'));
  writeFileSync(join(dir, '.isochron-change', encodeURIComponent('keys/admin.nk')), 'interrupted', { flush: true });
  writeTogether(dir, [draftOf('membership.json', 'second')]);
  expect(contents()).toEqual(['interrupted', 'second', 'first', 'first']);
});
