/** Reads the runs that `recordedWork.mjs` records, and holds the work of a process so that a signal finds it running. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryDirectory } from '../temporary.ts';

export interface Run {
  readonly kind: 'task' | 'job';
  readonly id: string;
  readonly service: string;
  readonly wasHeld: boolean;
  /** The idempotency key of a task. */
  readonly key?: string;
}

export const recordRuns = () => {
  const directory = temporaryDirectory();
  const file = join(directory, 'runs.jsonl');
  writeFileSync(file, '');
  return {
    directory,
    read: (): Run[] =>
      readFileSync(file, 'utf8')
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line)),
    /** Keeps the service's new tasks or jobs running until the returned function is called. */
    hold: (service: string, kind: Run['kind']): (() => void) => {
      const marker = join(directory, `${service}.${kind}.hold`);
      writeFileSync(marker, '');
      return () => rmSync(marker);
    },
  };
};
