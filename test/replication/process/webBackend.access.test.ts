/** What viewers and operators may do to a synced folder through the web UI. */

import { createServer } from 'node:http';
import { expect, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { controlRequestSchema } from '../../../replication/process/controlApi.ts';
import { createFolderApiBackend } from '../../../replication/process/webBackend.ts';
import { httpVerdict, listenDuringTest } from '../../support/web/requests.ts';

/** The hub has no folders, so this is its reply to a request that has passed every access check. */
const allowed = 'NOT_FOUND';

const ask = async (role: 'viewer' | 'operator', question: object) => {
  const hub = createFolderApiBackend({ role, folders: [], clock: createClock() });
  const url = await listenDuringTest(createServer((request, response) => void hub.handle(request, response)));
  return httpVerdict(url, '/folders', {}, { folder: 0, question });
};

const verdicts = [
  [{ ask: 'status' }, allowed, allowed],
  [{ ask: 'news' }, allowed, allowed],
  [{ ask: 'conflicts' }, allowed, allowed],
  [{ ask: 'conflict', path: 'a' }, allowed, allowed],
  [{ ask: 'versions', path: 'a' }, allowed, allowed],
  [{ ask: 'text', path: 'a' }, allowed, allowed],
  [{ ask: 'preview', path: 'a', atMs: 0 }, allowed, allowed],
  [{ ask: 'previewUndo', id: 'a', path: '' }, allowed, allowed],
  [{ ask: 'people' }, allowed, allowed],
  [{ ask: 'resolve', path: 'a' }, 'KEY_DENIED', allowed],
  [{ ask: 'restore', path: 'a', atMs: 0, to: 'b' }, 'KEY_DENIED', allowed],
  [{ ask: 'allowDeletions' }, 'KEY_DENIED', allowed],
  [{ ask: 'undoDeletion', id: 'a', path: '' }, 'KEY_DENIED', allowed],
  [{ ask: 'restoreGroup', path: '', newest: { path: 'a', untilMs: 0 } }, 'KEY_DENIED', allowed],
  [{ ask: 'invite' }, 'KEY_DENIED', allowed],
  [{ ask: 'remove', region: 'eu' }, 'KEY_DENIED', allowed],
  [{ ask: 'restore', path: 'a', atMs: 0, to: '/outside' }, 'KEY_DENIED', 'KEY_DENIED'],
  [{ ask: 'preview', path: 'a', atMs: 0, to: '/outside' }, 'KEY_DENIED', 'KEY_DENIED'],
] as const;

test('every kind of request is classified', () => {
  const kinds = controlRequestSchema.options.map(({ shape }) => shape.ask.value);
  expect(new Set(verdicts.map(([question]) => question.ask))).toEqual(new Set(kinds));
});

test.each(verdicts)('%j gives a viewer %s and an operator %s', async (question, viewer, operator) => {
  expect([await ask('viewer', question), await ask('operator', question)]).toEqual([viewer, operator]);
});
