/** Tests exit reasons and serialisation without starting a thread or process. */
import { describe, expect, test } from 'vitest';
import { DefinitionError, fact, IsochronError } from '../../../index.ts';
import { resolveCompiledModule } from '../../../runtime/base/builtModule.ts';
import { FactBoard } from '../../../runtime/core/messaging/facts.ts';
import { guestProcessExitReason, guestThreadExitReason } from '../../../runtime/isolation/childProcess.ts';
import { findDefinition } from '../../../runtime/isolation/guestDefinition.ts';
import { inheritedOptions } from '../../../runtime/isolation/link.ts';
import type { MessageToGuest, MessageToHost } from '../../../runtime/isolation/messages.ts';
import {
  deserializeError,
  prepareReceivedMessage,
  sendMessage,
  serializeError,
} from '../../../runtime/isolation/serialization.ts';
import { toPlainData } from '../../../runtime/observability/plain.ts';
import { StoreError } from '../../../storage/errors.ts';

const unexpectedExit = { type: 'error', code: 'UNEXPECTED_EXIT', message: expect.stringContaining('process.exit()') };

describe('the exit reason of a thread that did not report one', () => {
  const memory = Object.assign(new Error('no memory'), { code: 'ERR_WORKER_OUT_OF_MEMORY' });
  test.each([
    ['with code 0 is unexpected, never normal', 0, undefined, unexpectedExit],
    ['with another code names it', 3, undefined, { type: 'error', code: 'EXIT_3', message: 'ended with code 3' }],
    ['with an error is that error', 1, new Error('boom'), { type: 'error', code: 'CRASH', message: 'boom' }],
    ['after running out of memory is outOfMemory', 1, memory, { type: 'outOfMemory' }],
  ])('%s', (_, code, error, reason) => {
    expect(guestThreadExitReason(code, error)).toEqual(reason);
  });
});

describe('the exit reason of a process that did not report one', () => {
  const heap = 'FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory';
  test.each([
    ['with code 0 is unexpected, never normal', 0, null, '', unexpectedExit],
    [
      'with another code includes the last line of standard error',
      7,
      null,
      'a\nb\n',
      { type: 'error', code: 'EXIT_7', message: 'b' },
    ],
    ['by a signal names it', null, 'SIGTERM', '', { type: 'killed', signal: 'SIGTERM' }],
    ['by SIGABRT is killed', null, 'SIGABRT', 'assertion failed', { type: 'killed', signal: 'SIGABRT' }],
    ['by SIGABRT after running out of memory is outOfMemory', null, 'SIGABRT', heap, { type: 'outOfMemory' }],
    [
      'by SIGTRAP after running out of memory too',
      null,
      'SIGTRAP',
      '# Fatal javascript OOM in GC during deserialization',
      { type: 'outOfMemory' },
    ],
    ['with the code that a shell makes of it too', 134, null, heap, { type: 'outOfMemory' }],
    ['by SIGKILL is killed, whatever it printed', null, 'SIGKILL', heap, { type: 'killed', signal: 'SIGKILL' }],
  ])('%s', (_, code, signal, stderr, reason) => {
    expect(guestProcessExitReason(code, signal, stderr)).toEqual(reason);
  });
});

describe("the Node options of an actor's process", () => {
  test.each([
    [['--max-old-space-size=300', '--stack-size=2000', '--expose_gc']],
    [['--conditions', 'dev', '-r', './a.cjs', '--import', './b.mjs', '--loader=./c.mjs']],
    [['--no-warnings', '--enable-source-maps', '--unhandled-rejections=strict', '--allow-fs-read=*']],
  ])('include those that affect how code runs: %j', (options) => {
    expect(inheritedOptions(options)).toEqual(options);
  });
  test.each([
    [['--input-type=module', '--eval', 'start()']],
    [['-p', 'start()']],
    [['--test', '--test-reporter', 'spec', '--watch', '--watch-path=src']],
    [['--inspect-brk=127.0.0.1:9229', '--inspect-port', '0', '--cpu-prof', '--cpu-prof-name=a']],
    [['--snapshot-blob', 'a.blob', '--env-file=.env', '--check', '-i']],
  ])('exclude those that select what runs or apply to one process: %j', (options) => {
    expect(inheritedOptions(['--no-warnings', ...options, '-C', 'dev'])).toEqual(['--no-warnings', '-C', 'dev']);
  });
});

describe('between host and guest', () => {
  test('an error keeps its code, status and details', () => {
    const error = deserializeError(serializeError(new IsochronError('BUSY', 503, 'later', { details: { limit: 3 } })));
    expect(error).toMatchObject({ code: 'BUSY', status: 503, message: 'later', details: { limit: 3 } });
  });
  test('a store error keeps its class, because actors depend on it', () => {
    const error = deserializeError(serializeError(new StoreError('STORE_FULL', 'x.sqlite', 'the disk is full')));
    expect(error).toBeInstanceOf(StoreError);
    expect(error).toMatchObject({ code: 'STORE_FULL', message: 'x.sqlite: the disk is full' });
  });
  test('retained and new facts can be replicated', () => {
    const board = new FactBoard();
    const heard: unknown[] = [];
    board.state(fact<number>('a.b'), 1);
    expect(board.entries()).toEqual([['a.b', 1]]);
    const release = board.hearAll((name, value) => void heard.push([name, value]));
    board.state(fact<number>('a.b'), 2);
    board.state(fact<number>('a.b'), 2);
    release();
    board.state(fact<number>('a.b'), 3);
    expect(heard).toEqual([['a.b', 2]]);
  });
});

describe('module resolution', () => {
  const here = new URL('./link.test.ts', import.meta.url);
  test('a source module maps to dist/, and a module without a build is unchanged', () => {
    const built = resolveCompiledModule(new URL('../../../runtime/clock/clock.ts', here)).pathname;
    expect(built).toMatch(/\/(dist\/)?runtime\/clock\/clock\.(js|ts)$/);
    expect(resolveCompiledModule(here).href).toBe(here.href);
  });
  test('a missing module causes a DefinitionError', async () => {
    const missing = new URL('../../nowhere.mjs', here).href;
    const failure = findDefinition(missing, 'a');
    await expect(failure).rejects.toThrow(DefinitionError);
    await expect(failure).rejects.toThrow(/a: module file:.*nowhere\.mjs does not exist/);
  });
});

// ── Values that cannot be cloned ────────────────────────────────────────────

/** Returns a message as it arrives on the other side. */
const carried = <T extends MessageToGuest | MessageToHost>(message: T): T => {
  let arrived: T | undefined;
  sendMessage(message, (one) => {
    arrived = prepareReceivedMessage(structuredClone(one));
  });
  return arrived as T;
};
const asFact = (value: unknown): unknown => carried({ type: 'fact', name: 'news', value } as const).value;

test('a function is omitted without affecting the rest, and reading it throws a descriptive error', () => {
  const circle: Record<string, unknown> = { at: new Date(5), sizes: new Map([['a', 1n]]), list: [/a/g, () => 1] };
  circle.self = circle;
  const news = asFact(circle) as { at: Date; sizes: Map<string, bigint>; list: unknown[]; self: unknown };
  expect([news.at, news.sizes, news.list[0]]).toEqual([new Date(5), new Map([['a', 1n]]), /a/g]);
  expect(news.self).toBe(news);
  expect(() => news.list[1]).toThrow("list.1 is a function: it cannot be copied out of the actor's thread or process");
  expect(toPlainData(news.list)).toMatchObject([{}, { message: expect.stringContaining('list.1') }]);
});

test('a missing part is preserved across several threads, and a map of functions is omitted entirely', () => {
  const news = asFact({ deep: { hooks: new Map([[1, () => 1]]) }, n: 1 });
  const again = asFact(news) as { deep: { hooks: unknown }; n: number };
  expect(again.n).toBe(1);
  expect(() => again.deep.hooks).toThrow('deep.hooks is a Map containing a value that cannot be copied');
});

test('an event that cannot be copied completely is rejected with the path of the part', () => {
  const event = { type: 'see', keep: { on: Promise.resolve() } };
  expect(() => carried({ type: 'event', incarnation: 1, event })).toThrow(
    'event.keep.on is a Promise: it cannot be sent to another thread or process',
  );
});

test('errors with another cause are rethrown', () => {
  const closed = () => {
    throw new Error('the port is closed');
  };
  expect(() => sendMessage({ type: 'stop' }, closed)).toThrow('the port is closed');
});
