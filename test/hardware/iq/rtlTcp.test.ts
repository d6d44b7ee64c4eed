import { createServer, type Socket } from 'node:net';
import fc from 'fast-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openSamples, type SampleBlock, SourceError } from '../../../hardware/index.ts';
import { parseHeader, setFrequency, setGain, setRate } from '../../../hardware/iq/rtlTcpProtocol.ts';
import { queueBlockBytes, SampleQueue } from '../../../hardware/iq/sampleQueue.ts';
import { createClock } from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { never } from '../../support/hardware/samples.ts';
import { until } from '../../support/until.ts';

/** `npm run test:long` uses thousands of runs. */
const numRuns = Number(process.env.RUNS ?? 200);

const r820t = Buffer.from('52544c30000000050000001d', 'hex');

/** A fake rtl_tcp server that sends what the test specifies and records the commands it receives. */
const rtlTcp = async (greet: (socket: Socket) => void = (socket) => void socket.write(r820t)) => {
  const clients: Socket[] = [];
  const commands: string[] = [];
  const server = createServer((socket) => {
    clients.push(socket);
    let bytes = Buffer.alloc(0);
    socket.on('error', () => {});
    socket.on('data', (more) => {
      bytes = Buffer.concat([bytes, more]);
      for (; bytes.length >= 5; bytes = bytes.subarray(5)) commands.push(`${bytes[0]} ${bytes.readUInt32BE(1)}`);
    });
    greet(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    for (const socket of clients) socket.destroy();
    server.close();
  });
  const address = server.address();
  const port = typeof address === 'object' ? address?.port : undefined;
  return { url: `rtl_tcp://127.0.0.1:${port}`, clients, commands, server };
};

/** Opens a source on a virtual clock, so that settling and timeouts take no real time. */
const openAt = (url: string) => {
  const clock = createVirtualClock();
  const source = openSamples(url, { clock });
  onTestFinished(() => source.close());
  return { clock, source };
};

/** Waits for the next block while repeatedly calling `send`. */
const nextBlock = async (blocks: AsyncIterator<SampleBlock>, send: () => void): Promise<SampleBlock> => {
  let block: SampleBlock | undefined;
  const taken = blocks.next().then(({ value }) => {
    block = value;
  });
  await until('a block', () => {
    if (block === undefined) send();
    return block;
  });
  await taken;
  if (block === undefined) throw new Error('the stream ended');
  return block;
};

const wave = Buffer.from({ length: 3 * queueBlockBytes } as ArrayLike<number>).map((_, i) => (i % 2 === 0 ? 255 : 0));

describe('rtl_tcp', () => {
  it('is tuned on open and reports the effective settings as librtlsdr does', async () => {
    const server = await rtlTcp();
    const { source } = openAt(`${server.url}?freq=868.3e6&rate=2.4e6&gain=30`);
    const tuning = await source.open(never);
    expect(tuning).toEqual({ centerHz: 868.3e6, rateHz: 2_400_000, gainDb: 29.7 });
    expect(await source.tune({ rateHz: 2e6 + 1 })).toMatchObject({ rateHz: (28.8e6 * 2 ** 22) / 60_397_944 });
    await until('all commands', () => (server.commands.length === 8 ? true : undefined));
    expect(server.commands.slice(0, 4)).toEqual(['2 2400000', '1 868300000', '3 1', '13 16']);
  });

  it('runs commands in order and rejects unsupported settings', async () => {
    const server = await rtlTcp();
    const { source } = openAt(server.url);
    await source.open(never);
    const all = [source.tune({ centerHz: 1e8 }), source.tune({ rateHz: 20e6 }), source.tune({ centerHz: 2e8 })];
    const done = await Promise.allSettled(all);
    expect(done.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect(await source.tune({})).toMatchObject({ centerHz: 2e8, rateHz: 2_048_000 });
    await expect(source.tune({ centerHz: 5e9 })).rejects.toMatchObject({ details: { field: 'centerHz' } });
  });

  it('keeps I and Q aligned regardless of chunk sizes', { tags: 'slow' }, async () => {
    const server = await rtlTcp();
    const { source, clock } = openAt(server.url);
    await source.open(never);
    clock.advanceSync(1_000);
    const blocks = source.stream(never)[Symbol.asyncIterator]();
    let at = 0;
    const odd = (): void => {
      const size = 10_001;
      server.clients[0]?.write(
        Buffer.from({ length: size } as ArrayLike<number>).map((_, i) => ((at + i) % 2 ? 0 : 255)),
      );
      at += size;
    };
    for (let n = 0; n < 3; n++) {
      const { iq } = await nextBlock(blocks, odd);
      expect(iq.every((value, i) => value === (i % 2 === 0 ? 0.99609375 : -0.99609375))).toBe(true);
    }
  });

  it('drops a whole USB transfer after a command, which takes half a second at the lowest rates', {
    tags: 'slow',
  }, async () => {
    const server = await rtlTcp();
    const { source, clock } = openAt(`${server.url}?rate=250e3`);
    const blocks = source.stream(never)[Symbol.asyncIterator]();
    const first = await nextBlock(blocks, () => {
      clock.advanceSync(100);
      server.clients[0]?.write(wave);
    });
    expect(first.droppedBefore).toBeGreaterThanOrEqual(5 * (wave.length / 2));
  });

  it('reconnects, restores its tuning and reports the missed samples', async () => {
    const server = await rtlTcp();
    const { source, clock } = openAt(`${server.url}?freq=5e8`);
    const blocks = source.stream(never)[Symbol.asyncIterator]();
    const send = (): void => {
      clock.advanceSync(1_000);
      server.clients.at(-1)?.write(wave);
    };
    let last = await nextBlock(blocks, send);
    server.clients[0]?.destroy();
    for (let isBack = false; !isBack; ) {
      const next = await nextBlock(blocks, send);
      expect(next.firstSample).toBe(last.firstSample + last.iq.length / 2 + next.droppedBefore);
      // Blocks received before the disconnect are delivered first.
      isBack = next.droppedBefore > 0;
      last = next;
    }
    expect(server.commands.filter((command) => command === '1 500000000')).toHaveLength(2);
  });

  it('fails with a reason when the server stays unreachable', { tags: 'slow' }, async () => {
    const server = await rtlTcp();
    const { source, clock } = openAt(server.url);
    await source.open(never);
    const blocks = source.stream(never)[Symbol.asyncIterator]();
    const end = blocks.next().then(
      () => 'a block',
      (error) => error,
    );
    let ended: unknown;
    void end.then((reason) => {
      ended = reason;
    });
    server.server.close();
    server.clients[0]?.destroy();
    await until('the end', () => {
      clock.advanceSync(1_000);
      return ended;
    });
    expect(ended).toMatchObject({ code: 'SOURCE_UNREACHABLE' });
  });

  it('fails on a busy server and on a server that is not rtl_tcp', async () => {
    const silent = await rtlTcp(() => {});
    const { source, clock } = openAt(silent.url);
    const opened = expect(source.open(never)).rejects.toMatchObject({ code: 'SOURCE_SILENT' });
    clock.advanceSync(5_000);
    await opened;
    const web = await rtlTcp((socket) => void socket.write('HTTP/1.1 400 Bad Request\r\n'));
    await expect(openAt(web.url).source.open(never)).rejects.toMatchObject({ code: 'NOT_RTL_TCP' });
    const brief = await rtlTcp((socket) => void socket.end('RTL0'));
    await expect(openAt(brief.url).source.open(never)).rejects.toMatchObject({ code: 'SOURCE_UNREACHABLE' });
  });

  it('ends its stream when the signal aborts or the source is closed', async () => {
    const server = await rtlTcp();
    for (const how of ['signal', 'close']) {
      const source = openSamples(server.url, { clock: createClock() });
      const stop = new AbortController();
      const blocks = source.stream(stop.signal)[Symbol.asyncIterator]();
      const end = blocks.next();
      await until('a client', () => server.clients.at(-1));
      if (how === 'signal') stop.abort();
      else await source.close();
      await expect(end.catch(({ code }) => code)).resolves.toSatisfy(
        (value) => value === 'SOURCE_CLOSED' || (value as IteratorResult<unknown>).done === true,
      );
      await source.close();
    }
  });

  it('handles arbitrary header bytes safely', () => {
    const header = fc.oneof(
      fc.uint8Array({ maxLength: 16 }),
      fc.uint8Array({ minLength: 8, maxLength: 8 }).map((rest) => Uint8Array.of(0x52, 0x54, 0x4c, 0x30, ...rest)),
    );
    const survives = (bytes: Uint8Array, gain: number): void => {
      try {
        setGain(gain, parseHeader(bytes));
      } catch (error) {
        if (!(error instanceof SourceError)) throw error;
      }
    };
    fc.assert(fc.property(header, fc.double(), survives), { numRuns });
    for (const value of [Number.NaN, -1, 1e12]) {
      expect(() => setRate(value)).toThrow(SourceError);
      expect(() => setFrequency(value)).toThrow(SourceError);
    }
  });
});

const alternating = Uint8Array.from({ length: 3 * queueBlockBytes + 1 }, (_, i) => i % 2);

describe('a sample queue with a slow reader', () => {
  it('drops whole blocks, counts every byte, and keeps I and Q aligned', () => {
    const step = fc.oneof(
      fc.record({ push: fc.integer({ min: 1, max: 3 * queueBlockBytes }) }),
      fc.constant({ shift: true }),
      fc.constant({ drop: true }),
    );
    const runs = fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
      const queue = new SampleQueue();
      let [pushed, taken] = [0, 0];
      for (const each of steps) {
        if ('push' in each) {
          queue.push(alternating.subarray(pushed % 2, (pushed % 2) + each.push));
          pushed += each.push;
        } else if ('drop' in each) queue.drop();
        else {
          const block = queue.shift();
          if (block === undefined) continue;
          taken += block.droppedBytes + block.bytes.length;
          expect([...block.bytes.subarray(0, 4)]).toEqual([0, 1, 0, 1]);
          expect(block.droppedBytes % 2).toBe(0);
        }
      }
      expect(taken).toBeLessThanOrEqual(pushed);
    });
    fc.assert(runs, { numRuns: 200 });
  });
});
