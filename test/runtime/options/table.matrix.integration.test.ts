/** The option matrix in threads and processes. Keyed actors always run inline. */

import { test } from 'vitest';
import { generateCombinations, kinds } from '../../support/matrix/matrix.ts';
import { checkGuarantees, combinationTitle } from '../../support/matrix/scenario.ts';

const combinations = kinds
  .filter((kind) => kind !== 'keyed')
  .flatMap((kind) => generateCombinations(kind, ['thread', 'process'], ['isolation']));

test.each(combinations)(combinationTitle, { tags: 'slow' }, checkGuarantees);
