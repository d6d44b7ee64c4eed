/** The folder views of the web UI, in a real browser. Each test has its own sync group, so they run concurrently. */
// @module-tag slow
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, it } from 'vitest';
import { replicatedFolders } from '../support/replication/replicatedFolders.ts';
import { until } from '../support/until.ts';
import { openBrowser } from '../support/web/browser.ts';
import { expectAccessible, visit } from '../support/web/visitor.ts';

const { cli, server, folderOf } = await replicatedFolders();
let browser: Browser;
beforeAll(async () => {
  browser = await openBrowser();
});
afterAll(() => browser?.close());

const write = (folder: string, text: string, ...paths: readonly string[]): void => {
  for (const path of paths) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), `${text} ${path}`);
  }
};
const read = (folder: string, path: string): string => readFileSync(join(folder, path), 'utf8');
const names = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}${index}`);

const createReplica = (share: string, region: string) => {
  const folder = folderOf(`${share}/${region}`);
  const args = ['replicate', folder, '--share', share, '--region', region, '--nats', server.url];
  return { folder, start: () => cli.start(args), sync: (...more: string[]) => cli.call(...args, '--once', ...more) };
};

const open = async (folder: string): Promise<Page> => {
  const viz = cli.start(['viz', folder, '--operator', '--port', '0', '--json']);
  return visit(browser, String((await viz.line('console')).console));
};
const click = (page: Page, name: string | RegExp) => page.getByRole('button', { name }).first().click();

/** Waits for the next whole second, and returns it as the value of a `datetime-local` input. */
const nextSecond = async (): Promise<string> => {
  const atMs = Math.ceil(Date.now() / 1_000) * 1_000;
  await until('that second', () => (Date.now() > atMs ? true : undefined));
  const localTime = new Date(atMs - new Date(atMs).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
  return localTime.replace(/:00$/, '');
};

it.concurrent('restores exactly what the preview shows, and keeps the versions current', async ({ expect }) => {
  const { folder, start, sync } = createReplica('restore', 'eu');
  write(folder, 'first', 'p/plan', 'outside');
  await sync();
  const replica = start();
  const page = await open(folder);
  await page.getByText('Up to date').waitFor();
  await page.getByRole('link', { name: 'Versions' }).click();
  await page.getByText('No old versions yet').waitFor();
  const time = await nextSecond();
  write(folder, 'second', 'p/plan', 'outside', 'p/later', 'later');
  await page.locator('[data-path="outside"]').waitFor();
  await click(page, 'View p/plan');
  await page.locator('pre.right', { hasText: 'second' }).waitFor();

  const preview = async (): Promise<void> => {
    await click(page, 'Preview changes');
    await page.locator('.preview').waitFor();
  };
  // The default time is later than the opening of the page.
  await preview();
  await page.getByLabel('Restore all of').fill('2020-01-01T00:00');
  expect(await page.locator('.preview').count()).toBe(0);
  await page.getByLabel('Restore all of').fill(time);
  await preview();
  await page.getByRole('link', { name: 'p/' }).click();
  await page.getByLabel('Restore all of p').waitFor();
  expect(await page.locator('.preview').count()).toBe(0);

  const restore = async (): Promise<void> => {
    await page.getByLabel('Delete files created later').check();
    await click(page, 'Restore folder');
  };
  await preview();
  write(folder, 'unseen', 'p/unseen');
  await until('the scan', async () => (await cli.call('replicate', 'status', folder)).stdout.match(/5 files/)?.[0]);
  await restore();
  await page.getByText('the folder has changed since the preview').waitFor();
  expect(readdirSync(join(folder, 'p'))).toEqual(['later', 'plan', 'unseen']);
  await preview();
  await restore();
  await page.getByText('1 file restored, 2 files deleted').waitFor();
  expect(readdirSync(join(folder, 'p'))).toEqual(['plan']);
  expect(['p/plan', 'outside', 'later'].map((path) => read(folder, path))).toEqual([
    'first p/plan',
    'second outside',
    'second later',
  ]);
  await page.getByText('This version is identical to the current one.').waitFor();
  await expectAccessible(page, 'versions');
  replica.signal('SIGTERM');
  await page.close();
});

it.concurrent('keeps a comparison and the filter, and says that a stopped folder syncs nothing', async ({ expect }) => {
  const [eu, us] = [createReplica('conflicts', 'eu'), createReplica('conflicts', 'us')];
  const paths = names('plan', 11);
  write(eu.folder, `${'same\n'.repeat(30)}eu`, ...paths);
  write(us.folder, `${'same\n'.repeat(30)}us`, ...paths);
  for (const replica of [eu, us, eu]) await replica.sync();
  const before = read(us.folder, 'plan0');
  const page = await open(eu.folder);
  await page.getByRole('link', { name: 'resolve 11 conflicts' }).click();
  await page.getByLabel('Filter conflicts').fill('plan0');
  await click(page, 'unchanged lines');
  const comparison = await page.locator('.rows').elementHandle();
  // The first poll has been rendered by the time that a later request has been answered.
  for (const ask of ['conflicts', 'status'])
    await page.waitForResponse((response) => response.request().postData()?.includes(`"${ask}"`) === true);
  expect(await comparison?.isVisible()).toBe(true);
  expect(await page.getByRole('button', { name: 'unchanged lines' }).count()).toBe(0);

  await click(page, 'Use this version');
  await page.getByText('this folder is stopped, so the change is not synced until you start it').waitFor();
  await page.getByLabel('Filter conflicts').fill('');
  await click(page, 'Resolve all 10');
  await click(page, 'Resolve 10');
  await page.getByText('Resolved 10 of 10 conflicts; this folder is stopped').waitFor();
  await us.sync();
  expect(read(us.folder, 'plan0')).toBe(before);
  for (const replica of [eu, us]) await replica.sync();
  expect(read(us.folder, 'plan0')).not.toBe(before);
  await page.close();
});

it.concurrent('says that a file restored outside the selection is not synced', async ({ expect }) => {
  const [eu, us] = [createReplica('selection', 'eu'), createReplica('selection', 'us')];
  for (const text of ['first', 'second']) {
    write(us.folder, text, 'docs/plan', 'photos/cat');
    await us.sync();
  }
  await eu.sync('--only', 'docs');
  const page = await open(eu.folder);
  await page.getByRole('link', { name: 'Versions' }).click();
  await click(page, 'Restore photos/cat');
  await page.getByText('1 file ignored or outside the synced selection, so restored only on this computer').waitFor();
  for (const replica of [eu, us]) await replica.sync();
  expect([eu, us].map(({ folder }) => read(folder, 'photos/cat'))).toEqual(['first photos/cat', 'second photos/cat']);
  await page.close();
});

it.concurrent('reports all sync errors, and confirms a mass deletion only on request', async ({ expect }) => {
  const [eu, us] = [createReplica('deletions', 'eu'), createReplica('deletions', 'us')];
  write(eu.folder, 'first', ...names('early/', 20), ...names('late/', 120), 'kept');
  execFileSync('mkfifo', names(join(eu.folder, 'pipe'), 103));
  await eu.sync();
  rmSync(join(eu.folder, 'early'), { recursive: true });
  await eu.sync();
  await us.sync();
  const replica = eu.start();
  const page = await open(eu.folder);
  await page.getByText('And 3 earlier errors.').waitFor();
  await page.getByRole('row', { name: 'this computer All except 103 problems' }).waitFor();
  rmSync(join(eu.folder, 'late'), { recursive: true });
  await page.getByText(/120 files .*disappeared from late/s).waitFor();
  await expectAccessible(page, 'folders');
  await click(page, 'Delete 120 files on all computers');
  await us.sync();
  expect(readdirSync(join(us.folder, 'late'))).toHaveLength(120);
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
  await until('the deletions', async () => {
    await us.sync();
    return existsSync(join(us.folder, 'late')) ? undefined : true;
  });
  replica.signal('SIGTERM');
  await page.close();
});

/** Deletes 150 photos in two steps, of which the first is synced, beside a deliberate deletion and an edit. */
const deletePhotosByAccident = async (share: string) => {
  const [eu, us] = [createReplica(share, 'eu'), createReplica(share, 'us')];
  const photos = names('photos/', 150);
  write(eu.folder, 'first', ...photos, 'payroll', 'plan');
  await eu.sync();
  await us.sync();
  for (const path of [...photos.slice(0, 40), 'payroll']) rmSync(join(eu.folder, path));
  write(eu.folder, 'second', 'plan');
  await eu.sync();
  rmSync(join(eu.folder, 'photos'), { recursive: true });
  const contentsOf = ({ folder }: typeof eu) => [
    readdirSync(folder).filter((name) => name !== '.isochron'),
    readdirSync(join(folder, 'photos')).length,
    read(folder, 'plan'),
  ];
  return { eu, us, contentsOf, restoredContents: [['photos', 'plan'], 150, 'second plan'] };
};

it.concurrent('lists a mass deletion, and undoes it with one click', async ({ expect }) => {
  const { eu, us, contentsOf, restoredContents } = await deletePhotosByAccident('undo');
  const replica = eu.start();
  const page = await open(eu.folder);
  await page.getByText(/150 files .*disappeared from photos.*already lost 40 of them/s).waitFor();
  await page.getByRole('link', { name: 'Restore files' }).click();
  expect(await page.getByLabel('Restore all of').inputValue()).toBe('');
  await click(page, 'Show files');
  expect((await page.getByLabel('Deleted files').inputValue()).split('\n')).toHaveLength(150);
  await expectAccessible(page, 'versions');
  await click(page, 'Restore 150 files');
  await page.getByText('150 files restored; other computers get the change when they next sync.').waitFor();
  expect([await page.getByLabel('Mass deletion').count(), contentsOf(eu)]).toEqual([0, restoredContents]);
  await until('the files', async () => {
    await us.sync();
    return readdirSync(join(us.folder, 'photos')).length === 150 && read(us.folder, 'plan') !== 'first plan'
      ? true
      : undefined;
  });
  expect(contentsOf(us)).toEqual(restoredContents);
  replica.signal('SIGTERM');
  await page.close();
});

it.concurrent('the CLI lists and undoes the mass deletion of a stopped folder', async ({ expect }) => {
  const { eu, contentsOf, restoredContents } = await deletePhotosByAccident('stopped');
  await cli.run('replicate', eu.folder, '--once');
  const readStatus = async () => (await cli.run('replicate', 'status', eu.folder)).stdout;
  const [, id = ''] = /mass deletion (\w+) in .*photos, since .*: 150 files/.exec(await readStatus()) ?? [];
  const undo = (...options: string[]) => cli.run('replicate', 'restore', eu.folder, '--deletion', id, ...options);
  expect((await undo('--dry-run')).stdout.match(/would recreate/g)).toHaveLength(150);
  expect([(await undo()).code, contentsOf(eu)]).toEqual([0, restoredContents]);
  expect(await readStatus()).not.toContain('deletion');
  expect((await undo()).stderr).toContain('has been decided');
});

it.concurrent('the CLI confirms the mass deletion of a stopped folder', async ({ expect }) => {
  const { eu, us } = await deletePhotosByAccident('confirmed');
  await cli.run('replicate', eu.folder, '--once');
  expect((await cli.call('replicate', 'allow-deletions', eu.folder)).stderr).toContain('until you start it');
  for (const replica of [eu, us]) await replica.sync();
  expect(existsSync(join(us.folder, 'photos'))).toBe(false);
  expect((await cli.run('replicate', 'allow-deletions', eu.folder)).stderr).toContain('holds no mass deletion');
});
