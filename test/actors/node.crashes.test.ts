/** The crashes that once lost state. test/long/actorCrashes.test.ts crashes every actor in every state. */
// @module-tag slow
import { test } from 'vitest';
import { crashAt } from '../support/cluster/crashes/crashes.ts';
import { situations } from '../support/cluster/crashes/situations.ts';

test.each([
  ['holdover', 'device-1', 'epoch', 'clock.progressing'],
  ['conflicting blocks', 'validator-1', 'sync', 'halted'],
  ["an operator's commands", 'validator-1', 'fastSync', 'idle'],
  ["an operator's commands", 'validator-1', 'deliveries', 'draining'],
  ["an operator's commands", 'validator-1', 'resync', 'synchronized'],
])('with %s, nothing is forgotten when %s/%s crashes in %s', (situation, node, actor, state) =>
  crashAt(situations.find(({ name }) => name === situation)!, { node, actor, state }),
);
