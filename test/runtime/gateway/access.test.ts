/** Every result of an application's `authorize` callback that is not a clear permission denies access. */
import { expect, test } from 'vitest';
import type { Access } from '../../../index.ts';
import { parseAccessGrant } from '../../../runtime/gateway/access.ts';

const parse = (result: unknown) => parseAccessGrant(result, { action: 'read' } as Access);

test.each([
  [true, {}],
  [{ caller: 'ann', isAdmin: true }, { caller: 'ann' }],
  [
    { caller: 'a'.repeat(1_000), audience: 'staff' },
    { caller: 'a'.repeat(1_000), audience: 'staff' },
  ],
])('result %# allows access', (result, grant) => {
  expect(parse(result)).toEqual(grant);
});

test.each([false, undefined, null, 1, 'true', {}, { caller: '' }])('the result %o denies access', (result) => {
  const denial = { code: 'FORBIDDEN', status: 403, message: 'the application does not allow this read request' };
  expect(() => parse(result)).toThrow(expect.objectContaining(denial));
});

test.each([
  [{ caller: 7 }, '`caller`'],
  [{ caller: 'a'.repeat(1_001) }, '`caller`'],
  [{ caller: 'ann', audience: ['staff'] }, '`audience`'],
])('malformed grant %# is an error of the application', (result, field) => {
  expect(() => parse(result)).toThrow(field);
});
