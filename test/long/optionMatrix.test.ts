/** The option matrix with every pair of option values. */

import { test } from 'vitest';
import { generateCombinations, kinds } from '../support/matrix/matrix.ts';
import { checkGuarantees, combinationTitle } from '../support/matrix/scenario.ts';

test.each(kinds.flatMap((kind) => generateCombinations(kind, ['inline'], ['store', 'interruption', 'other options'])))(
  combinationTitle,
  checkGuarantees,
);
