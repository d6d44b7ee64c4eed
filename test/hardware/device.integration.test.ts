/** Tests sources and sinks on real pipes, sockets, devices and pseudo-terminals. */
// @module-tag slow
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, readdirSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { openDevice, openTransientChunks } from '../../hardware/device.ts';
import { openSamples } from '../../hardware/index.ts';
import { openPilotSink } from '../../hardware/iq/pilotSink.ts';
import { openCsi } from '../../hardware/open.ts';
import { createClock } from '../../index.ts';
import { createCli, mainFile } from '../support/cli.ts';
import { toolLine } from '../support/hardware/captures.ts';
import { receive } from '../support/hardware/reception.ts';
import { collect, never } from '../support/hardware/samples.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const world = { clock: createClock() };
const samples = Buffer.from(receive({}).buffer);
const options = '?type=cf32_le&rate=2e6';

const makePipe = (name = 'rx'): string => {
  const path = join(temporaryDirectory(), name);
  execFileSync('mkfifo', [path]);
  return path;
};

/** Returns the address of a server, which listens on a Unix socket if a path is given. */
const serve = async (onConnection: (socket: Socket) => void, path?: string): Promise<string> => {
  const server = createServer(onConnection).listen(path === undefined ? { host: '127.0.0.1', port: 0 } : { path });
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return path ?? `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
};

const countFrames = async (name: string, signal = never): Promise<number> =>
  (await collect((await openCsi(name, world, signal)).frames(signal))).length;

describe('raw samples', () => {
  test('are read from a named pipe, whose name may give their type', async () => {
    for (const [pipe, query] of [
      [makePipe(), options],
      [makePipe('rx_2msps.cf32'), ''],
    ] as const) {
      const [frames] = await Promise.all([countFrames(pipe + query), writeFile(pipe, samples)]);
      expect(frames).toBe(8);
    }
  });

  test('are read from a TCP or Unix socket', async () => {
    for (const path of [undefined, join(temporaryDirectory(), 'rx')])
      expect(await countFrames((await serve((socket) => socket.end(samples), path)) + options)).toBe(8);
  });

  test('arrive intact although the reader reuses its buffer and pauses between chunks', async () => {
    const bytes = Buffer.from(Uint32Array.from({ length: 250_000 }, (_, i) => i).buffer);
    const pipe = makePipe();
    for (const location of [pipe, await serve((socket) => socket.end(bytes))]) {
      const chunks = await openTransientChunks(location, world, never);
      const writing = location === pipe ? writeFile(pipe, bytes) : undefined;
      const copies: Buffer[] = [];
      for await (const chunk of chunks) {
        await setImmediate();
        copies.push(Buffer.from(chunk));
      }
      await writing;
      expect(Buffer.concat(copies).equals(bytes)).toBe(true);
    }
  });

  test('do not hold up timers while a slow machine works through a backlog', async () => {
    const pipe = makePipe();
    let nowMs = 0;
    const turnsMs: number[] = [];
    const after = (delayMs: number, run: () => void) => {
      turnsMs.push(nowMs);
      return world.clock.after(delayMs, run);
    };
    const clock = { elapsed: () => nowMs, after, cancel: world.clock.cancel };
    const chunks = await openTransientChunks(pipe, { clock }, never);
    const writing = writeFile(pipe, Buffer.alloc(1e6));
    for await (const _chunk of chunks) nowMs += 5;
    await writing;
    expect(turnsMs.slice(0, 3)).toEqual([10, 20, 30]);
  });

  test('end with an error if their connection is reset', async () => {
    const sockets: Socket[] = [];
    const source = openSamples(
      (await serve((socket) => sockets.push(socket) && socket.write(samples.subarray(0, 8)))) + options,
      world,
    );
    const blocks = source.stream(never)[Symbol.asyncIterator]();
    await blocks.next();
    sockets[0]!.resetAndDestroy();
    await expect(blocks.next()).rejects.toMatchObject({ code: 'SOURCE_LOST' });
  });

  test('are read from a device that is not a terminal', async () => {
    const source = openSamples('/dev/zero?type=ci8&rate=1e6', world);
    const { value } = await source.stream(never)[Symbol.asyncIterator]().next();
    await source.close();
    expect(value.iq.length).toBeGreaterThan(0);
  });

  test.each(['cat "$2" | "$0" "$1" capture "$3" --json', '"$0" "$1" capture "$3" --json < "$2"'])(
    'are read from standard input with %s',
    (command) => {
      const file = join(temporaryDirectory(), 'rx');
      writeFileSync(file, samples);
      const output = execFileSync('sh', ['-c', command, process.execPath, mainFile, file, `-${options}`]);
      expect(String(output).match(/^\{"frame"/gm)).toHaveLength(8);
    },
  );

  test('from an unsupported protocol are refused by name', async () => {
    await expect(countFrames(`zmq://127.0.0.1:1${options}`)).rejects.toThrow('zmq:// is not supported');
  });
});

test('a capture is read over TCP', async () => {
  expect(await countFrames(await serve((socket) => socket.end(toolLine({ pairs: 64 }).repeat(3))))).toBe(3);
});

test('pipes without a writer block no thread, and do not break a writer that is slow to start', async () => {
  const pipes = Array.from({ length: 8 }, () => makePipe());
  const stop = new AbortController();
  const readers = await Promise.all(pipes.map((pipe) => openCsi(pipe + options, world, stop.signal)));
  const results = Promise.all(readers.map((reader) => collect(reader.frames(stop.signal))));
  // This read needs one of the four threads of the pool.
  await readFile(mainFile);
  const writer = openSync(pipes[0]!, constants.O_WRONLY | constants.O_NONBLOCK);
  stop.abort();
  expect((await results).flat()).toEqual([]);
  const bytes = samples.subarray(0, 16_000);
  expect(writeSync(writer, bytes)).toBe(bytes.length);
  closeSync(writer);
});

describe('a sink', () => {
  test('says what is wrong with its name or its pipe', async () => {
    const pipe = makePipe();
    const open = (name: string) => openPilotSink(name, never);
    await expect(open(`${pipe}?type=ci8&rate=2e6`)).rejects.toThrow('no program is reading it');
    await expect(open(`${mainFile}?type=ci8&rate=2e6`)).rejects.toThrow('is not a named pipe or a socket');
    await expect(open(`${pipe}?type=cu8&rate=2e6`)).rejects.toThrow('type: add ?type= with one of ci8');
    await expect(open(`${pipe}?type=ci8`)).rejects.toThrow('rate: add');
    await expect(open(`${pipe}?type=ci8&rate=2e6&duplex=no`)).rejects.toThrow('duplex: expected full or half');
  });

  test('reports a reader that has gone', async () => {
    const pipe = makePipe();
    const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
    const sink = await openPilotSink(`${pipe}?type=cs16&rate=2e6`, never);
    closeSync(reader);
    await expect
      .poll(() => Promise.resolve(new Uint8Array(4)).then(sink.write).catch(String))
      .toMatch(/has gone.*EPIPE/);
    sink.close();
  });
});

test('two nodes measure each other through their sinks and sources, but a lone one does not', async () => {
  const cli = createCli();
  const receivers = new Map<string, Socket>();
  let isLinked = false;
  const radioOf = async (node: string, peer: string) => ({
    source: `${await serve((socket) =>
      receivers.set(
        node,
        socket.on('error', () => {}),
      ),
    )}?type=ci8&rate=5e5`,
    sink: `${await serve((socket) =>
      socket.on('error', () => {}).on('data', (bytes) => receivers.get(isLinked ? peer : node)?.write(bytes)),
    )}?type=ci8&rate=5e5`,
  });
  await cli.call('init', 'lab', '--validators', '1');
  for (const [node, peer] of [
    ['validator-1', 'device-1'],
    ['device-1', 'validator-1'],
  ] as const) {
    const file = join(cli.root, 'lab', 'nodes', node, 'isochron.json');
    const hardware = await radioOf(node, peer);
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), hardware }));
  }
  await cli.start(['up', 'lab', '--json']).line('ready');
  const radios = async () => JSON.parse((await cli.call('hardware', '--dir', 'lab', '--json')).stdout).nodes;
  const alone = { peers: [], sinkProblem: null, reason: expect.stringContaining('only its own pilots') };
  await expect.poll(radios).toMatchObject([alone, alone]);
  isLinked = true;
  await expect.poll(radios).toMatchObject([{ peers: [{ node: 'device-1' }] }, { peers: [{ node: 'validator-1' }] }]);

  const pilots = async (...args: string[]) => cli.call('pilots', '--dir', 'lab', '--rate', '500000', '--json', ...args);
  expect(JSON.parse((await pilots('-o', 'device-1')).stdout)).toMatchObject({ node: 'device-1' });
  expect(JSON.parse((await pilots('--node', 'validator-1')).stdout)).toMatchObject({ node: 'validator-1' });
  expect(await pilots()).toMatchObject({ code: 0, stderr: expect.stringContaining('do not identify their sender') });
  expect((await pilots('--out=-')).stderr).toContain('instead of standard output');
  expect(await pilots('--node', 'device-9')).toMatchObject({ code: 4 });
});

describe('a serial port', { tags: 'python' }, () => {
  /** Returns a pseudo-terminal with the kernel's default settings, and a function that runs `stty` on it. */
  const plugIn = async () => {
    const script = 'import os, pty, sys; print(os.ttyname(pty.openpty()[1]), flush=True); sys.stdin.read()';
    const board = spawn('python3', ['-c', script], { stdio: ['pipe', 'pipe', 'inherit'] });
    onTestFinished(() => void board.stdin.end());
    const [path] = await once(createInterface({ input: board.stdout }), 'line');
    const stty = (...args: string[]): string => {
      const fd = openSync(path, constants.O_RDONLY | constants.O_NOCTTY);
      try {
        return String(execFileSync('stty', args, { stdio: [fd, 'pipe', 'inherit'] }));
      } finally {
        closeSync(fd);
      }
    };
    return { path: String(path), stty };
  };
  const openAndClose = async (path: string, baud?: number) =>
    once((await openDevice(path, { ...world, baud }, never)).destroy(), 'close');

  test('is made raw and silent at every open, at the requested speed', async () => {
    const { path, stty } = await plugIn();
    for (const baud of [115_200, 230_400]) {
      stty('sane');
      await openAndClose(path, baud);
      expect(stty('-a').split(/[\s;]+/)).toEqual(
        expect.arrayContaining(['-echo', '-icanon', '-icrnl', '-ixon', `${baud}`]),
      );
    }
  });

  test('keeps a speed that the user has set, but not the power-on default', { tags: 'procfs' }, async () => {
    const { path, stty } = await plugIn();
    const speedAfterOpening = async (speed: string) => {
      stty(speed);
      await openAndClose(path);
      return /speed (\d+)/.exec(stty('-a'))?.[1];
    };
    expect(await speedAfterOpening('57600')).toBe('57600');
    const openFiles = readdirSync('/proc/self/fd').length;
    expect(await speedAfterOpening('9600')).toBe('921600');
    await until('the port to be closed', () => readdirSync('/proc/self/fd').length <= openFiles || undefined);
  });

  test('is opened by an stty that has no `speed` argument, like the one from uutils', async () => {
    const { path, stty } = await plugIn();
    const bin = temporaryDirectory();
    const realStty = String(execFileSync('sh', ['-c', 'command -v stty'])).trim();
    const script = `#!/bin/sh\n[ "$1" = speed ] && { echo "invalid argument 'speed'" >&2; exit 1; }\nexec ${realStty} "$@"\n`;
    writeFileSync(join(bin, 'stty'), script, { mode: 0o755 });
    vi.stubEnv('PATH', `${bin}:${process.env.PATH}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    stty('9600');
    await openAndClose(path);
    expect(stty('-a')).toContain('speed 921600 baud');
  });

  test('is refused with an impossible speed, and a pipe takes none', async () => {
    const { path } = await plugIn();
    await expect(countFrames(`${path}?baud=fast`)).rejects.toThrow('baud: expected a number');
    await expect(countFrames(`${makePipe()}?baud=9600`)).rejects.toThrow('is not a serial port');
  });
});
