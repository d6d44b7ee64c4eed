/** The Vitest configuration of `npm run test:mutation`, which passes the test files of one source file. */
import { embedScripts } from '../../scripts/embed.mjs';
import { slowTag } from '../support/runner/tiers.ts';
import { reusedThread } from './reusedThread.mjs';

export default {
  plugins: [embedScripts(), reusedThread()],
  test: {
    include: JSON.parse(process.env.MUTATION_TESTS),
    tags: [slowTag],
    // Only a test of `npm test` may catch a mutant.
    tagsFilter: ['!slow'],
    setupFiles: ['test/support/seed.ts'],
    isolate: false,
    cache: false,
    reporters: [{}],
    // A test that times out would count as failed, so only Stryker's timeout applies, which is reported as such.
    testTimeout: 0,
    hookTimeout: 0,
  },
};
