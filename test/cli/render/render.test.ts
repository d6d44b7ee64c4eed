/** Tests the rendering of text, durations, bars, tables, trees, log lines, statecharts and messages. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { stateLines } from '../../../cli/commands/actors/stateOutline.ts';
import { fieldsText, messageJson } from '../../../cli/commands/actors/tail.ts';
import { renderLog } from '../../../cli/commands/cluster/logs.ts';
import type { Paint } from '../../../cli/output.ts';
import { differenceLines } from '../../../cli/render/differences.ts';
import { type TableColumn, tableLines, wrappedTableLines } from '../../../cli/render/table.ts';
import { bytesText, clip, displayWidth, plain, progressBar, withoutColours, wrap } from '../../../cli/render/text.ts';
import { renderTree } from '../../../cli/render/tree.ts';
import { formatDuration, formatSignedMs, timeText } from '../../../cli/times.ts';
import type { Heartbeat } from '../../../protocol/messages.ts';
import { unpainted } from '../../support/terminal.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 20_261);
const check = <T>(property: fc.IProperty<T>): void => fc.assert(property, { seed });
const painted: Paint = (colour, text) => `\u001b[${colour.length}m${text}\u001b[0m`;

describe('text', () => {
  it.each([
    ['abc', 3],
    ['ä', 1],
    ['a\u0308', 1],
    ['時刻', 4],
    ['🚀', 2],
    ['\u001b[31mred\u001b[0m', 3],
  ])('%j is %i columns wide', (text, columns) => {
    expect(displayWidth(text)).toBe(columns);
  });

  it('is clipped to the requested width with an ellipsis, and its colours are reset', () => {
    expect(clip('election', 5)).toBe('elec…');
    expect(clip('election', 8)).toBe('election');
    expect(clip('\u001b[31melection\u001b[0m', 5)).toBe('\u001b[31melec…\u001b[0m');
    expect(clip('時刻時刻', 4)).toBe('時…');
    check(
      fc.property(fc.string({ unit: 'grapheme' }), fc.nat(20), (text, width) => {
        expect(displayWidth(clip(text, width))).toBeLessThanOrEqual(width);
      }),
    );
  });

  it('from untrusted sources cannot move the cursor, change colours or reverse a line', () => {
    const hostile = 'a\u001b[2Jb\r\n\u0007\u009b\u202ec';
    // biome-ignore lint/suspicious/noControlCharactersInRegex: none of them may be left
    expect(plain(hostile)).not.toMatch(/[\u0000-\u001f\u007f-\u009f\u202e]/);
    expect(plain(hostile)).toContain('\\u001b[2Jb');
    expect(plain('epoch ä 時')).toBe('epoch ä 時');
  });
});

it.each([
  [0, '0 B'],
  [999, '999 B'],
  [1_234, '1.2 KB'],
  [45_600_000, '46 MB'],
])('%i bytes are %s', (bytes, text) => expect(bytesText(bytes)).toBe(text));

describe('the differences between two texts', () => {
  const same = Array.from({ length: 40 }, (_, at) => `line ${at + 1}`);
  const textOf = (at: number, ...lines: readonly string[]): string => same.with(at, lines.join('\n')).join('\n');
  const [left, right] = [textOf(19, 'by\teu'), textOf(19, 'by us, who write longer lines', 'and more')];
  const linesAt = (width: number | undefined) =>
    differenceLines({ title: 'eu', text: left }, { title: 'us', text: right }, { paint: unpainted, width });

  it('are shown side by side on a terminal, with long lines wrapped', () => {
    expect(linesAt(50)).toEqual([
      'eu                        us',
      'line 17',
      ...[17, 18, 19].map((at) => `line ${at}                   line ${at}`),
      'by    eu                | by us, who write longer',
      '                        |  lines',
      '                        > and more',
      ...[21, 22, 23].map((at) => `line ${at}                   line ${at}`),
    ]);
  });

  it.each([undefined, 30])('are shown as a unified diff at a width of %s', (width) => {
    const [from, to, where, ...lines] = linesAt(width) ?? [];
    expect([from, to, where]).toEqual(['--- eu', '+++ us', '@@ -17,7 +17,8 @@']);
    expect(lines.slice(3, 6)).toEqual(['-by\teu', '+by us, who write longer lines', '+and more']);
  });
});

describe('durations', () => {
  it.each([
    [0, '0ms'],
    [850.9, '850ms'],
    [3_290, '3.2s'],
    [59_999, '59s'],
    [192_000, '3m12s'],
    [7_500_000, '2h05m'],
    [273_600_000, '3d04h'],
    [-2_500, '-2.5s'],
    [Number.NaN, '-'],
  ])('%d ms is %s', (ms, text) => {
    expect(formatDuration(ms)).toBe(text);
  });

  it.each([
    [0, '+0.00'],
    [-0.001, '+0.00'],
    [0.314, '+0.31'],
    [-12.44, '-12.4'],
    [1_234.5, '+1235'],
  ])('an offset of %d ms is %s', (ms, text) => {
    expect(formatSignedMs(ms)).toBe(text);
  });
});

describe('a progress bar', () => {
  it('has a resolution of one eighth of a column', () => {
    expect([0, 1, 0.5, 0.0625].map((part) => progressBar(part, 2))).toEqual(['░░', '██', '█░', '▏░']);
  });

  it('keeps its width for any input', () => {
    check(
      fc.property(fc.double({ noNaN: true }), fc.integer({ min: 1, max: 40 }), (part, width) => {
        expect(displayWidth(progressBar(part, width))).toBe(width);
      }),
    );
  });
});

interface Row {
  readonly id: string;
  readonly state: string;
  readonly n: number;
}

const columns: readonly TableColumn<Row>[] = [
  { title: 'ID', text: ({ id }) => id, minWidth: 4 },
  { title: 'STATE', text: ({ state }) => state, colour: () => 'green' },
  { title: 'N', text: ({ n }) => String(n), align: 'right', dropPriority: 1 },
];
const rows: readonly Row[] = [
  { id: 'validator-1', state: 'leading', n: 7 },
  { id: 'device-1', state: 'ok', n: 1_000 },
];

describe('a table', () => {
  it('aligns its columns and has no trailing spaces', () => {
    expect(tableLines(columns, rows, { paint: unpainted })).toEqual([
      'ID           STATE       N',
      'validator-1  leading     7',
      'device-1     ok       1000',
    ]);
    expect(tableLines(columns.slice(0, 2), rows, { paint: unpainted })[2]).toBe('device-1     ok');
  });

  it('can have 150,000 rows', { tags: 'slow' }, () => {
    const many = Array.from({ length: 150_000 }, () => rows[0] as Row);
    expect(tableLines(columns, many, { paint: unpainted })).toHaveLength(150_001);
  });

  it('truncates cells before it drops a column', () => {
    expect(tableLines(columns, rows, { paint: unpainted, width: 22 })[1]).toBe('valida…  leading     7');
    expect(tableLines(columns, rows, { paint: unpainted, width: 18 })[1]).toBe('validato…  leading');
  });

  it('has the same layout with colours', () => {
    const with_ = tableLines(columns, rows, { paint: painted, width: 22 });
    expect(with_.map(withoutColours)).toEqual(tableLines(columns, rows, { paint: unpainted, width: 22 }));
  });

  it('never exceeds the given width', () => {
    check(
      fc.property(fc.array(fc.string({ unit: 'grapheme' })), fc.integer({ min: 1, max: 60 }), (texts, width) => {
        const many = texts.map((text, n) => ({ id: text, state: text, n }));
        for (const line of tableLines(columns, many, { paint: painted, width })) {
          expect(displayWidth(line)).toBeLessThanOrEqual(width);
        }
      }),
    );
  });

  it('truncates shrinksFirst columns before others', () => {
    const shrinkable = columns.map((column) =>
      column.title === 'STATE' ? { ...column, minWidth: 4, shrinksFirst: true as const } : column,
    );
    expect(tableLines(shrinkable, rows, { paint: unpainted, width: 23 })[1]).toBe('validator-1  lea…     7');
    expect(tableLines(shrinkable, rows, { paint: unpainted, width: 21 })[1]).toBe('validato…  lea…     7');
  });

  it('can wrap its last column instead of truncating it', () => {
    const wrapped = [columns[0], { title: 'DETAIL', text: ({ state }: Row) => state }].filter(
      (one) => one !== undefined,
    );
    const long = [{ id: 'disk', state: 'full: stores and logs may soon find no room', n: 0 }];
    expect(wrappedTableLines(wrapped, long, { paint: unpainted, width: 32 })).toEqual([
      'ID    DETAIL',
      'disk  full: stores and logs may',
      '      soon find no room',
    ]);
    // If there is too little space next to the row, the text is printed below it.
    expect(wrappedTableLines(wrapped, long, { paint: unpainted, width: 28 }).slice(1)).toEqual([
      'disk',
      '    full: stores and logs',
      '    may soon find no room',
    ]);
    expect(wrappedTableLines(wrapped, long, { paint: unpainted })).toHaveLength(2);
  });

  it('keeps every word when it wraps, and no line is too wide', () => {
    check(
      fc.property(fc.lorem(), fc.integer({ min: 12, max: 60 }), (text, width) => {
        const lines = wrap(text, width);
        expect(lines.join(' ')).toBe(text);
        for (const line of lines)
          expect(displayWidth(line)).toBeLessThanOrEqual(line.includes(' ') ? width : line.length);
      }),
    );
  });

  it('has a header even without rows', () => {
    expect(tableLines(columns, [], { paint: unpainted })).toEqual(['ID  STATE  N']);
  });
});

it('a tree is drawn with branches that end at the last child', () => {
  const leaf = (label: string) => ({ label, children: [] });
  const tree = {
    label: 'host',
    children: [
      { label: 'a', children: [leaf('b'), leaf('c')] },
      { label: 'd', children: [leaf('e')] },
    ],
  };
  expect(renderTree(tree)).toEqual(['host', '├─ a', '│  ├─ b', '│  └─ c', '└─ d', '   └─ e']);
  const long = { label: 'one two three four five six seven', children: [{ label: 'b', children: [] }] };
  expect(renderTree({ label: 'host', children: [long, long] }, undefined, 34)).toEqual([
    'host',
    '├─ one two three four five',
    '│  │    six seven',
    '│  └─ b',
    '└─ one two three four five',
    '   │    six seven',
    '   └─ b',
  ]);
});

describe('a log line', () => {
  const json = '{"level":"warn","time":1763541030123,"node":"validator-1","action":"unit_exited","unit":"x y"}';

  it('has the same text with and without colours', () => {
    expect(renderLog(json, unpainted)).toMatch(/^\d\d:\d\d:30\.123 warn {2}validator-1 action=unit_exited unit="x y"$/);
    expect(withoutColours(renderLog(json, painted))).toBe(renderLog(json, unpainted));
    expect(renderLog(json, painted)).not.toBe(renderLog(json, unpainted));
  });

  it('that is not JSON is shown with its control characters escaped', () => {
    expect(renderLog('Segmentation \u001b[31mfault', painted)).toBe('Segmentation \\u001b[31mfault');
  });
});

describe('a statechart outline', () => {
  const definition = {
    states: {
      idle: { on: { go: 'busy' }, description: 'Waits.' },
      busy: { after: { timeout: 'idle' }, always: { target: 'idle' }, states: { a: {}, b: {} } },
    },
  };

  it('marks the active states and lists the events of each state', () => {
    expect(stateLines(definition, { busy: 'b' }, unpainted)).toEqual([
      '  idle  on go  Waits.',
      '▶ busy  on after timeout, always',
      '    a',
      '▶   b',
    ]);
  });

  it('names the guards that can reject an event', () => {
    const on = { pay: [{ guard: 'isEnough' }, { guard: { type: 'isFree' } }], ask: [{ guard: 'isKnown' }, {}] };
    expect(stateLines({ states: { open: { on } } }, 'open', unpainted)).toEqual([
      '▶ open  on pay [isEnough or isFree], ask',
    ]);
  });

  it('wraps descriptions on a narrow terminal', () => {
    const waits = { states: { idle: { states: { a: { description: 'Waits for whoever comes by.' } } } } };
    expect(stateLines(waits, { idle: 'a' }, unpainted, 32)).toEqual([
      '▶ idle',
      '▶   a  Waits for whoever',
      '        comes by.',
    ]);
  });

  it.each([[null], [7], [{}], [{ states: [] }], [{ states: { x: 'y' } }]])(
    'tolerates the malformed definition %j',
    (strange) => {
      expect(Array.isArray(stateLines(strange, 'x', unpainted))).toBe(true);
    },
  );
});

describe('a message', () => {
  const heartbeat: Heartbeat = {
    type: 'heartbeat',
    from: Uint8Array.of(2, 0, 0, 0, 0, 9),
    term: 258,
    seq: 3,
    timestampMs: 5,
    signature: Uint8Array.of(1, 2),
    bytes: Uint8Array.of(3),
  };

  it('shows node names instead of MACs, and omits uninteresting fields', () => {
    const text = fieldsText(heartbeat, (mac) => (mac === '020000000009' ? 'validator-2' : undefined));
    expect(text).toBe('from=validator-2 term=258 seq=3 timestampMs=5');
    expect(fieldsText(heartbeat)).toContain('from=020000000009');
  });

  it('is complete in JSON, with bytes in hex', () => {
    expect(messageJson(heartbeat)).toEqual({
      type: 'heartbeat',
      from: '020000000009',
      term: 258,
      seq: 3,
      timestampMs: 5,
      signature: '0102',
    });
  });

  it('from an untrusted source is truncated and cannot control the terminal', () => {
    const text = fieldsText({
      'a\n': '\u001b[2J',
      long: 'x'.repeat(500),
      deep: { bytes: 1, n: [1, 2] },
      gone: undefined,
    });
    expect(text).toContain('a\\u000a=\\u001b[2J');
    expect(text).toContain('…');
    expect(text).toContain('deep={"n":[1,2]}');
    expect(text).not.toContain('gone');
  });

  it('shows the time of day, or dashes for an invalid time', () => {
    expect(timeText(1_763_541_030_123)).toMatch(/^\d\d:\d\d:30\.123$/);
    expect(timeText(Number.NaN)).toBe('--:--:--.---');
  });
});
