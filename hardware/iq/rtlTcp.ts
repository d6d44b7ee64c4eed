/** An rtl_tcp client that streams live samples. After a lost connection it reconnects and restores its settings. */

import { connect, type Socket } from 'node:net';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import { type SampleBlock, type SourceClock, SourceError, type Tuning } from '../ports.ts';
import { type Datatype, parseDatatypeName } from './datatypes.ts';
import { parseHeader, type RtlHeader, rtlTcpHeaderBytes, setFrequency, setGain, setRate } from './rtlTcpProtocol.ts';
import type { GatedSource, SampleGate } from './sampleGate.ts';
import { SampleQueue } from './sampleQueue.ts';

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
const settlingTimeMs = (rateHz: number): number => networkMarginMs + (transferSamples * msPerSecond) / rateHz;
/** Reconnect backoff, about 30 seconds in total. After the last attempt the source fails. */
const reconnectDelaysMs: readonly number[] = [250, 500, 1_000, 2_000, 4_000, 8_000, 8_000, 8_000];

interface RtlTcpOptions {
  readonly host: string;
  readonly port: number;
  readonly clock: SourceClock;
  /** Defaults are those of rtl_tcp: 100 MHz, 2.048 Msps, automatic gain. */
  readonly tuning?: Partial<Tuning>;
}

interface RtlTcpConnection {
  readonly socket: Socket;
  readonly header: RtlHeader;
}

const cu8Datatype = parseDatatypeName('cu8') as Datatype;

export class RtlTcpSource implements GatedSource {
  readonly #options: RtlTcpOptions;
  readonly #queue = new SampleQueue();
  #connection: RtlTcpConnection | undefined;
  #tuning: Tuning;
  #commandQueue: Promise<unknown> = Promise.resolve();
  #wakeReader: () => void = () => {};
  #lastReceivedMs = 0;
  #settledAtMs = 0;
  #position = 0;
  #isClosed = false;

  constructor(options: RtlTcpOptions) {
    this.#options = options;
    this.#tuning = { centerHz: 100e6, rateHz: 2.048e6, gainDb: undefined, ...options.tuning };
    this.#queue.onArrival(() => this.#wakeReader());
  }

  async open(signal: AbortSignal): Promise<Tuning> {
    this.#isClosed = false;
    if (this.#connection === undefined) {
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
  tune(changes: Partial<Tuning>): Promise<Tuning> {
    const result = this.#commandQueue.then(() => this.#apply(changes));
    // The caller receives any error through `result`. The queue ignores it, so that the next command still runs.
    this.#commandQueue = result.catch(() => {});
    return result;
  }

  async #apply(changes: Partial<Tuning>): Promise<Tuning> {
    const header = this.#connection?.header ?? { tuner: 'unknown', gainsDb: [] };
    const { centerHz, rateHz, gainDb } = { ...this.#tuning, ...changes };
    const rate = setRate(rateHz);
    const frequency = setFrequency(centerHz);
    const gain = setGain(gainDb, header);
    const lowerRateHz = Math.min(this.#tuning.rateHz, rate.value);
    this.#tuning = { centerHz: frequency.value, rateHz: rate.value, gainDb: gain.value };
    const bytes = [rate, frequency, gain].flatMap(({ commands }) => commands);
    await send(this.#connection?.socket, Buffer.concat(bytes));
    this.#settledAtMs = this.#options.clock.elapsed() + settlingTimeMs(lowerRateHz);
    this.#queue.drop();
    return this.#tuning;
  }

  async *stream(signal: AbortSignal, _isTransient?: boolean, gate?: SampleGate): AsyncGenerator<SampleBlock, void> {
    await this.open(signal);
    // Discard samples that arrived before the stream was requested.
    this.#queue.drop();
    while (!signal.aborted && !this.#isClosed) {
      const block = this.#queue.shift();
      if (block !== undefined) yield* this.#decode(block.bytes, block.droppedBytes / cu8Datatype.bytesPerSample, gate);
      else if (this.#connection === undefined) await this.#reconnect(signal);
      else await this.#waitForSamples(signal);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const socket = this.#connection?.socket;
    this.#connection = undefined;
    socket?.destroy();
    this.#wakeReader();
  }

  *#decode(bytes: Uint8Array, droppedBefore: number, gate: SampleGate | undefined): Generator<SampleBlock, void> {
    const { centerHz, rateHz } = this.#tuning;
    const sampleCount = bytes.length / cu8Datatype.bytesPerSample;
    const position = { centerHz, rateHz, firstSample: this.#position + droppedBefore, droppedBefore };
    this.#position = position.firstSample + sampleCount;
    if (gate?.({ ...position, sampleCount }) ?? true) yield { iq: cu8Datatype.decode(bytes), ...position };
  }

  /** Waits for samples, a lost connection or the signal. */
  async #waitForSamples(signal: AbortSignal): Promise<void> {
    const wakeController = new AbortController();
    const wake = (): void => wakeController.abort();
    this.#wakeReader = wake;
    signal.addEventListener('abort', wake, { once: true });
    await sleepUnlessAborted(this.#options.clock, idleTimeoutMs, wakeController.signal);
    signal.removeEventListener('abort', wake);
    if (this.#options.clock.elapsed() - this.#lastReceivedMs >= idleTimeoutMs) this.#connection?.socket.destroy();
  }

  async #connect(signal: AbortSignal): Promise<void> {
    const { host, port, clock } = this.#options;
    const connection = await openConnection(host, port, clock, signal, (bytes) => this.#onData(bytes));
    connection.socket.once('close', () => {
      if (this.#connection === connection) this.#connection = undefined;
      this.#wakeReader();
    });
    if (this.#isClosed) connection.socket.destroy();
    this.#connection = connection;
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
    const lostAtMs = this.#lastReceivedMs;
    for (const [attempt, waitMs] of reconnectDelaysMs.entries()) {
      await sleepUnlessAborted(clock, waitMs, signal);
      if (signal.aborted || this.#isClosed) return;
      try {
        await this.#connect(signal);
        const missedSamples = Math.round(((clock.elapsed() - lostAtMs) * this.#tuning.rateHz) / msPerSecond);
        this.#queue.restart(missedSamples * cu8Datatype.bytesPerSample);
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
const openConnection = (
  host: string,
  port: number,
  clock: SourceClock,
  signal: AbortSignal,
  onData: (bytes: Uint8Array) => void,
): Promise<RtlTcpConnection> =>
  new Promise((resolve, reject) => {
    const socket = connect({ host, port, noDelay: true });
    const fail = (code: string, reason: string): void => {
      socket.destroy();
      cleanUp();
      reject(new SourceError(code, `rtl_tcp at ${host}:${port}: ${reason}`, { host, port }));
    };
    const timer = clock.after(headerTimeoutMs, () =>
      fail('SOURCE_SILENT', 'the server did not send a header; it may be in use by another client'),
    );
    const abort = (): void => fail('SOURCE_CLOSED', 'stopped before the connection was ready');
    const cleanUp = (): void => {
      clock.cancel(timer);
      signal.removeEventListener('abort', abort);
    };
    let header = Buffer.alloc(0);
    const read = (bytes: Buffer): void => {
      header = Buffer.concat([header, bytes]);
      if (header.length < rtlTcpHeaderBytes) return;
      socket.off('data', read);
      try {
        const parsedHeader = parseHeader(header);
        socket.on('data', onData);
        cleanUp();
        resolve({ socket, header: parsedHeader });
        onData(header.subarray(rtlTcpHeaderBytes));
      } catch (error) {
        socket.destroy();
        cleanUp();
        reject(error);
      }
    };
    socket.on('data', read);
    socket.on('error', (error) => fail('SOURCE_UNREACHABLE', error.message));
    socket.on('close', () => fail('SOURCE_UNREACHABLE', 'the server closed the connection'));
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) abort();
  });
