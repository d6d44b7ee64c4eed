/** The routes for `isochron/inspect` are restricted to the user who runs the web UI's server. */

import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createProgramHub } from '../../../cluster/webUi/programs.ts';
import { serveWebUi } from '../../../cluster/webUi/server.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { httpVerdict } from '../../support/web/requests.ts';

/** A test cannot connect as another user without root, so it edits what the server reads from the socket tables. */
const editSocketTables = (edit: (table: string) => string): void => {
  const { readFile } = fs;
  const spy = vi.spyOn(fs, 'readFile').mockImplementation(async (file, options) => {
    const content = await readFile(file, options);
    return String(file).includes('/net/tcp') ? edit(String(content)) : content;
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
};

const serve = async (): Promise<string> => {
  const clock = createVirtualClock({ startMs: 0 });
  const { url, close } = await serveWebUi({
    clock,
    cluster: undefined,
    programs: createProgramHub({ clock }),
    port: 0,
  });
  onTestFinished(close);
  return url;
};

const asAnotherUser = (table: string): string => table.replace(/^( *(?:\S+ +){7})\d+/gm, (_, start) => `${start}54321`);

const expectAdmission = async (url: string, prefix: string, isAdmitted: boolean): Promise<void> => {
  expect(await httpVerdict(url, `${prefix}/programs/steps?actor=a`)).toBe(isAdmitted ? 'NOT_FOUND' : 'USER_DENIED');
};

const wrongToken = `/${'0'.repeat(32)}`;

test.each([
  ['another user', asAnotherUser],
  ['an unknown user', () => ''],
])('the inspector admits %s only with the token', async (_, edit) => {
  const url = await serve();
  editSocketTables(edit);
  await expectAdmission(url, '', false);
  await expectAdmission(url, wrongToken, false);
  await expectAdmission(url, new URL(url).pathname, true);
});

test('the same user needs no token where the system identifies users', { tags: 'procfs' }, async () => {
  const url = await serve();
  await expectAdmission(url, '', true);
  await expectAdmission(url, wrongToken, true);
});

test('an application of another user cannot report where the system identifies users', { tags: 'procfs' }, async () => {
  const url = await serve();
  editSocketTables(asAnotherUser);
  expect(await httpVerdict(url, '/programs/reports', {}, {})).toBe('USER_DENIED');
});

test("the user's own application reports without the token", async () => {
  expect(await httpVerdict(await serve(), '/programs/reports', {}, {})).toBe('BAD_REQUEST');
});
