/** Helpers for tests that run a cluster whose validators each sync a folder. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Cli } from '../cli.ts';
import { until } from '../until.ts';

/** Returns a function that runs a command line, requires it to succeed, and returns its output. */
export const commandsFor =
  (cli: Cli, dir: string) =>
  async (line: string): Promise<string> => {
    const { code, stderr, stdout } = await cli.call(...line.split(' '), '--dir', dir, '--yes');
    expect(code, `${line}: ${stdout}${stderr}`).toBe(0);
    return stdout.trim();
  };

export const configure = (dir: string, settings: object): void => {
  const file = join(dir, 'isochron.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...settings }));
};

/** Gives the first two validators the folders `files-1` and `files-2`. */
export const addFolders = ({ root }: Cli, dir: string): void => {
  for (const number of [1, 2]) {
    const path = join(root, `files-${number}`);
    mkdirSync(path, { recursive: true });
    configure(join(root, dir, `nodes/validator-${number}`), { folder: { path } });
  }
};

export const syncFile = async ({ root }: Cli, name: string): Promise<void> => {
  writeFileSync(join(root, 'files-1', name), name);
  await until(`${name} to be synced`, () => existsSync(join(root, 'files-2', name)) || undefined);
};
