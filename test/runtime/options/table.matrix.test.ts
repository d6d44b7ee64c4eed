/** Every boundary value of every option either keeps the guarantees of its kind of actor, or is refused with a reason. */

import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { DefinitionError } from '../../../index.ts';
import { defineSubject, generateCombinations, kinds, listFactors } from '../../support/matrix/matrix.ts';
import { checkGuarantees, combinationTitle } from '../../support/matrix/scenario.ts';
import { valuesOf } from '../../support/matrix/subjects.mjs';

test.each(kinds)('%s: each value is accepted or refused by name', (kind) => {
  for (const { group, path, row } of listFactors(kind))
    for (const [index, value] of valuesOf(row).entries()) {
      const define = () =>
        defineSubject({ kind, isolation: 'inline', fields: {}, options: {}, [group]: { [path]: index } });
      const label = `${path}: ${inspect(value)}`;
      if (row.refused?.includes(value) || row.refusedBy?.includes(kind)) {
        expect(define, label).toThrow(DefinitionError);
        expect(define, label).toThrow(path.split('.')[0]);
      } else expect(define, label).not.toThrow();
    }
});

test.each(kinds.flatMap((kind) => generateCombinations(kind, ['inline'], ['store', 'interruption'])))(
  combinationTitle,
  checkGuarantees,
);
