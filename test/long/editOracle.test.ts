/** The oracle of test/runtime/core/evolution/editOracle.test.ts on further edits. It prints their outcomes. */
import { afterAll, beforeEach, expect, test } from 'vitest';
import { compareEdits } from '../support/durable/editOracle.ts';
import { muteWarnings } from '../support/durable/xstateOracle.ts';
import { scaled } from './scale.ts';

beforeEach(muteWarnings);

const batchSize = 250;
const firstSeeds = Array.from({ length: scaled(2) }, (_, batch) => 1_000 * (batch + 1));
const tally: Record<string, Record<'continued' | 'migrated' | 'reported', number>> = {};

afterAll(() => {
  for (const [row, counts] of Object.entries(tally).sort()) process.stdout.write(`${row}: ${JSON.stringify(counts)}\n`);
});

test.each(firstSeeds)(`${batchSize} edits from seed %i continue correctly or are reported`, async (first) => {
  const results = await compareEdits(first, batchSize);
  for (const { edit, outcome, wasAffected } of results)
    for (const row of [edit, 'total', ...(wasAffected ? ['total in the edited state'] : [])]) {
      tally[row] ??= { continued: 0, migrated: 0, reported: 0 };
      tally[row][outcome]++;
    }
  expect(results.filter(({ outcome }) => outcome === 'continued').length).toBeGreaterThan(batchSize / 4);
});
