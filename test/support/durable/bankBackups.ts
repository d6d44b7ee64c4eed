/**
 * Backs up the three-server bank while it runs. Once restored and drained, every transfer has one credit and one audit.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { mainFile } from '../cli.ts';
import { BankApp, type Totals, trace } from './bankLoad.ts';

const isochron = (...args: string[]) => promisify(execFile)(process.execPath, [mainFile, ...args, '--json']);

export class BankBackups {
  readonly files: string[] = [];
  attempts = 0;
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** During a fault, a backup may fail or warn. It must never claim a consistency that it lacks. */
  async take(url: string): Promise<void> {
    const file = join(this.#directory, `${++this.attempts}.backup`);
    try {
      const { stdout } = await isochron('backup', file, '--from', url);
      trace('BACKUP', stdout.trim());
      if (JSON.parse(stdout).consistent !== false) this.files.push(file);
    } catch (error) {
      trace('BACKUP', JSON.stringify(error));
    }
  }

  async check(file: string): Promise<void> {
    await isochron('restore', file, `${file}.db`);
    const app = new BankApp('restored', `${file}.db`);
    try {
      await app.started;
      const { transfer } = await app.call<Totals>('totals');
      expect(transfer?.[0]).toBeGreaterThan(0);
      await expect
        .poll(() => app.call('totals'), { interval: 500 })
        .toMatchObject({ credit: transfer, audit: transfer });
    } finally {
      app.kill();
    }
  }
}
