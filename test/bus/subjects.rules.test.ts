/** Tests that names from applications and requesters cannot reach into the cluster's own subjects. */

import { expect, test } from 'vitest';
import { BusNameError } from '../../bus/errors.ts';
import { checkCustomSubject, checkInboxPrefix, subjectsOf } from '../../bus/subjects.ts';

test.each(['iso.v1.lab.say.host', '_INBOX.host.1', '$SYS.REQ', 'shop.*', 'shop.>'])(
  '%s is not a valid custom subject',
  (subject) => {
    expect(() => checkCustomSubject(subject)).toThrow(BusNameError);
  },
);

test.each(['iso', 'iso.v1', 'shop.>'])('%s is not a valid inbox prefix', (prefix) => {
  expect(() => checkInboxPrefix(prefix)).toThrow(BusNameError);
});

test.each([
  ['_INBOX.host.1', true],
  ['_INBOX_shop.1', true],
  ['replies.1', true],
  ['iso.v1.lab.say.me._INBOX.1', false],
  ['$JS.API.INFO', false],
])('a reply may be sent to %s: %s', (subject, isAllowed) => {
  expect(subjectsOf('lab', 'me', 'replies').isInbox(subject)).toBe(isAllowed);
});
