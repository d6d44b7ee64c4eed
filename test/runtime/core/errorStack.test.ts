import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { errorStack } from '../../../runtime/core/errorStack.ts';
import { toExitReason, UnitStateError } from '../../../runtime/core/errors.ts';
import { tokenOf } from '../../../runtime/durable/record.ts';

/** A file of the runtime, as stacks name it. That depends on whether the tests run the source or the build. */
const runtimeFile = ((): string => {
  try {
    return tokenOf('order', '');
  } catch (error) {
    return /\((.+):\d+:\d+\)/.exec(String((error as Error).stack))?.[1] ?? '';
  }
})();

const withFrames = <T extends Error>(error: T, ...frames: string[]): T =>
  Object.assign(error, {
    stack: [`${error.name}: ${error.message}`, ...frames.map((at) => `    at ${at}`)].join('\n'),
  });

test('a stack has the name, the frames of the application and the causes', () => {
  const cause = withFrames(Object.assign(new Error('expired'), { code: 'CERT' }), 'connect (/app/tls.js:9:1)');
  const error = withFrames(
    new TypeError('fetch failed', { cause }),
    'node:internal/deps/undici/undici:1:1',
    'get (/app/node_modules/client/index.js:1:1)',
    'poll (file:///app/rates.mjs:2:7)',
    'Array.map (<anonymous>)',
    `Instance.guard (${runtimeFile}:1:1)`,
  );
  expect(errorStack(error).split('\n')).toEqual([
    'TypeError: fetch failed',
    '    at poll (file:///app/rates.mjs:2:7)',
    'Caused by: Error [CERT]: expired',
    '    at connect (/app/tls.js:9:1)',
  ]);
});

test('without frames of the application, a stack shows those of a dependency, or else those of the runtime', () => {
  const frames = ['step (/app/node_modules/xstate/index.js:1:1)', `guard (${runtimeFile}:1:1)`];
  const query = 'query (/app/node_modules/pg/client.js:5:1)';
  expect(errorStack(withFrames(new Error('a'), query, ...frames))).toBe(`Error: a\n    at ${query}`);
  expect(errorStack(withFrames(new Error('a'), ...frames))).toContain(runtimeFile);
  expect(errorStack(withFrames(new UnitStateError('a', 'is down'), ...frames))).not.toContain('\n');
});

test('a stack names a subclass, an error from another realm and the members of an aggregate error', () => {
  class PaymentError extends Error {}
  expect(errorStack(new PaymentError('declined'))).toMatch(/^PaymentError: declined\n {4}at .*errorStack\.test\.ts/);
  expect(errorStack(runInNewContext('new RangeError("far")'))).toMatch(/^RangeError: far\n/);
  const cause = new AggregateError([new Error('IPv6 refused'), new Error('IPv4 refused')]);
  expect(errorStack(new Error('down', { cause }))).toMatch(/by: AggregateError\n.*IPv6 refused.*IPv4 refused/s);
});

test('any thrown value has a stack, which shows no field values', () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  expect(errorStack('jam')).toBe('A value that is not an Error was thrown, so it has no stack: jam');
  expect(errorStack({ cookie: 'private' })).toMatch(/the fields \[cookie\]$/);
  expect(errorStack(new Error('a', { cause: 404 }))).toMatch(/\nCaused by: 404$/);
  for (const value of [undefined, null, Symbol('a'), 1n, Object.create(null), proxy])
    expect(errorStack(value)).toMatch(/^A value that/);
});

test('secrets are redacted in messages, frames and causes', () => {
  const cause = new Error(`${'x'.repeat(270)} postgres://ann:hunter2hunter2hunter2@db`);
  const stack = errorStack(withFrames(new Error('Bearer hunter2', { cause }), 'https://cdn/a.js?token=hunter2:1:1'));
  expect(stack).not.toContain('hunter');
  expect(stack.match(/\[redact/g)).toHaveLength(3);
});

test('a stack is bounded, and drops frames before causes', () => {
  const frames = Array.from({ length: 50 }, (_, i) => `/app/${'deep/'.repeat(100)}${i}.js:1:1`);
  let error = withFrames(new Error(`root ${'x'.repeat(100_000)}`), ...frames);
  for (let i = 0; i < 5; i++) error = withFrames(new Error('y'.repeat(1_000), { cause: error }), ...frames);
  expect(errorStack(error).length).toBeLessThanOrEqual(2_000);
  expect(errorStack(error)).toContain('Caused by: Error: root');
  const cyclic = new Error('again');
  cyclic.cause = cyclic;
  expect(errorStack(cyclic)).not.toContain('Caused by');
});

test('an exit reason formats its stack at the first read, and omits it from JSON', () => {
  let reads = 0;
  const get = () => {
    reads++;
    return 'Error: a\n    at /app/a.js:1:1';
  };
  const reason = toExitReason(Object.defineProperty(new Error('a'), 'stack', { get }));
  expect(JSON.stringify(reason)).toBe('{"type":"error","code":"CRASH","message":"a"}');
  expect(reads).toBe(0);
  expect(reason.stack).toBe('Error: a\n    at /app/a.js:1:1');
  reads = 0;
  expect([reason.stack, reads]).toEqual(['Error: a\n    at /app/a.js:1:1', 0]);
});
