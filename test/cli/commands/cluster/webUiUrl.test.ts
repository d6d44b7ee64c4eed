/** The address that `ls` and `viz` print for a running `up`. */
import { expect, test } from 'vitest';
import { currentWebUiUrl } from '../../../../cli/commands/cluster/webUiUrl.ts';

test.each([
  ['http://127.0.0.1:4290/0a1b/#viewer', 'http://127.0.0.1:4290/0a1b/#viewer'],
  ['http://127.0.0.1:4290/0a1b/#viewer=SUAC', undefined],
  [null, undefined],
])('the recorded address %s is printed as %s, so that no key is printed', (recorded, printed) => {
  expect(currentWebUiUrl({ console: recorded })).toBe(printed);
});
