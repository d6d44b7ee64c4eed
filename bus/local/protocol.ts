/** Reads and writes `PUB` and `HPUB` of the NATS client protocol, for connections that have no nats-server. */
import type { Duplex } from 'node:stream';
import type { Frame, HeaderList } from '../bus.ts';
import { MemoryHeaders } from '../memory.ts';

interface PublishedMessage {
  readonly subject: string;
  readonly reply: string | undefined;
  readonly headers: HeaderList | undefined;
  readonly data: Uint8Array;
}

const lineEnd = '\r\n';
/** The maximum length of a control line, as in nats-server. */
const lineBytesMax = 4_096;
/**
 * A peer is disconnected once this many bytes are waiting for it to read them, for example because its process is
 * suspended.
 */
const unsentBytesMax = 16 * 1024 * 1024;

/** Calls `onMessage` for each message that arrives. Malformed input closes the connection. */
export const readMessages = (
  stream: Duplex,
  payloadBytesMax: number,
  onMessage: (message: PublishedMessage) => void,
): void => {
  let buffer: Buffer = Buffer.alloc(0);
  stream.on('data', (chunk: Buffer) => {
    buffer = Buffer.concat([buffer, chunk]);
    while (!stream.destroyed) {
      const result = parseMessage(buffer, payloadBytesMax);
      if (result === 'incomplete') return;
      if (result === 'malformed') return void stream.destroy();
      buffer = buffer.subarray(result.byteCount);
      onMessage(result.message);
    }
  });
};

type ParseResult = { readonly message: PublishedMessage; readonly byteCount: number } | 'incomplete' | 'malformed';

const parseMessage = (buffer: Buffer, payloadBytesMax: number): ParseResult => {
  const lineBytes = buffer.indexOf(lineEnd);
  if (lineBytes < 0) return buffer.length > lineBytesMax ? 'malformed' : 'incomplete';
  const [name = '', ...args] = buffer.toString('utf8', 0, lineBytes).trim().split(/\s+/);
  const bodyStart = lineBytes + lineEnd.length;
  if (name !== 'PUB' && name !== 'HPUB') return 'malformed';

  // The line is `PUB subject [reply] size` or `HPUB subject [reply] headerSize totalSize`.
  const totalBytes = parseSize(args.pop());
  const headerBytes = name === 'HPUB' ? parseSize(args.pop()) : 0;
  const [subject, reply] = args;
  if (subject === undefined || !(headerBytes <= totalBytes && totalBytes <= payloadBytesMax)) return 'malformed';
  const byteCount = bodyStart + totalBytes + lineEnd.length;
  if (buffer.length < byteCount) return 'incomplete';
  const body = buffer.subarray(bodyStart, bodyStart + totalBytes);
  const headers = headerBytes === 0 ? undefined : parseHeaders(body.toString('utf8', 0, headerBytes));
  return { message: { subject, reply, headers, data: body.subarray(headerBytes) }, byteCount };
};

const parseSize = (text = ''): number => (/^\d+$/.test(text) ? Number(text) : Number.NaN);

const parseHeaders = (text: string): HeaderList =>
  [...text.matchAll(/^([^:\s]+): *(.*)$/gm)].map(([, name = '', value = '']) => [name, value]);

const formatHeaders = ({ code, list }: MemoryHeaders): string => {
  const statusLine = code === 0 ? 'NATS/1.0' : `NATS/1.0 ${code}`;
  return [statusLine, ...list.map(([name, value]) => `${name}: ${value}`), lineEnd].join(lineEnd);
};

/** Writes a frame from a `MemoryHub` as `PUB` or `HPUB`. */
export const writeFrame = (stream: Duplex, { subject, reply, headers, data }: Frame): void => {
  if (stream.writableLength > unsentBytesMax) stream.destroy();
  if (!stream.writable) return;
  const header = Buffer.from(headers instanceof MemoryHeaders ? formatHeaders(headers) : '');
  const hasHeader = header.length > 0;
  const sizes = hasHeader ? [header.length, header.length + data.length] : [data.length];
  const fields = [hasHeader ? 'HPUB' : 'PUB', subject, reply, ...sizes];
  const line = fields.filter((field) => field !== undefined).join(' ');
  stream.write(Buffer.concat([Buffer.from(line + lineEnd), header, data, Buffer.from(lineEnd)]));
};
