/** The invariant of a run that includes an application's actors. Their supervisor would otherwise hide every crash. */
import type { Invariant } from './invariant.ts';

export const noApplicationCrash: Invariant = {
  promise: 'no application actor crashes',
  watch: ({ cluster }, reportViolation) => ({
    end: () => {
      for (const crash of cluster.applicationCrashes) reportViolation(crash);
    },
  }),
};
