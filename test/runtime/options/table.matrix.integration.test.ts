/** The option matrix in threads and processes. Keyed actors always run inline. */

import { test } from 'vitest';
import { combinationsOf, kinds } from '../../support/matrix/matrix.ts';
import { checkGuarantees, combinationTitle } from '../../support/matrix/scenario.ts';

const combinations = kinds
  .filter((kind) => kind !== 'keyed')
  .flatMap((kind) => combinationsOf(kind, ['thread', 'process'], ['isolation']));

test.each(combinations)(combinationTitle, { tags: 'slow' }, checkGuarantees);
