/**
 * A local TCP proxy between a server and its clients that delays, holds, drops or cuts traffic. Held traffic is
 * delivered when the fault ends, as it is after a TCP outage.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { createClock } from '../../../runtime/clock/clock.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { EndFault } from './lift.ts';

/**
 * The effects on traffic. With `mixedMs`, each reply gets a random delay of up to that length, which reorders replies.
 */
type Effect = 'delayMs' | 'msPerByte' | 'isHeld' | 'isUnanswered' | 'isCut' | 'mixedMs';

/** The active faults. If several have the same effect, the strongest applies. */
class ActiveFaults extends Set<readonly [effect: Effect, strength: number]> {
  shouldDropReply: ((reply: string) => boolean) | undefined;
  packetBytes: number | undefined;
  bytesFromClients = 0;

  of(effect: Effect): number {
    return Math.max(0, ...[...this].map(([activeEffect, strength]) => (activeEffect === effect ? strength : 0)));
  }
}

const clock = createClock();
const random = createRandom();

/** Splits a NATS server's byte stream into messages, and buffers any incomplete message. */
class MessageSplitter {
  #rest: Buffer = Buffer.alloc(0);

  take(data: Buffer): readonly Buffer[] {
    this.#rest = Buffer.concat([this.#rest, data]);
    const messages: Buffer[] = [];
    for (let end = this.#rest.indexOf('\r\n'); end >= 0; end = this.#rest.indexOf('\r\n')) {
      const words = this.#rest.toString('latin1', 0, end).split(' ');
      const length = end + 2 + (words[0]?.endsWith('MSG') ? Number(words.at(-1)) + 2 : 0);
      if (this.#rest.length < length) break;
      messages.push(this.#rest.subarray(0, length));
      this.#rest = this.#rest.subarray(length);
    }
    return messages;
  }
}

/** Matches replies to requests and to keyed actor writes. Other messages stay in order, as the server guarantees. */
const isReply = (data: Buffer): boolean => /^MSG (_INBOX|\S+\.stored)\./.test(data.toString('latin1', 0, 300));

/** One direction of a connection. */
class Pipe {
  readonly #from: Socket;
  readonly #to: Socket;
  readonly #faults: ActiveFaults;
  /** The queued data. The end of the connection is queued too, so that it has the same delay. */
  readonly #queue: { readonly dueMs: number; readonly data: Buffer | 'end' }[] = [];
  readonly #timer = new Timeout(clock);
  #lastDueMs = 0;

  constructor(from: Socket, to: Socket, faults: ActiveFaults, isFromServer: boolean) {
    this.#from = from;
    this.#to = to;
    this.#faults = faults;
    from.setNoDelay(true);
    const inspectsReplies = faults.of('mixedMs') > 0 || faults.shouldDropReply !== undefined;
    const messages = isFromServer && inspectsReplies ? new MessageSplitter() : undefined;
    from.on('data', (data) => {
      if (!isFromServer) faults.bytesFromClients += data.length;
      if (isFromServer && faults.of('isUnanswered') > 0) return;
      for (const part of messages?.take(data) ?? [data]) {
        const isDropped = messages !== undefined && isReply(part) && faults.shouldDropReply?.(String(part));
        const { packetBytes = part.length } = faults;
        for (let at = 0; !isDropped && at < part.length; at += packetBytes)
          this.#push(part.subarray(at, at + packetBytes));
      }
    });
    // `close` follows every error.
    from.on('error', () => undefined);
    from.on('close', () => this.#push('end'));
  }

  /** Forwards the data that is due, and schedules the next item. */
  pump(): void {
    this.#timer.cancel();
    if (this.#faults.of('isHeld') > 0) return;
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      const waitMs = next.dueMs - clock.elapsed();
      if (waitMs > 0) {
        this.#timer.start(waitMs, () => this.pump());
        return;
      }
      this.#queue.shift();
      if (next.data === 'end') this.#to.destroy();
      else if (!this.#to.destroyed) this.#to.write(next.data);
    }
  }

  forget(): void {
    this.#from.pause();
  }

  end(): void {
    this.#from.destroy();
    this.#to.destroy();
  }

  /** Queues data in order, even if the delay has become shorter. */
  #push(data: Buffer | 'end'): void {
    const faults = this.#faults;
    const earliestMs = Math.max(this.#lastDueMs, clock.elapsed() + faults.of('delayMs'));
    this.#lastDueMs = earliestMs + data.length * faults.of('msPerByte');
    const mixedMs = data !== 'end' && isReply(data) ? random.fraction() * faults.of('mixedMs') : 0;
    this.#queue.push({ dueMs: this.#lastDueMs + mixedMs, data });
    if (faults.of('mixedMs') > 0) this.#queue.sort((a, b) => a.dueMs - b.dueMs);
    this.pump();
  }
}

export class Relay {
  readonly port: number;
  readonly #server: Server;
  readonly #pipes = new Set<Pipe>();
  readonly #faults = new ActiveFaults();

  /** @param server a server that is already listening */
  constructor(server: Server, port: number, targetPort: number) {
    this.#server = server;
    this.port = port;
    server.on('connection', (client) => {
      const upstream = connect(targetPort, '127.0.0.1');
      this.#connect(client, upstream, false);
      this.#connect(upstream, client, true);
      if (this.#faults.of('isCut') > 0) this.#endAll();
    });
  }

  get url(): string {
    return `nats://127.0.0.1:${this.port}`;
  }

  /** The bytes that clients have sent so far, including those that are still queued. */
  get bytesFromClients(): number {
    return this.#faults.bytesFromClients;
  }

  slow(delayMs: number): EndFault {
    return this.#begin('delayMs', delayMs);
  }

  /** Limits the bandwidth. With `packetBytes`, large data arrives gradually instead of all at its end. */
  narrow(bytesPerMs: number, packetBytes?: number): EndFault {
    this.#faults.packetBytes = packetBytes;
    return this.#begin('msPerByte', 1 / bytesPerMs);
  }

  /** Simulates a stalled server or a silent network outage. Connections stay open, but no data passes. */
  hold(): EndFault {
    return this.#begin('isHeld');
  }

  /** Drops all replies while the server still executes the requests. Lifting the fault closes all connections. */
  loseAnswers(): EndFault {
    const lift = this.#begin('isUnanswered');
    return () => {
      lift();
      this.#endAll();
    };
  }

  /** Drops selected replies, as a missing route between two servers does. It applies only to new connections. */
  dropReplies(shouldDrop: (reply: string) => boolean): void {
    this.#faults.shouldDropReply = shouldDrop;
  }

  /** Closes all connections, and closes each new one immediately. */
  cut(): EndFault {
    const lift = this.#begin('isCut');
    this.#endAll();
    return lift;
  }

  /** Reorders replies. It applies only to new connections, so the current ones are closed. */
  mixAnswers(withinMs: number): EndFault {
    this.#endAll();
    return this.#begin('mixedMs', withinMs);
  }

  /** Blackholes the current connections, like a router that has dropped their state. */
  forget(): void {
    for (const pipe of this.#pipes) pipe.forget();
  }

  close(): Promise<void> {
    this.#endAll();
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }

  #connect(from: Socket, to: Socket, isFromServer: boolean): void {
    const pipe = new Pipe(from, to, this.#faults, isFromServer);
    this.#pipes.add(pipe);
    to.once('close', () => this.#pipes.delete(pipe));
  }

  #endAll(): void {
    for (const pipe of this.#pipes) pipe.end();
  }

  #begin(effect: Effect, strength = 1): EndFault {
    const fault = [effect, strength] as const;
    this.#faults.add(fault);
    return () => {
      this.#faults.delete(fault);
      for (const pipe of this.#pipes) pipe.pump();
    };
  }
}

/**
 * Starts a relay.
 * @param server the URL or port of a local server
 * @throws the system error if the relay cannot listen
 */
export const relayTo = (server: string | number): Promise<Relay> =>
  new Promise((resolve, reject) => {
    const listener = createServer();
    listener.once('error', reject);
    listener.listen(0, '127.0.0.1', () => {
      const { port } = listener.address() as { readonly port: number };
      resolve(new Relay(listener, port, typeof server === 'number' ? server : Number(new URL(server).port)));
    });
  });
