/** Loading SQLite needs a new process, because libsql inspects its machine only once. */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

const database = new URL('../../../dist/storage/sqlite/database.js', import.meta.url);

test('loading SQLite looks up the name of no socket, and leaves the settings of reports unchanged', () => {
  const program = `
    import { once } from 'node:events';
    import { createServer } from 'node:net';
    import { loadSqlite } from ${JSON.stringify(database.href)};
    await once(createServer().listen(0, '127.0.0.1').unref(), 'listening');
    const names = [];
    const { getReport } = process.report;
    process.report.getReport = () => {
      const report = getReport();
      names.push(...report.libuv.flatMap(({ localEndpoint }) => localEndpoint?.host ?? []));
      return report;
    };
    loadSqlite();
    console.log(JSON.stringify([names.filter((name) => name !== '127.0.0.1'), process.report.excludeNetwork]));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', program], { encoding: 'utf8' });
  expect(JSON.parse(output)).toEqual([[], false]);
});
