/**
 * A fast path that parses plain `MSG` frames in place, which saves over a quarter of the CPU time of sending and
 * receiving a small bus message: nats.js allocates three views and an object for each, and decodes the subject and
 * payload separately. Everything else goes to the nats.js parser. test/bus/nats/messageReader.integration.test.ts
 * compares both on the same bytes.
 */
import type { Frame, FrameHandler } from '../bus.ts';

/** The subscription handlers, by the subscription id that nats.js assigned. */
export type Handlers = ReadonlyMap<number, FrameHandler>;

/** The nats.js parser. `state` is 0 between two protocol messages. */
export interface Parser {
  readonly state: number;
  parse(bytes: Uint8Array): void;
}
const parserIdleState = 0;

/** nats-server limits a control line to 4 KiB. Lines longer than this limit are passed to nats.js. */
const lineBytesMax = 8_192;
const carriageReturn = 0x0d;
const crlfBytes = 2;
const subjectOffset = 'MSG '.length;
const replacementCharacter = '\uFFFD';

/** The control line that starts a protocol message. */
interface ControlLine {
  readonly subject: string;
  /** The subscription id of a plain message, `MSG <subject> <sid> [reply] <bytes>`. It is NaN for everything else. */
  readonly sid: number;
  readonly reply: string;
  /** The length of the line, including its CRLF. */
  readonly lineLength: number;
  /** The length of the whole protocol message, or NaN if the line lacks a valid payload size. */
  readonly length: number;
}

const parseSize = (digits: string): number => (/^\d{1,9}$/.test(digits) ? Number(digits) : Number.NaN);

const parseControlLine = (text: string): ControlLine => {
  const bytes = text.length + crlfBytes;
  const sizeOffset = text.lastIndexOf(' ') + 1;
  // `MSG` and `HMSG` are followed by a payload and a CRLF. Other lines have no payload.
  const hasPayload = text.startsWith('M') || text.startsWith('H');
  const length = hasPayload ? bytes + parseSize(text.slice(sizeOffset)) + crlfBytes : bytes;
  const subjectEnd = text.indexOf(' ', subjectOffset);
  const sidEnd = text.indexOf(' ', subjectEnd + 1);
  const reply = sidEnd + 1 < sizeOffset ? text.slice(sidEnd + 1, sizeOffset - 1) : '';
  const isHeaderlessMessage = text.startsWith('MSG ') && subjectEnd > 0 && sidEnd > 0 && !reply.includes(' ');
  const sid = isHeaderlessMessage ? parseSize(text.slice(subjectEnd + 1, sidEnd)) : Number.NaN;
  return { subject: text.slice(subjectOffset, subjectEnd), sid, reply, lineLength: bytes, length };
};

/** A zero-copy view of a message inside its network chunk. */
class WireFrame implements Frame {
  readonly subject: string;
  readonly reply: string;
  readonly #chunk: Buffer;
  readonly #start: number;
  readonly #end: number;

  constructor({ subject, reply, lineLength, length }: ControlLine, chunk: Buffer, offset: number) {
    this.subject = subject;
    this.reply = reply;
    this.#chunk = chunk;
    this.#start = offset + lineLength;
    this.#end = offset + length - crlfBytes;
  }

  get data(): Uint8Array {
    return this.#chunk.subarray(this.#start, this.#end);
  }

  firstByte(): number | undefined {
    return this.#start < this.#end ? this.#chunk[this.#start] : undefined;
  }

  text(): string | undefined {
    const text = this.#chunk.toString('utf8', this.#start, this.#end);
    // U+FFFD may stand for invalid UTF-8 or be part of the text, so return undefined and let the caller's strict
    // decoder decide.
    return text.includes(replacementCharacter) ? undefined : text;
  }
}

/** An incomplete line or message at the end of a chunk. */
type PartialInput =
  | { readonly kind: 'line'; readonly beginning: Buffer }
  /**
   * A partly received message. Its buffer has the final size and is filled up to `length`, which avoids repeated
   * copying.
   */
  | { readonly kind: 'message'; readonly message: Buffer; length: number };

export class MessageReader implements Parser {
  readonly #fallbackParser: Parser;
  readonly #handlers: Handlers;
  /**
   * The last parsed line. Consecutive messages often have an identical control line, which is then not parsed again.
   */
  #lastLine: { readonly line: ControlLine; readonly chunk: Buffer; readonly offset: number } | undefined;
  /** The incomplete input that the next chunk continues. */
  #partialInput: PartialInput | undefined;

  constructor(fallbackParser: Parser, handlers: Handlers) {
    this.#fallbackParser = fallbackParser;
    this.#handlers = handlers;
  }

  get state(): number {
    return this.#fallbackParser.state;
  }

  parse(bytes: Uint8Array): void {
    const chunk = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const partialInput = this.#partialInput;
    if (this.#fallbackParser.state !== parserIdleState) this.#fallbackParser.parse(bytes);
    else if (partialInput === undefined) this.#read(chunk);
    else if (partialInput.kind === 'line') this.#read(Buffer.concat([partialInput.beginning, chunk]));
    else this.#continueMessage(partialInput, chunk);
  }

  #continueMessage(partialInput: Extract<PartialInput, { kind: 'message' }>, chunk: Buffer): void {
    const count = chunk.copy(partialInput.message, partialInput.length);
    partialInput.length += count;
    if (partialInput.length < partialInput.message.length) return;
    this.#read(partialInput.message);
    if (count < chunk.length) this.parse(chunk.subarray(count));
  }

  #read(chunk: Buffer): void {
    this.#partialInput = undefined;
    for (let offset = 0; offset < chunk.length; ) {
      const line = this.#parseLineAt(chunk, offset);
      const remainingBytes = chunk.length - offset;
      if (line === undefined && remainingBytes <= lineBytesMax) {
        this.#partialInput = { kind: 'line', beginning: chunk.subarray(offset) };
        return;
      }
      if (line === undefined || Number.isNaN(line.length) || this.#fallbackParser.state !== parserIdleState) {
        this.#fallbackParser.parse(chunk.subarray(offset));
        return;
      }
      if (line.length > remainingBytes) {
        const message = Buffer.allocUnsafeSlow(line.length);
        this.#partialInput = { kind: 'message', message, length: chunk.copy(message, 0, offset) };
        return;
      }
      const handler = this.#handlers.get(line.sid);
      if (handler === undefined) this.#fallbackParser.parse(chunk.subarray(offset, offset + line.length));
      else handler(new WireFrame(line, chunk, offset));
      offset += line.length;
    }
  }

  /** Parses the line at an offset. Returns undefined if the line is incomplete. */
  #parseLineAt(chunk: Buffer, offset: number): ControlLine | undefined {
    if (this.#lastLine !== undefined && isSameLineAsLast(this.#lastLine, chunk, offset)) return this.#lastLine.line;
    const lineEnd = chunk.indexOf(carriageReturn, offset);
    if (lineEnd < 0 || lineEnd + 1 >= chunk.length) return undefined;
    const line = parseControlLine(chunk.toString('latin1', offset, lineEnd));
    // Do not cache a line with a reply subject, because such lines never repeat.
    if (line.reply === '') this.#lastLine = { line, chunk, offset };
    return line;
  }
}

/**
 * Returns whether the line at `offset` is identical to the last one. It compares backwards, because lines most often differ
 * at the end.
 */
const isSameLineAsLast = (
  last: { line: ControlLine; chunk: Buffer; offset: number },
  chunk: Buffer,
  offset: number,
): boolean => {
  let i = last.line.lineLength;
  if (offset + i > chunk.length) return false;
  while (i > 0 && chunk[offset + i - 1] === last.chunk[last.offset + i - 1]) i--;
  return i === 0;
};
