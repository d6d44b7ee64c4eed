/** An rtl_tcp client that streams live samples. After a lost connection it reconnects and restores its settings. */
import { connect, type Socket } from 'node:net';
import {
  abortableDelay,
  type SampleBlock,
  type SampleSource,
  type SourceClock,
  SourceError,
  type Tuning,
} from '../ports.ts';
import { type Datatype, datatypeOf } from './datatypes.ts';

/** Timeout for the header. A busy server accepts a second connection but sends nothing. */
const headerTimeoutMs = 5_000;
/**
 * The receiver is considered hung after this long without samples. Even at the lowest rate, a block takes only 73 ms.
 */
const idleTimeoutMs = 5_000;
const msPerSecond = 1_000;
/** Samples in one USB transfer of librtlsdr (262 144 bytes). */
const transferSamples = 131_072;
const networkMarginMs = 145;

/**
 * After a command, the USB transfer in flight still holds old samples, and nothing marks the first new one. Samples are
 * therefore dropped for the duration of one transfer (55 ms at 2.4 Msps, 0.6 s at the lowest rate) plus a network
 * margin.
 */
const settleMs = (rateHz: number): number => networkMarginMs + (transferSamples * msPerSecond) / rateHz;
/** Reconnect backoff, about 30 seconds in total. After the last attempt the source fails. */
const reconnectDelaysMs: readonly number[] = [250, 500, 1_000, 2_000, 4_000, 8_000, 8_000, 8_000];

interface RtlTcpOptions {
  readonly host: string;
  readonly port: number;
  readonly clock: SourceClock;
  /** Defaults are those of rtl_tcp: 100 MHz, 2.048 Msps, automatic gain. */
  readonly tuning?: Partial<Tuning>;
}

interface Link {
  readonly socket: Socket;
  readonly header: RtlHeader;
}

const cu8Datatype = datatypeOf('cu8') as Datatype;

export class RtlTcpSource implements SampleSource {
  readonly #options: RtlTcpOptions;
  readonly #queue = new SampleQueue();
  #link: Link | undefined;
  #tuning: Tuning;
  #commandQueue: Promise<unknown> = Promise.resolve();
  #wake: () => void = () => {};
  #lastReceivedMs = 0;
  #settledAtMs = 0;
  #position = 0;
  #isClosed = false;

  constructor(options: RtlTcpOptions) {
    this.#options = options;
    this.#tuning = { centerHz: 100e6, rateHz: 2.048e6, gainDb: undefined, ...options.tuning };
    this.#queue.onArrival(() => this.#wake());
  }

  async open(signal: AbortSignal): Promise<Tuning> {
    this.#isClosed = false;
    if (this.#link === undefined) {
      await this.#connect(signal);
      return this.tune(this.#tuning);
    }
    return this.#tuning;
  }

  /**
   * Applies settings. The server does not acknowledge commands, so the result is computed as in librtlsdr: the actual
   * resampler rate and the nearest tuner gain.
   * @throws SourceError if the receiver does not support the settings, in which case nothing is changed
   */
  tune(wanted: Partial<Tuning>): Promise<Tuning> {
    const done = this.#commandQueue.then(() => this.#apply(wanted));
    // The caller gets the error; the next command runs anyway.
    this.#commandQueue = done.catch(() => {});
    return done;
  }

  async #apply(wanted: Partial<Tuning>): Promise<Tuning> {
    const header = this.#link?.header ?? { tuner: 'unknown', gainsDb: [] };
    const { centerHz, rateHz, gainDb } = { ...this.#tuning, ...wanted };
    const settings = [setRate(rateHz), setFrequency(centerHz)] as const;
    const gain = setGain(gainDb, header);
    const slowerHz = Math.min(this.#tuning.rateHz, settings[0].value);
    this.#tuning = { centerHz: settings[1].value, rateHz: settings[0].value, gainDb: gain.value };
    const bytes = [...settings, gain].flatMap(({ commands }) => commands);
    await send(this.#link?.socket, Buffer.concat(bytes));
    this.#settledAtMs = this.#options.clock.elapsed() + settleMs(slowerHz);
    this.#queue.drop();
    return this.#tuning;
  }

  async *stream(signal: AbortSignal): AsyncGenerator<SampleBlock, void> {
    await this.open(signal);
    // Discard samples that arrived before the stream was requested.
    this.#queue.drop();
    while (!signal.aborted && !this.#isClosed) {
      const block = this.#queue.shift();
      if (block !== undefined) yield this.#toBlock(block.bytes, block.droppedBytes / cu8Datatype.bytesPerSample);
      else if (this.#link === undefined) await this.#reconnect(signal);
      else await this.#waitForSamples(signal);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const socket = this.#link?.socket;
    this.#link = undefined;
    socket?.destroy();
    this.#wake();
  }

  #toBlock(bytes: Uint8Array, droppedBefore: number): SampleBlock {
    const { centerHz, rateHz } = this.#tuning;
    const firstSample = this.#position + droppedBefore;
    this.#position = firstSample + bytes.length / cu8Datatype.bytesPerSample;
    return { iq: cu8Datatype.decode(bytes), centerHz, rateHz, firstSample, droppedBefore };
  }

  /** Waits for samples, a lost connection or the signal. */
  async #waitForSamples(signal: AbortSignal): Promise<void> {
    const wakeController = new AbortController();
    const wake = (): void => wakeController.abort();
    this.#wake = wake;
    signal.addEventListener('abort', wake, { once: true });
    await abortableDelay(this.#options.clock, idleTimeoutMs, wakeController.signal);
    signal.removeEventListener('abort', wake);
    if (this.#options.clock.elapsed() - this.#lastReceivedMs >= idleTimeoutMs) this.#link?.socket.destroy();
  }

  async #connect(signal: AbortSignal): Promise<void> {
    const { host, port, clock } = this.#options;
    const link = await connectLink(host, port, clock, signal, (bytes) => this.#onData(bytes));
    link.socket.once('close', () => {
      if (this.#link === link) this.#link = undefined;
      this.#wake();
    });
    if (this.#isClosed) link.socket.destroy();
    this.#link = link;
    this.#lastReceivedMs = clock.elapsed();
  }

  #onData(bytes: Uint8Array): void {
    this.#lastReceivedMs = this.#options.clock.elapsed();
    this.#queue.push(bytes);
    if (this.#lastReceivedMs < this.#settledAtMs) this.#queue.drop();
  }

  /** @throws SourceError after the last attempt */
  async #reconnect(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const lostMs = this.#lastReceivedMs;
    for (const [attempt, waitMs] of reconnectDelaysMs.entries()) {
      await abortableDelay(clock, waitMs, signal);
      if (signal.aborted || this.#isClosed) return;
      try {
        await this.#connect(signal);
        const missed = Math.round(((clock.elapsed() - lostMs) * this.#tuning.rateHz) / msPerSecond);
        this.#queue.restart(missed * cu8Datatype.bytesPerSample);
        await this.tune({});
        return;
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof SourceError) || attempt === reconnectDelaysMs.length - 1) throw error;
      }
    }
  }
}

/**
 * Sends bytes and resolves when the operating system has accepted them. A lost connection is detected by
 * `#waitForSamples`.
 */
const send = (socket: Socket | undefined, bytes: Uint8Array): Promise<void> =>
  new Promise((resolve) => {
    if (socket?.writable) socket.write(bytes, () => resolve());
    else resolve();
  });

/** Connects and reads the header; passes all later bytes to `onData`. */
const connectLink = (
  host: string,
  port: number,
  clock: SourceClock,
  signal: AbortSignal,
  onData: (bytes: Uint8Array) => void,
): Promise<Link> =>
  new Promise((resolve, reject) => {
    const socket = connect({ host, port, noDelay: true });
    const fail = (code: string, reason: string): void => {
      socket.destroy();
      settle();
      reject(new SourceError(code, `rtl_tcp at ${host}:${port}: ${reason}`, { host, port }));
    };
    const timer = clock.after(headerTimeoutMs, () =>
      fail('SOURCE_SILENT', 'the server did not send a header; it may be in use by another client'),
    );
    const abort = (): void => fail('SOURCE_CLOSED', 'stopped before the connection was ready');
    const settle = (): void => {
      clock.cancel(timer);
      signal.removeEventListener('abort', abort);
    };
    let header = Buffer.alloc(0);
    const read = (bytes: Buffer): void => {
      header = Buffer.concat([header, bytes]);
      if (header.length < rtlTcpHeaderBytes) return;
      socket.off('data', read);
      try {
        const parsed = parseHeader(header);
        socket.on('data', onData);
        settle();
        resolve({ socket, header: parsed });
        onData(header.subarray(rtlTcpHeaderBytes));
      } catch (error) {
        socket.destroy();
        settle();
        reject(error);
      }
    };
    socket.on('data', read);
    socket.on('error', (error) => fail('SOURCE_UNREACHABLE', error.message));
    socket.on('close', () => fail('SOURCE_UNREACHABLE', 'the server closed the connection'));
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) abort();
  });

// ── The protocol (osmocom rtl-sdr, `src/rtl_tcp.c`) ──────────────────────────

const rtlTcpHeaderBytes = 12;

interface Tuner {
  readonly name: string;
  /** In tenths of a dB, as `rtlsdr_get_tuner_gains` lists them. */
  readonly gains: readonly number[];
}

const r820Gains = [
  0, 9, 14, 27, 37, 77, 87, 125, 144, 157, 166, 197, 207, 229, 254, 280, 297, 328, 338, 364, 372, 386, 402, 421, 434,
  439, 445, 480, 496,
];
/** Tuners by their number in the header. */
const tuners: readonly Tuner[] = [
  { name: 'unknown', gains: [] },
  { name: 'E4000', gains: [-10, 15, 40, 65, 90, 115, 140, 165, 190, 215, 240, 290, 340, 420] },
  { name: 'FC0012', gains: [-99, -40, 71, 179, 192] },
  {
    name: 'FC0013',
    gains: [-99, -73, -65, -63, -60, -58, -54, 58, 61, 63, 65, 67, 68, 70, 71, 179, 181, 182, 184, 186, 188, 191, 197],
  },
  { name: 'FC2580', gains: [0] },
  { name: 'R820T', gains: r820Gains },
  { name: 'R828D', gains: r820Gains },
];

interface RtlHeader {
  readonly tuner: string;
  /** Supported gains in dB, ascending. Empty if the server's list differs from librtlsdr's. */
  readonly gainsDb: readonly number[];
}

/** @throws SourceError if the bytes are not from rtl_tcp */
export const parseHeader = (bytes: Uint8Array): RtlHeader => {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length < rtlTcpHeaderBytes || view.getUint32(0) !== 0x52544c30) {
    throw new SourceError('NOT_RTL_TCP', 'the server is not rtl_tcp: its data does not begin with RTL0', { offset: 0 });
  }
  const { name, gains } = tuners[view.getUint32(4)] ?? { name: 'unknown', gains: [] };
  return { tuner: name, gainsDb: gains.length === view.getUint32(8) ? gains.map((gain) => gain / 10) : [] };
};

const commandCodes = { frequency: 0x01, rate: 0x02, gainMode: 0x03, gain: 0x04, gainIndex: 0x0d } as const;

const encodeCommand = (name: keyof typeof commandCodes, value: number): Uint8Array => {
  const bytes = new Uint8Array(5);
  const view = new DataView(bytes.buffer);
  view.setUint8(0, commandCodes[name]);
  view.setUint32(1, value);
  return bytes;
};

/** The commands that apply a setting, and the resulting effective value. */
interface Setting<Value> {
  readonly commands: readonly Uint8Array[];
  readonly value: Value;
}

const invalidOptionError = (field: string, message: string): SourceError =>
  new SourceError('OPTION_INVALID', message, { field });

/** The highest frequency that the protocol can express. The tuner's real range is unknown. */
const hzMax = 2 ** 32 - 1;

export const setFrequency = (hz: number): Setting<number> => {
  const value = Math.round(hz);
  if (!(value >= 0 && value <= hzMax)) throw invalidOptionError('centerHz', `${hz} Hz: rtl_tcp accepts 0 to ${hzMax}`);
  return { commands: [encodeCommand('frequency', value)], value };
};

const crystalHz = 28.8e6;

/**
 * Sets the sample rate. The actual rate is determined by the RTL2832U's resampler, whose ratio is a multiple of 4
 * (`rtlsdr_set_sample_rate`).
 */
export const setRate = (hz: number): Setting<number> => {
  const requestedHz = Math.round(hz);
  if (!((requestedHz > 225_000 && requestedHz <= 300_000) || (requestedHz > 900_000 && requestedHz <= 3_200_000))) {
    throw invalidOptionError(
      'rateHz',
      `${hz} Hz: the RTL2832U supports sample rates of 225 001 to 300 000 or 900 001 to 3 200 000 Hz`,
    );
  }
  const ratio = Math.floor((crystalHz * 2 ** 22) / requestedHz / 4) * 4;
  return { commands: [encodeCommand('rate', requestedHz)], value: (crystalHz * 2 ** 22) / ratio };
};

/** Selects the nearest gain of the tuner; `undefined` for automatic gain. */
export const setGain = (db: number | undefined, { gainsDb }: RtlHeader): Setting<number | undefined> => {
  if (db === undefined) return { commands: [encodeCommand('gainMode', 0)], value: undefined };
  if (!Number.isFinite(db) || Math.abs(db) > 100)
    throw invalidOptionError('gainDb', `${db} dB: expected a gain from -100 to 100 dB`);
  const manual = encodeCommand('gainMode', 1);
  if (gainsDb.length === 0) return { commands: [manual, encodeCommand('gain', Math.round(10 * db) >>> 0)], value: db };
  const distances = gainsDb.map((gain) => Math.abs(gain - db));
  const index = distances.indexOf(Math.min(...distances));
  return { commands: [manual, encodeCommand('gainIndex', index)], value: gainsDb[index] };
};

// ── The queue ────────────────────────────────────────────────────────────────

/** Block size: 8 ms at 2 Msps. It is even, so that I and Q stay together. */
export const queueBlockBytes = 32_768;
/**
 * Queue capacity in blocks. This is a quarter of a second at 2 Msps, enough to cover a busy event loop. Older samples
 * are of no use.
 */
const blocksMax = 32;

interface QueuedBlock {
  readonly bytes: Uint8Array;
  /** Bytes lost since the last block. */
  readonly droppedBytes: number;
}

/**
 * A bounded queue of sample blocks. A live receiver has no backpressure, so the queue drops and counts blocks when the
 * reader is too slow. Otherwise the server would drop samples silently.
 */
export class SampleQueue {
  #currentBlock = new Uint8Array(queueBlockBytes);
  #filledBytes = 0;
  #blocks: QueuedBlock[] = [];
  #droppedBytes = 0;
  #onArrival: (() => void) | undefined;

  push(bytes: Uint8Array): void {
    for (let from = 0; from < bytes.length; ) {
      const part = bytes.subarray(from, from + queueBlockBytes - this.#filledBytes);
      this.#currentBlock.set(part, this.#filledBytes);
      this.#filledBytes += part.length;
      from += part.length;
      if (this.#filledBytes === queueBlockBytes) this.#enqueueBlock();
    }
  }

  #enqueueBlock(): void {
    this.#filledBytes = 0;
    if (this.#blocks.length >= blocksMax) {
      this.#droppedBytes += queueBlockBytes;
      return;
    }
    this.#blocks.push({ bytes: this.#currentBlock, droppedBytes: this.#droppedBytes });
    this.#droppedBytes = 0;
    this.#currentBlock = new Uint8Array(queueBlockBytes);
    this.#onArrival?.();
  }

  /** Drops all buffered bytes, except for a half sample whose other half has not arrived yet. */
  drop(): void {
    const half = this.#filledBytes % 2;
    this.#currentBlock[0] = this.#currentBlock[this.#filledBytes - half] ?? 0;
    this.#discard(this.#filledBytes - half);
    this.#filledBytes = half;
  }

  /** Realigns to a sample boundary after a reconnect, during which `missedBytes` were lost. */
  restart(missedBytes: number): void {
    this.#discard(this.#filledBytes - (this.#filledBytes % 2) + missedBytes);
    this.#filledBytes = 0;
  }

  #discard(bytes: number): void {
    for (const block of this.#blocks) this.#droppedBytes += block.bytes.length + block.droppedBytes;
    this.#droppedBytes += bytes;
    this.#blocks = [];
  }

  shift(): QueuedBlock | undefined {
    return this.#blocks.shift();
  }

  /** Sets the function to call when a block is ready. */
  onArrival(listener: (() => void) | undefined): void {
    this.#onArrival = listener;
  }
}
