/** Both writers of log files continue in a new file after another program has removed or rotated the old one. */
import { existsSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { LogFiles } from '../../../cluster/host/logFiles.ts';
import { createClock, createLog } from '../../../index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

const clock = createClock();

const writers = {
  'isochron up': (directory: string) => {
    const files = new LogFiles(directory, clock);
    return { write: (reason: string) => files.get('host').write(reason), close: () => files.close() };
  },
  createLog: (directory: string) => {
    const log = createLog({ node: 'host', clock, destination: join(directory, 'host.ndjson') });
    return { write: (reason: string) => log.info('stopping', { reason }), close: async () => log.close() };
  },
};

const disturbances = {
  deleted: (file: string) => rmSync(file),
  'deleted with its directory': (file: string) => rmSync(dirname(file), { recursive: true }),
  renamed: (file: string) => renameSync(file, `${file}.1`),
  'renamed and created again': (file: string) => {
    renameSync(file, `${file}.1`);
    writeFileSync(file, '');
  },
  truncated: (file: string) => truncateSync(file),
};

const waitForText = (file: string, text: string) =>
  until(`${text} in ${file}`, () => (existsSync(file) && readFileSync(file, 'utf8').includes(text)) || undefined);

describe.each(Object.entries(writers))('the log of %s', (_name, open) => {
  test.each(Object.entries(disturbances))('loses no later line after its file was %s', async (_text, disturb) => {
    const file = join(temporaryDirectory(), 'logs/host.ndjson');
    const writer = open(dirname(file));
    for (const text of ['first', 'second']) {
      writer.write(text);
      await waitForText(file, text);
      disturb(file);
    }
    writer.write('third');
    await writer.close();
    expect(readFileSync(file, 'utf8')).toMatch(/^[^\n\0]*third[^\n]*\n$/);
  });
});

test('a deleted log directory is private again, and a deleted cluster directory stays deleted', async () => {
  const dir = join(temporaryDirectory(), 'lab');
  const file = join(dir, 'logs/host.ndjson');
  const writer = writers['isochron up'](dirname(file));
  rmSync(dirname(file), { recursive: true });
  writer.write('first');
  await waitForText(file, 'first');
  expect(statSync(dirname(file)).mode & 0o777).toBe(0o700);
  rmSync(dir, { recursive: true });
  writer.write('second');
  await writer.close();
  expect(existsSync(dir)).toBe(false);
});
