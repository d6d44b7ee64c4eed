/** Tests the log format, redaction, burst deduplication and rendering for terminals. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { renderLog } from '../../../../cli/commands/cluster/logs.ts';
import { createLog as createCheckedLog, createClock, type Log, type NodeLog } from '../../../../index.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import type { LogLevel } from '../../../../runtime/observability/log/log.ts';
import { createBurstLog } from '../../../../runtime/observability/log/logBurst.ts';
import { withoutSecrets } from '../../../../runtime/observability/log/redact.ts';
import type { LogFields, UncheckedLog } from '../../../../runtime/world/world.ts';
import { unpainted } from '../../../support/terminal.ts';

const startMs = 1_700_000_000_000;

/** These tests log as an application does, with any event name. */
interface ApplicationLog extends UncheckedLog, Pick<NodeLog, 'flush' | 'close'> {
  child(fields: LogFields): UncheckedLog & Pick<ApplicationLog, 'child'>;
}
const createLog = createCheckedLog as unknown as (...args: Parameters<typeof createCheckedLog>) => ApplicationLog;

/** Creates a logger that writes to memory. */
const collect = (level: LogLevel = 'debug') => {
  const clock = createVirtualClock({ startMs });
  const lines: string[] = [];
  const log = createLog({ node: 'validator-1', clock, level, destination: { write: (line) => lines.push(line) } });
  return { log, clock, lines, records: () => lines.map((line) => JSON.parse(line) as Record<string, unknown>) };
};

describe('the log', () => {
  it('writes one JSON object per line with the level, time, node, action and fields', async () => {
    const { log, clock, lines } = collect();
    await clock.advance(1_234.9);
    log.info('election.won', { term: 513, head: 'validator-1', first: true, previous: null, unknown: undefined });
    expect(lines).toEqual([
      `{"level":"info","time":${startMs + 1234},"node":"validator-1","action":"election.won","term":513,"head":"validator-1","first":true,"previous":null}\n`,
    ]);
  });

  it.each([
    ['debug', ['debug', 'info', 'warn', 'error']],
    ['warn', ['warn', 'error']],
    ['silent', []],
  ] as const)('at level %s writes %j', (level, expected) => {
    const { log, records } = collect(level);
    for (const each of ['debug', 'info', 'warn', 'error'] as const) log[each]('x');
    expect(records().map((record) => record.level)).toEqual(expected);
  });

  it('rejects an unknown level', () => {
    expect(() => collect('loud' as LogLevel)).toThrow(
      'log level must be one of debug, info, warn, error, silent; got loud',
    );
  });

  it('merges the fields of child loggers, and the innermost value wins', () => {
    const { log, lines } = collect();
    const actor = log.child({ actor: 'election', state: 'follower' }).child({ state: 'candidate' });
    actor.info('actor.entered', { actor: 'election#2' });
    expect(lines[0]).toContain('"actor":"election#2","state":"candidate"');
    expect(lines[0]?.match(/"actor"/g)).toHaveLength(1);
  });

  it('renames fields that collide with the reserved ones', () => {
    const { log, records } = collect();
    log.info('membership.joined', { node: 'validator-2', time: 1, level: 'x', action: 'y' });
    expect(records()[0]).toEqual({
      level: 'info',
      time: startMs,
      node: 'validator-1',
      action: 'membership.joined',
      node_: 'validator-2',
      time_: 1,
      level_: 'x',
      action_: 'y',
    });
  });

  it('redacts secrets by field name and by format, and nothing else', () => {
    const { log, lines, records } = collect();
    const seed = `SUA${'B'.repeat(55)}`;
    const fields = {
      key: 'k1',
      seed: 's1',
      groupSeed: 's2',
      admin_seed: 's3',
      privateKey: 'k2',
      password: 'p1',
      apiToken: 't1',
      reason: `bad seed ${seed} in file`,
      bundle: 'p2pos-admin://eyJhIjoxfQ==',
      pem: '-----BEGIN PRIVATE KEY-----\nMIIB\n-----END PRIVATE KEY-----',
      peerId: `UA${'B'.repeat(54)}`,
      publicKey: 'p2',
      keys: 3,
      seeded: true,
    };
    log.child({ secret: 'x1' }).warn('config.bad', fields);
    expect(lines[0]).not.toMatch(/"(k1|s1|s2|s3|k2|p1|t1|x1)"|SUAB|eyJh|MIIB/);
    expect(records()[0]).toMatchObject({
      reason: 'bad seed [redacted] in file',
      bundle: '[redacted]',
      peerId: fields.peerId,
      publicKey: 'p2',
      keys: 3,
      seeded: true,
    });
  });

  it.each([
    ['[INF] 127.0.0.1:6222 - Route nats-route://isochron:0f1e2d3c@127.0.0.1:6222/', '0f1e2d3c'],
    ['cannot connect to nats://t0k3n@example.com:4222', 't0k3n'],
    ['cannot connect to nats://me:t0/k3n@1@example.com', 'k3n'],
    ['GET /health?token=t0k3n&x=1', 't0k3n'],
    ['Authorization: Bearer t0k3n', 't0k3n'],
    ['http://127.0.0.1:4711/#viewer=SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY', 'SUACSS'],
    [`{"routes":{"secret":"0f1e \\"2d3c"},"port":1}`, '2d3c'],
    [JSON.stringify({ error: JSON.stringify({ admin_password: '0f1e2d3c' }) }), '0f1e2d3c'],
    [`{ user: 'x', password: '0f1e2d3c' }`, '0f1e2d3c'],
    ['isochron-share-1:AgIBAQ==', 'AgIB'],
  ])('redacts the secret in %s', (text, secret) => {
    expect(withoutSecrets(text)).not.toContain(secret);
    expect(withoutSecrets(text)).toContain('[redacted]');
  });

  it.each([
    'nats://127.0.0.1:4222 and mail@example.com',
    'at file:///app/node_modules/@nats-io/nats-core/lib/mod.js:12:3',
    'isochron sim --seed 5; sim:?seed=7&snr=20',
    'secret: expected 1 to 65536 bytes, got 0',
    `{"publicKey":"x","tokens":"3","peerId":"UA${'B'.repeat(54)}"}`,
  ])('leaves %s unchanged', (text) => expect(withoutSecrets(text)).toBe(text));

  it('redacts a secret that truncation would split', () => {
    const { log, lines } = collect();
    log.error('config.bad', { text: `${'x'.repeat(1_980)} SUA${'B'.repeat(55)}` });
    expect(lines[0]).not.toContain('SUAB');
  });

  it('does not redact the key of a store entry', () => {
    const { log, records } = collect();
    log.error('store_entry_damaged', { key: 'election.term' });
    log.error('store_entry_damaged', { key: '9f86d081884c7d65' });
    expect(records().map(({ key }) => key)).toEqual(['election.term', '[redacted]']);
  });

  it('flattens and truncates arbitrary values', () => {
    const { log, lines, records } = collect();
    const circle: Record<string, unknown> = {};
    circle.self = circle;
    const careless = {
      long: 'x'.repeat(100_000),
      error: new Error('broken'),
      nested: { a: [1] },
      circle,
      big: 5n,
      notANumber: Number.NaN,
      run: () => 1,
      multi: 'two\nlines',
    } as unknown as LogFields;
    log.error('x', careless);
    expect(lines[0]?.match(/\n/g)).toHaveLength(1);
    expect(lines[0]?.length).toBeLessThan(3_000);
    expect(records()[0]).toMatchObject({ error: 'Error: broken', nested: '{"a":[1]}', big: '5', notANumber: 'NaN' });
    expect(Object.values(records()[0] ?? {}).every((value) => typeof value !== 'object')).toBe(true);
  });

  it('batches the lines of one tick into one stream write', async () => {
    const written: number[] = [];
    const destination = new Writable({
      writev: (lines, done) => {
        written.push(lines.length);
        done();
      },
    });
    const log = createLog({ node: 'validator-1', clock: createClock(), destination });
    onTestFinished(() => log.close());
    for (const action of ['one', 'two', 'three']) log.info(action);
    await new Promise(setImmediate);
    expect(written).toEqual([3]);
  });

  it('appends to a file, and flushes synchronously', () => {
    const folder = mkdtempSync(join(tmpdir(), 'isochron-log-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const destination = join(folder, 'logs', 'validator-1.ndjson');
    const clock = createVirtualClock();
    for (const action of ['first', 'second']) {
      const log = createLog({ node: 'validator-1', clock, destination });
      log.info(action);
      log.flush();
      expect(readFileSync(destination, 'utf8')).toContain(action);
      log.close();
    }
    expect(readFileSync(destination, 'utf8').trim().split('\n')).toHaveLength(2);
  });
});

describe('a burst', () => {
  const bursting = (windowMs = 1_000) => {
    const under = collect();
    const burst = createBurstLog(under.log as Log, under.clock, windowMs);
    const forged = (count: number, reason = 'bad_signature', everyMs = 0) => {
      for (let i = 0; i < count; i++) {
        burst.warn('message_refused', { reason, from: 'validator-2' });
        under.clock.advanceSync(everyMs);
      }
    };
    const brief = () => under.records().map(({ level, time, node, action, ...fields }) => fields);
    return { ...under, burst, forged, brief };
  };

  it('logs the first event immediately and the count after a quiet window', () => {
    const { clock, forged, brief } = bursting();
    forged(500, 'bad_signature', 3);
    expect(brief()).toEqual([{ reason: 'bad_signature', from: 'validator-2' }]);
    clock.advanceSync(996);
    expect(brief()).toHaveLength(1);
    clock.advanceSync(1);
    expect(brief()[1]).toEqual({ reason: 'bad_signature', from: 'validator-2', repeated: 499, durationMs: 499 * 3 });
    expect(clock.pending()).toBe(0);
  });

  it('logs a single event once and then starts a new burst', () => {
    const { clock, forged, brief } = bursting();
    forged(1);
    clock.advanceSync(5_000);
    forged(1);
    clock.advanceSync(5_000);
    expect(brief()).toHaveLength(2);
    expect(clock.pending()).toBe(0);
  });

  it('tracks each reason separately', () => {
    const { clock, forged, brief } = bursting();
    forged(3, 'bad_signature');
    forged(2, 'stale');
    clock.advanceSync(1_000);
    expect(brief().map(({ reason, repeated }) => [reason, repeated])).toEqual([
      ['bad_signature', undefined],
      ['stale', undefined],
      ['bad_signature', 2],
      ['stale', 1],
    ]);
  });

  it('reports an ongoing burst every 60 windows without losing counts', () => {
    const { burst, forged, brief } = bursting();
    forged(300, 'bad_signature', 500);
    const reports = brief().filter(({ repeated }) => repeated !== undefined);
    expect(reports.length).toBe(2);
    burst.end();
    const repeated = brief().map((line) => Number(line.repeated ?? 0));
    expect(repeated.reduce((sum, n) => sum + n)).toBe(299);
  });

  it('tracks at most 256 reasons and groups the rest as `other`', () => {
    const { clock, burst, lines } = bursting();
    for (let i = 0; i < 5_000; i++) burst.warn('message_refused', { reason: `r${i}` });
    expect(lines.length).toBe(257);
    clock.advanceSync(1_000);
    expect(lines.length).toBe(258);
    expect(lines.at(-1)).toContain('"reason":"other","repeated":4743');
  });

  it('ends immediately on request and leaves no timer', () => {
    const { clock, burst, forged, brief } = bursting();
    forged(4);
    burst.end();
    expect(brief().at(-1)).toMatchObject({ repeated: 3 });
    expect(clock.pending()).toBe(0);
    forged(1);
    expect(brief()).toHaveLength(3);
  });

  it.each([0, -1, Number.NaN])('rejects the window %s', (windowMs) => {
    expect(() => bursting(windowMs)).toThrow(RangeError);
  });
});

describe('a rendered line', () => {
  it('has the format HH:MM:SS.mmm level node action=… key=value, in local time', () => {
    const at = new Date(2026, 0, 2, 3, 4, 5, 6).getTime();
    const line = {
      level: 'info',
      time: at,
      node: 'validator-1',
      action: 'election.won',
      term: 513,
      first: true,
      head: null,
    };
    expect(renderLog(JSON.stringify(line), unpainted)).toBe(
      '03:04:05.006 info  validator-1 action=election.won term=513 first=true head=null',
    );
  });

  it('quotes ambiguous values', () => {
    const line = {
      level: 'error',
      time: 'x',
      node: 'n',
      action: 'a',
      text: 'two words',
      equals: 'a=b',
      quote: '"',
      none: '',
      list: [1],
    };
    expect(renderLog(JSON.stringify(line), unpainted)).toBe(
      '--:--:--.--- error n action=a text="two words" equals="a=b" quote="\\"" none="" list=[1]',
    );
  });

  it('escapes terminal control characters', () => {
    const evil = '\u001b[2J\u009b31m\u2028\u007f\r\n\u202e\u2066\u061c\u200f';
    const rendered = renderLog(JSON.stringify({ level: evil, node: evil, [evil]: evil, action: evil }), unpainted);
    // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what must not be there
    expect(rendered).not.toMatch(/[\u0000-\u001f\u007f-\u009f\u2028\u2029\u202e\u2066\u061c\u200f]/);
    expect(rendered).toContain('\\u001b[2J');
  });

  it.each(['Error: broken', '{"level":"info","ti', '[1]', '"x"', 'null', ''])(
    'leaves text that is not a log line unchanged: %s',
    (text) => {
      expect(renderLog(`${text}\n`, unpainted)).toBe(text);
    },
  );
});
