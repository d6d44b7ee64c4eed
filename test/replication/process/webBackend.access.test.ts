/** What viewers and operators may do to a synced folder through the web UI. */

import { createServer } from 'node:http';
import { expect, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { createFolderApiBackend } from '../../../replication/process/webBackend.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { httpVerdict, listenDuringTest } from '../../support/web/requests.ts';

/** The hub has no folders, so this is its reply to a request that has passed every access check. */
const allowed = 'NOT_FOUND';

const ask = async (role: 'viewer' | 'operator', question: object | undefined, headers = {}) => {
  const hub = createFolderApiBackend({ role, folders: [], clock: createClock(), random: createSeededRandom(1) });
  const url = await listenDuringTest(createServer((request, response) => void hub.handle(request, response)));
  const authorization = `Bearer ${hub.login.split('=')[1]}`;
  return httpVerdict(url, '/folders', { authorization, ...headers }, question && { folder: 0, question });
};

test.each([
  [{}, 200],
  [{ authorization: '' }, 'KEY_DENIED'],
  [{ authorization: `Bearer ${'0'.repeat(32)}` }, 'KEY_DENIED'],
  [{ origin: 'http://page.test' }, 'ORIGIN_DENIED'],
])('listing the folders with %j: %s', async (headers, verdict) => {
  expect(await ask('operator', undefined, headers)).toBe(verdict);
});

test.each([
  [{ ask: 'status' }, allowed, allowed],
  [{ ask: 'resolve', path: 'a' }, 'KEY_DENIED', allowed],
  [{ ask: 'restore', path: 'a', atMs: 0, to: 'b' }, 'KEY_DENIED', allowed],
  [{ ask: 'allowDeletions' }, 'KEY_DENIED', allowed],
  [{ ask: 'invite' }, 'KEY_DENIED', allowed],
  [{ ask: 'remove', region: 'eu' }, 'KEY_DENIED', allowed],
  [{ ask: 'restore', path: 'a', atMs: 0, to: '/outside' }, 'KEY_DENIED', 'KEY_DENIED'],
  [{ ask: 'preview', path: 'a', atMs: 0, to: '/outside' }, 'KEY_DENIED', 'KEY_DENIED'],
])('%j gives a viewer %s and an operator %s', async (question, viewer, operator) => {
  expect([await ask('viewer', question), await ask('operator', question)]).toEqual([viewer, operator]);
});
