/** Checks the replication properties on thousands of random histories. */
import { it } from 'vitest';
import { laws } from '../../support/replication/replicationLaws.ts';
import { scaled } from '../scale.ts';

it.each(Object.entries(laws))('%s', (_law, check) => check({ numRuns: scaled(5_000), seed: 7 }));
