import { join } from 'node:path';
import { test } from 'vitest';
import { checkDifferentialProperty } from '../support/runtime/differential.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { scaled } from './scale.ts';

test('a call has the same result, error and trace wherever it runs, and never sees another tenant', () =>
  checkDifferentialProperty({ runs: scaled(1_000), store: join(temporaryDirectory(), 'app.db') }));
