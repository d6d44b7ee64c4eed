/** The text of thrown values, as it appears in logs, dead letters and the errors of jobs. */
import { expect, test } from 'vitest';
import { errorText } from '../../protocol/errors.ts';

test.each([
  [new RangeError('too large'), 'too large'],
  ['declined', 'declined'],
  [{ code: 'E_CARD', message: 'the card was declined' }, 'the card was declined'],
  [{ status: 402, token: 'secret' }, 'an object with the fields [status, token]'],
  [Object.create(null), 'a value that cannot be converted to text'],
])('%o is described as "%s"', (thrown, text) => {
  expect(errorText(thrown)).toBe(text);
});
