/** The declaration of `isochron tour`. */
import type { CommandSpec } from '../manifest/spec.ts';

export const tourCommand = {
  name: 'tour',
  summary: 'watch every actor at work on a temporary cluster, step by step',
  description:
    'Starts a temporary cluster and prints the address of its web UI. Each step then runs ordinary commands on that cluster and shows the transitions that they cause: a failover, holdover, keys, tokens, gossip, ledger sync, a share delivery, a folder conflict and a restart. ' +
    'On a terminal it waits for Enter before each step, unless --yes is given. It downloads nats-server if necessary, and removes the cluster at the end. ' +
    'With --json it prints one line per step: {step, actor, ok, outcome or error, attempts, durationMs, commands, observed, summary}. It exits 1 if an expected transition was not observed in three attempts.',
  args: [],
  options: [],
  examples: {
    'isochron tour': 'step through the tour, with the web UI beside the terminal',
    'isochron tour --yes --json': 'run all steps as an end-to-end test',
  },
} as const satisfies CommandSpec;
