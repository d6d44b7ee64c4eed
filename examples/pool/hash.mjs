/** The job that the pool's workers run. `retries` allows further attempts if the job throws or its worker dies. */
import { createHash } from 'node:crypto';
import { defineJob } from 'isochron/actor';

export const hash = defineJob({
  name: 'hash',
  module: import.meta.url,
  retries: 3,
  run: ({ text, rounds, crashProbability }) => {
    if (Math.random() < crashProbability) process.exit(1);
    let digest = text;
    for (let round = 0; round < rounds; round++) digest = createHash('sha256').update(digest).digest('hex');
    return digest;
  },
});
