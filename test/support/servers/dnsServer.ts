/** A DNS server on loopback for testing name-based discovery. It serves only the given records. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { onTestFinished } from 'vitest';

const types: Readonly<Record<number, 'A' | 'TXT'>> = { 1: 'A', 16: 'TXT' };
const nameError = 3;
const headerBytes = 12;
const textMax = 255;

/** Records keyed by `TXT name` or `A name`. Text over 255 bytes is split into several strings, as DNS providers do. */
export type DnsRecords = Readonly<Record<string, readonly string[]>>;

const readName = (query: Buffer): { readonly name: string; readonly end: number } => {
  const labels: string[] = [];
  let offset = headerBytes;
  for (let length = query[offset] ?? 0; length > 0; length = query[offset] ?? 0) {
    labels.push(query.toString('latin1', offset + 1, offset + 1 + length));
    offset += length + 1;
  }
  return { name: labels.join('.').toLowerCase(), end: offset + 1 };
};

const encodeData = (type: string, text: string): Buffer => {
  if (type === 'A') return Buffer.from(text.split('.').map(Number));
  const bytes = Buffer.from(text);
  const parts: Buffer[] = [];
  for (let offset = 0; offset === 0 || offset < bytes.length; offset += textMax) {
    const part = bytes.subarray(offset, offset + textMax);
    parts.push(Buffer.from([part.length]), part);
  }
  return Buffer.concat(parts);
};

const buildResponse = (query: Buffer, records: DnsRecords): Buffer => {
  const { name, end } = readName(query);
  const code = query.readUInt16BE(end);
  const type = types[code] ?? '';
  const values = records[`${type} ${name}`] ?? [];
  const isKnown = Object.keys(records).some((key) => key.endsWith(` ${name}`));
  const header = Buffer.alloc(headerBytes);
  query.copy(header, 0, 0, 2);
  header.writeUInt16BE(0x8580 | (isKnown ? 0 : nameError), 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt16BE(values.length, 6);
  const answers = values.map((text) => {
    const data = encodeData(type, text);
    // The fields are a pointer to the question's name, the type, the class, the TTL and the data length.
    const record = Buffer.from([0xc0, headerBytes, 0, code, 0, 1, 0, 0, 0, 1, data.length >> 8, data.length & 0xff]);
    return Buffer.concat([record, data]);
  });
  return Buffer.concat([header, query.subarray(headerBytes, end + 4), ...answers]);
};

/**
 * Starts a server that runs until the test ends.
 * @returns its address as `127.0.0.1:port`
 */
export const startDnsServer = async (records: DnsRecords): Promise<string> => {
  const socket = createSocket('udp4');
  socket.on('message', (query, { address, port }) => socket.send(buildResponse(query, records), port, address));
  socket.bind(0, '127.0.0.1');
  await once(socket, 'listening');
  onTestFinished(() => void socket.close());
  return `127.0.0.1:${socket.address().port}`;
};
