/** Tests that one remote server in a list is enough to require TLS. No connection is made. */

import { expect, test } from 'vitest';
import { TlsRequiredError } from '../../../bus/errors.ts';
import { checkServers } from '../../../bus/nats/servers.ts';

const servers = ['nats://127.0.0.1:4222', 'nats://nats.example:4222'];

test.each([{}, { insecure: false }])('a remote server without TLS is rejected with the options %o', (options) => {
  expect(() => checkServers({ servers, ...options })).toThrow(TlsRequiredError);
});

test('a remote server is accepted with TLS or with an explicit opt-out', () => {
  expect(checkServers({ servers, tls: {} }).tls).toBeDefined();
  expect(checkServers({ servers, insecure: true }).servers).toHaveLength(2);
});
