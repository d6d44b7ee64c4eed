/** The Isochron job definitions for the pool benchmark. */
import { appendFileSync } from 'node:fs';
import { defineJob } from '../../runtime/jobs/defineJob.ts';
import { compute } from './work.ts';

export const hashJob = defineJob({ name: 'hash', module: import.meta.url, run: compute });

export interface TrackedInput {
  readonly id: number;
  readonly rounds: number;
  /** The file in which the job records that it started. */
  readonly file: string;
  /** Whether the job kills its worker. */
  readonly kills?: boolean;
}

export const trackedJob = defineJob({
  name: 'marked',
  module: import.meta.url,
  run: ({ id, rounds, file, kills }: TrackedInput): number => {
    appendFileSync(file, `${id}\n`);
    if (kills === true) process.exit(1);
    compute(rounds);
    return id;
  },
});
