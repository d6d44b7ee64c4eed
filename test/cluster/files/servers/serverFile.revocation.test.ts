/** Which operator and viewer keys a nats-server admits. */
import { expect, test } from 'vitest';
import { serverUsers } from '../../../../cluster/files/servers/serverFile.ts';

const logins = { operator: 'new operator', viewer: 'new viewer' };

test.each([
  [{}, ['old operator', 'old viewer']],
  [{ logins }, ['new operator', 'new viewer']],
  [{ revoked: ['old operator'] }, ['old viewer']],
  [{ logins, revoked: ['other', 'new viewer'] }, ['new operator']],
])('a membership with %j admits %j', (membership, keys) => {
  const users = serverUsers(
    { members: [], ...membership },
    { host: 'host', operator: 'old operator', viewer: 'old viewer' },
  );
  expect(users.map(({ natsKey }) => natsKey)).toEqual(['host', ...keys]);
});
