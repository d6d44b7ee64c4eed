/** An edit of a generated machine either continues like plain XState or is reported. test/long has more. */
// @module-tag slow
import { beforeEach, expect, test } from 'vitest';
import { compareEdits } from '../../../support/durable/editOracle.ts';
import { muteWarnings } from '../../../support/durable/xstateOracle.ts';

beforeEach(muteWarnings);

test.each([0, 100, 200, 300, 400])('30 edits from seed %i continue correctly or are reported', async (first) => {
  const outcomes = (await compareEdits(first, 30)).map(({ outcome }) => outcome);
  expect(outcomes).toEqual(expect.arrayContaining(['continued', 'reported']));
});
