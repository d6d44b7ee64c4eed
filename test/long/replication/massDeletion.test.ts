/** `SEEDS=1-500 npm run test:long -- --mode built long/replication/massDeletion` */
import { test } from 'vitest';
import { checkUndoOfMassDeletion } from '../../support/replication/massDeletions.ts';
import { scaled } from '../scale.ts';

const [first = 1, last = first] = (process.env.SEEDS ?? `1-${scaled(100)}`).split('-').map(Number);

test.each(Array.from({ length: last - first + 1 }, (_, index) => first + index))(
  'an undo brings back every file of the deletion and changes nothing else, with seed %i',
  checkUndoOfMassDeletion,
);
