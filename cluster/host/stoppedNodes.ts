import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { readableFile, writeFileAtomic } from '../files/write.ts';

const stoppedNamesSchema = z.array(z.string());

/**
 * The nodes that an operator has stopped. They are stored in the cluster's `stopped.json`, so they stay stopped when
 * `up` runs again.
 */
export class StoppedNodes {
  readonly #file: string;
  readonly #names: Set<string>;
  /** Set while the whole cluster shuts down, so that those stops are not recorded. */
  #isClosed = false;

  constructor(dir: string) {
    this.#file = join(dir, 'stopped.json');
    this.#names = new Set(readNames(this.#file));
  }

  has(name: string): boolean {
    return this.#names.has(name);
  }

  close(): void {
    this.#isClosed = true;
  }

  setStopped(name: string, isStopped: boolean): void {
    if (this.#isClosed || this.has(name) === isStopped) return;
    if (isStopped) this.#names.add(name);
    else this.#names.delete(name);
    try {
      if (this.#names.size === 0) rmSync(this.#file, { force: true });
      else writeFileAtomic(readableFile(this.#file, `${JSON.stringify([...this.#names])}\n`));
    } catch {
      // The error is ignored so that the node can be stopped even on a full disk. The next `up` will then start it.
    }
  }
}

/** A missing or damaged file is treated as an empty list. */
const readNames = (file: string): readonly string[] => {
  try {
    return stoppedNamesSchema.parse(JSON.parse(readFileSync(file, 'utf8')));
  } catch {
    return [];
  }
};
