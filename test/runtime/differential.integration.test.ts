// @module-tag slow
import { join } from 'node:path';
import { test } from 'vitest';
import { checkDifferentialProperty } from '../support/runtime/differential.ts';
import { temporaryDirectory } from '../support/temporary.ts';

test('a call has the same result, error and trace wherever it runs, and never sees another tenant', () =>
  checkDifferentialProperty({ runs: 50, store: join(temporaryDirectory(), 'app.db') }));
