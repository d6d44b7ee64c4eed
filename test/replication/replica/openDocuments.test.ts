/** Tests how open documents are detected and mirrored as lock files. */
import { readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { DiskLockFiles } from '../../../replication/disk/lockFiles.ts';
import { isLockForDocument, parseLockOwner } from '../../../replication/messages/lockFiles.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { clock, createPair, exchange, type Member } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const libreOffice = (host: string): string =>
  `Mary Smith,mary,${host},22.12.2026 10:15,file:///home/mary/.config/libreoffice/4;`;

/** Builds a lock file as Word (offset 54) or Excel and PowerPoint (offset 55) write it. */
const microsoft = (name: string, at: 54 | 55, filler: number): Buffer => {
  const file = Buffer.alloc(at === 54 ? 162 : 165, filler);
  file[0] = name.length;
  file.write(name, 1, 'latin1');
  file.writeUInt16LE(name.length, at);
  file.write(name, at + 2, 'utf16le');
  return file;
};

it.each([
  ['.~lock.plan.odt#', libreOffice('laptop'), 'Mary Smith'],
  [
    '.~lock.plan.odt#',
    String.raw`Smith\, Mary \\ \;,mary,laptop,22.12.2026 10:15,file:///a;`,
    String.raw`Smith, Mary \ ;`,
  ],
  ['.~lock.plan.odt#', ',mary,laptop,22.12.2026 10:15,file:///a;', 'mary'],
  ['.~lock.plan.odt#', Buffer.from([0xff, 0xfe]), ''],
  ['~$plan.docx', microsoft('Zoë', 54, 0), 'Zoë'],
  ['~$plan.xlsx', microsoft('Zoë', 55, 0x20), 'Zoë'],
  ['~$plan.pptx', microsoft('x'.repeat(32), 55, 0x20), 'x'.repeat(32)],
  ['~$plan.docx', 'short', ''],
])('the owner of %s with content %j is %j', (lock, data, by) => {
  expect(parseLockOwner(lock, Buffer.from(data)).userName).toBe(by);
});

it.each([
  ['~$report.docx', 'report.docx', true],
  ['~$oliday.doc', 'holiday.doc', true],
  ['~$cument.docx', 'document.docx', true],
  ['~$document.xlsx', 'document.xlsx', true],
  ['~$cument.xlsx', 'document.xlsx', false],
  ['.~lock.a b.odt#', 'a b.odt', true],
  ['~$', 'a.txt', false],
])('whether %s belongs to %s: %s', (lock, document, isIt) => expect(isLockForDocument(lock, document)).toBe(isIt));

const openIn = ({ site }: Member) =>
  buildReplicaStatus(site, clock.now()).open.map(({ by, region, state }) => [region, by, state]);

it('an open document is shown on the other replica, which also gets its lock file', { tags: 'slow' }, async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  const lock = '.~lock.plan.odt#';
  writeFileSync(join(here, 'plan.odt'), 'plan');
  await exchangeAll();
  writeFileSync(join(here, lock), libreOffice('laptop'));
  await exchangeAll();
  await exchangeAll();
  expect(readFileSync(join(there, lock), 'utf8')).toBe(libreOffice('laptop'));
  expect([openIn(us), openIn(eu)]).toEqual([[['eu', 'Mary Smith', 'open']], [['eu', 'Mary Smith', 'open']]]);

  // A user who opens the document anyway has her own lock, which remains when the other is released.
  writeFileSync(join(there, lock), libreOffice('other').replace('Mary', 'Zoe'));
  await exchangeAll();
  expect(openIn(us)).toEqual([
    ['us', 'Zoe Smith', 'open'],
    ['eu', 'Mary Smith', 'open'],
  ]);
  rmSync(join(here, lock));
  await exchangeAll();
  expect(openIn(us)).toEqual([['us', 'Zoe Smith', 'open']]);
  rmSync(join(there, lock));
  await exchangeAll();
  await exchangeAll();
  expect([readdirSync(here), readdirSync(there)].map((names) => names.includes(lock))).toEqual([false, false]);
  expect(us.site.replica.history.totals().count).toBe(0);
});

it('a lock from a computer that has been offline for a day is removed', async () => {
  const { here, there, us, exchangeAll } = createPair();
  writeFileSync(join(here, 'plan.docx'), 'plan');
  writeFileSync(join(here, '~$plan.docx'), microsoft('Zoë', 54, 0));
  await exchangeAll();
  await exchangeAll();
  expect(readdirSync(there)).toContain('~$plan.docx');
  await clock.advance(600_000);
  expect(openIn(us)).toEqual([['eu', 'Zoë', 'silent']]);
  await clock.advance(86_400_000);
  await exchange(us);
  expect(readdirSync(there)).not.toContain('~$plan.docx');
});

it.each([
  ['LibreOffice is not running', [], 0, hostname(), true],
  ['it was already running', [-60_000], 0, hostname(), false],
  ['it has been restarted', [60_000], 0, hostname(), true],
  ['the computer has been rebooted', [-60_000], 400 * 86_400_000, 'elsewhere', true],
  ['it runs on another computer', [], 0, 'elsewhere', false],
])('detects whether a lock file is stale: %s', (_what, starts, ageMs, host, isLeft) => {
  const folder = temporaryDirectory();
  const nowMs = 1_800_000_000_000;
  const locks = new DiskLockFiles(
    (path) => join(folder, path),
    () => starts.map((offMs) => nowMs + offMs),
  );
  for (const name of ['plan.docx', '.~lock.plan.docx#', '~$plan.docx']) {
    writeFileSync(join(folder, name), libreOffice(host));
    utimesSync(join(folder, name), (nowMs - ageMs) / 1_000, (nowMs - ageMs) / 1_000);
  }
  locks.recordListing('', readdirSync(folder));
  expect(locks.list(nowMs).map((one) => one.isStale)).toEqual([isLeft, isLeft]);
});
