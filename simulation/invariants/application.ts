/**
 * The invariant that an application's actors do not crash. Without it, supervisor restarts would hide their crashes.
 */
import type { Invariant } from './invariant.ts';

export const noApplicationCrash: Invariant = {
  promise: 'no application actor crashes',
  watch: ({ cluster }, reportViolation) => ({
    end: () => {
      for (const crash of cluster.applicationCrashes) reportViolation(crash);
    },
  }),
};
