/** Tests the forms in which a list of holders can be given. */
import { expect, it } from 'vitest';
import { parseRecipients } from '../../../cli/delivery/operands.ts';

it.each(['alice,bob', 'alice, bob,', 'alice; bob', 'alice\nbob\n', '\ufeffalice\r\n\r\nbob\r\n', 'alice\rbob'])(
  'the list %j has two holders',
  (to) => expect(parseRecipients({ to })).toEqual(['alice', 'bob']),
);

it('a name with a space is rejected, instead of becoming two holders', () => {
  expect(() => parseRecipients({ to: 'mary ann\nbob' })).toThrow("got 'mary ann'");
});
