/** The option matrix with every pair of option values. */

import { test } from 'vitest';
import { combinationsOf, kinds } from '../support/matrix/matrix.ts';
import { checkGuarantees, combinationTitle } from '../support/matrix/scenario.ts';

test.each(kinds.flatMap((kind) => combinationsOf(kind, ['inline'], ['store', 'interruption', 'other options'])))(
  combinationTitle,
  checkGuarantees,
);
