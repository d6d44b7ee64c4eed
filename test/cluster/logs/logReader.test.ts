/** Tests reading and following rotated logs, using real files. */
import { appendFileSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type LogFilter, LogReader, listNodesWithLogs } from '../../../cluster/logs/logReader.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const everything: LogFilter = { ids: [], level: 'debug', sinceMs: Number.NEGATIVE_INFINITY };

const line = (time: number, node: string, more: object = {}): string =>
  `${JSON.stringify({ level: 'info', time, node, action: `a${time}`, ...more })}\n`;

/** Creates a log folder and a reader whose results are reduced to timestamps. */
const logs = (filter: Partial<LogFilter> = {}) => {
  const dir = temporaryDirectory();
  const reader = new LogReader(dir, { ...everything, ...filter });
  const path = (name: string) => join(dir, `${name}.ndjson`);
  return {
    dir,
    path,
    write: (name: string, ...lines: string[]) => appendFileSync(path(name), lines.join('')),
    /** Rotates as `up` does: `x.1` is the file before `x`. */
    rotate: (name: string) => {
      for (const n of [2, 1]) {
        try {
          renameSync(path(`${name}.${n}`), path(`${name}.${n + 1}`));
        } catch {
          // There is no file that old yet.
        }
      }
      renameSync(path(name), path(`${name}.1`));
    },
    read: (linesMax = 100) => reader.read(linesMax).map(({ timeMs }) => timeMs),
    texts: (linesMax = 100) => reader.read(linesMax).map(({ text }) => text),
    all: () => [...reader.all()].map(({ timeMs }) => timeMs),
    next: () => reader.next().map(({ timeMs }) => timeMs),
  };
};

describe('reading', () => {
  it('merges all nodes by time, including their rotated files', () => {
    const { write, read, path, dir } = logs();
    write('a', line(5, 'a'), line(7, 'a'));
    writeFileSync(path('a.1'), line(3, 'a') + line(4, 'a'));
    writeFileSync(path('a.2'), line(1, 'a'));
    write('b', line(2, 'b'), line(6, 'b'));
    expect(read()).toEqual([1, 2, 3, 4, 5, 6, 7]);
    expect(listNodesWithLogs(dir)).toEqual(['a', 'b']);
  });

  it('returns only the last lines, up to the limit', () => {
    const { write, read, path } = logs();
    writeFileSync(path('a.1'), line(1, 'a') + line(2, 'a'));
    write('a', line(4, 'a'), line(5, 'a'));
    write('b', line(3, 'b'));
    expect(read(3)).toEqual([3, 4, 5]);
    expect(read(0)).toEqual([]);
  });

  it('finds the last lines across chunk boundaries, and then follows from the end', () => {
    const { write, read, next, path } = logs();
    const long = Array.from({ length: 40 }, (_, i) => line(i, 'a', { text: 'ß'.repeat(i * 500) }));
    writeFileSync(path('a'), `${long.join('')}{"time":40`);
    expect(read(35)).toEqual(Array.from({ length: 35 }, (_, i) => i + 5));
    write('a', ',"level":"info"}\n');
    expect(next()).toEqual([40]);
  });

  it('quickly rejects a huge file without line breaks', { tags: 'slow' }, () => {
    const { path, read, all } = logs();
    writeFileSync(path('a'), 'x');
    truncateSync(path('a'), 3_000_000_000);
    expect(() => read()).toThrow('expected lines of at most');
    expect(() => all()).toThrow('expected lines of at most');
  });

  it('filters by start time and minimum level', () => {
    const { write, read } = logs({ sinceMs: 3, level: 'warn' });
    write(
      'a',
      line(1, 'a', { level: 'error' }),
      line(3, 'a', { level: 'warn' }),
      line(4, 'a'),
      line(5, 'a', { level: 'error' }),
    );
    expect(read()).toEqual([3, 5]);
  });

  it('filters by node and actor', () => {
    const { write, read } = logs({ ids: ['a', 'b/epoch'] });
    write('a', line(1, 'a'));
    write('b', line(2, 'b'), line(3, 'b', { actor: 'epoch' }), line(4, 'b', { actor: 'election' }));
    write('c', line(5, 'c'));
    expect(read()).toEqual([1, 3]);
  });

  it('keeps non-JSON lines next to their neighbours, and ignores unrelated files', () => {
    const { write, texts, path } = logs();
    write('a', line(1, 'a'), 'Segmentation fault\n', line(3, 'a'));
    write('b', line(2, 'b'));
    writeFileSync(path('Not A Node'), line(9, 'x'));
    expect(texts().map((text) => text.slice(0, 12))).toEqual([
      '{"level":"in',
      '{"level":"in',
      'Segmentation',
      '{"level":"in',
    ]);
  });

  it('reads several megabytes from a start time in chunks, and then follows from the end', { tags: 'slow' }, () => {
    const { write, all, next, path } = logs({ sinceMs: 30_000 });
    const lines = (from: number, to: number, node: string) =>
      Array.from({ length: to - from }, (_, i) => line(from + i, node, { text: 'ß'.repeat(i % 90) })).join('');
    writeFileSync(path('a.1'), lines(0, 20_000, 'a'));
    write('a', lines(20_000, 40_000, 'a'));
    write('b', lines(25_000, 35_000, 'b'), line(39_000, 'b').slice(0, 9));
    const times = all();
    expect(times).toEqual(times.toSorted((one, other) => one - other));
    expect([times[0], times.at(-1), times.length]).toEqual([30_000, 39_999, 15_000]);
    write('b', line(39_000, 'b').slice(9));
    write('a', line(40_000, 'a'));
    expect(next()).toEqual([39_000, 40_000]);
  });

  it('returns nothing for a missing folder', () => {
    const reader = new LogReader(join(temporaryDirectory(), 'none'), everything);
    expect(reader.read(10)).toEqual([]);
    expect(reader.next()).toEqual([]);
  });
});

describe('following', () => {
  it('returns every line once and complete, even if it is written in parts', () => {
    const { write, read, next } = logs();
    write('a', line(1, 'a'), line(2, 'a').slice(0, 9));
    expect(read()).toEqual([1]);
    expect(next()).toEqual([]);
    write('a', line(2, 'a').slice(9), line(3, 'a'));
    expect(next()).toEqual([2, 3]);
    expect(next()).toEqual([]);
  });

  it('reads the rest of a rotated file and then the new file', () => {
    const { write, read, next, rotate } = logs();
    write('a', line(1, 'a'));
    read();
    write('a', line(2, 'a'));
    rotate('a');
    write('a', line(3, 'a'));
    expect(next()).toEqual([2, 3]);
    write('a', line(4, 'a'));
    expect(next()).toEqual([4]);
  });

  it('loses nothing if the files are rotated twice between polls', () => {
    const { write, read, next, rotate } = logs();
    write('a', line(1, 'a'));
    read();
    write('a', line(2, 'a'));
    rotate('a');
    write('a', line(3, 'a'));
    rotate('a');
    write('a', line(4, 'a'));
    expect(next()).toEqual([2, 3, 4]);
  });

  it('waits while a rotated file has no successor yet', () => {
    const { write, read, next, rotate } = logs();
    write('a', line(1, 'a'));
    read();
    rotate('a');
    expect(next()).toEqual([]);
    write('a', line(2, 'a'));
    expect(next()).toEqual([2]);
  });

  it('picks up a new node from its first line', () => {
    const { write, read, next } = logs();
    expect(read()).toEqual([]);
    write('late', line(1, 'late'), line(2, 'late'));
    expect(next()).toEqual([1, 2]);
  });

  it('returns a very large number of new lines in one poll', { tags: 'slow' }, () => {
    const { write, next } = logs();
    write('busy', line(1, 'busy').repeat(150_000));
    expect(next()).toHaveLength(150_000);
  });

  it('starts from the beginning of a truncated file', () => {
    const { write, read, next, path } = logs();
    write('a', line(1, 'a'), line(2, 'a'));
    read();
    truncateSync(path('a'));
    write('a', line(3, 'a'));
    expect(next()).toEqual([3]);
  });

  it('returns only new matching lines if no history is requested', () => {
    const { write, read, next } = logs({ level: 'warn', ids: ['a'] });
    write('a', line(1, 'a', { level: 'error' }));
    read(0);
    write('a', line(2, 'a'), line(3, 'a', { level: 'warn' }));
    write('b', line(4, 'b', { level: 'warn' }));
    expect(next()).toEqual([3]);
  });
});

it.each([
  ['a/ledger', [1]],
  ['a/sync', [2, 3]],
  ['a/fastSync', [2]],
  ['a/chain', [1, 2, 3]],
])("the lines of %s include those that were logged under its supervisor's name", (id, expected) => {
  const { write, read } = logs({ ids: [id] });
  write('a', line(1, 'a', { actor: 'chain', action: 'block_decided' }));
  write('a', line(2, 'a', { actor: 'chain', action: 'sync_began', strategy: 'fast' }));
  write('a', line(3, 'a', { actor: 'chain', action: 'unit_exited', unit: 'a/sync' }));
  expect(read()).toEqual(expected);
});
