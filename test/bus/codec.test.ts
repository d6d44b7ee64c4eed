/** Tests that JSON and CBOR payloads round-trip, and that untrusted bytes can only cause a typed error. */
import { Encoder } from 'cbor-x';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Format } from '../../bus/bus.ts';
import { decodeCbor, decodeFrame, encodeCbor, encodeCborArray, encodePayload, frameFormat } from '../../bus/codec.ts';
import { IsochronError } from '../../protocol/errors.ts';

const bytesOf = (data: string | Uint8Array): Uint8Array =>
  typeof data === 'string' ? new TextEncoder().encode(data) : data;
const hex = (text: string): Uint8Array => Uint8Array.from(text.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
const code = (expected: string) => expect.objectContaining({ code: expected });

const values = fc.letrec((tie) => ({
  value: fc.oneof(
    { depthSize: 'small' },
    fc.string({ unit: 'grapheme' }),
    // Adding 0 normalises -0, because neither format preserves the sign of zero.
    fc.double({ noNaN: true, noDefaultInfinity: true }).map((number) => number + 0),
    fc.maxSafeInteger(),
    fc.boolean(),
    fc.constant(null),
    tie('list'),
    tie('record'),
  ),
  list: fc.array(tie('value'), { maxLength: 5 }),
  // `__proto__` is excluded, because objects do not treat it as an ordinary key.
  record: fc.dictionary(
    fc.string().filter((key) => key !== '__proto__'),
    tie('value'),
    { maxKeys: 5, noNullPrototype: true },
  ),
})).value;

const formatOf = (data: Uint8Array, contentType: string | undefined) => frameFormat({ data }, contentType);
const decodePayload = (data: Uint8Array, format: Format) => decodeFrame({ data }, format);

describe('payloads', () => {
  it('JSON round-trips with or without the content type header', () => {
    fc.assert(
      fc.property(values, (value) => {
        const { data, contentType } = encodePayload(value);
        const bytes = bytesOf(data);
        expect(decodePayload(bytes, formatOf(bytes, contentType))).toEqual(JSON.parse(JSON.stringify(value)));
      }),
    );
  });

  it('CBOR round-trips, including bytes, without the content type header', () => {
    fc.assert(
      fc.property(
        fc.dictionary(
          fc.string().filter((key) => key !== '__proto__'),
          fc.oneof(values, fc.uint8Array()),
          { noNullPrototype: true },
        ),
        (value) => {
          const bytes = bytesOf(encodePayload(value, 'cbor').data);
          expect(formatOf(bytes, undefined)).toBe('cbor');
          expect(decodePayload(bytes, 'cbor')).toEqual(value);
        },
      ),
    );
  });

  it('validation either accepts our own CBOR or throws a typed error', () => {
    fc.assert(
      fc.property(fc.anything({ withBigInt: true, maxDepth: 4 }), (value) => {
        let encoded: Uint8Array;
        try {
          encoded = encodeCbor(value);
        } catch {
          return;
        }
        try {
          decodeCbor(encoded);
        } catch (error) {
          // Bigints beyond 64 bits and other unusual values need tags, which the bus does not support.
          expect(error).toEqual(code('PAYLOAD_MALFORMED'));
        }
      }),
    );
  });

  it('listCbor builds a valid array of any length from encoded items', { tags: 'slow' }, () => {
    for (const length of [0, 1, 23, 24, 255, 256, 65_535, 65_536]) {
      const list = Array.from({ length }, (_, i) => String(i));
      expect((decodeCbor(encodeCborArray(list.map(encodeCbor))) as string[]).join()).toBe(list.join());
    }
  });

  it('JSON encodes nested bytes as lower-case hex and respects toJSON', () => {
    const when = new Date(0);
    expect(encodePayload({ a: [Uint8Array.of(0xab, 1)], b: { c: Uint8Array.of() }, when })).toMatchObject({
      data: '{"a":["ab01"],"b":{"c":""},"when":"1970-01-01T00:00:00.000Z"}',
    });
  });

  it('a value that the format cannot represent is rejected', () => {
    const loop: { self?: unknown } = {};
    loop.self = loop;
    for (const value of [loop, { n: 1n }, () => 1, Symbol('x')])
      expect(() => encodePayload(value)).toThrow(code('PAYLOAD_UNENCODABLE'));
    expect(() => encodePayload(loop, 'cbor')).toThrow(code('PAYLOAD_UNENCODABLE'));
  });

  it('the content type selects the format, ignoring parameters and case', () => {
    expect(formatOf(Uint8Array.of(), ' Application/CBOR ; x=y')).toBe('cbor');
    expect(formatOf(Uint8Array.of(), 'application/vnd.isochron.tlv')).toBe('tlv');
    expect(formatOf(Uint8Array.of(0x5b), '')).toBe('json');
    expect(formatOf(Uint8Array.of(0x22), undefined)).toBe('cbor');
    expect(() => formatOf(Uint8Array.of(), 'application/xml')).toThrow(code('FORMAT_UNSUPPORTED'));
  });

  it('a decoded TLV payload is a copy of the network buffer', () => {
    const chunk = Buffer.from([0, 1, 2, 3]);
    const kept = decodePayload(chunk.subarray(1, 3), 'tlv') as Uint8Array;
    chunk.fill(9);
    expect(kept).toEqual(Uint8Array.of(1, 2));
    expect(kept.buffer.byteLength).toBe(2);
  });
});

describe('untrusted bytes', () => {
  it('random bytes cause only a typed error in every format', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), fc.constantFrom('json', 'cbor', 'tlv'), (bytes, format) => {
        try {
          decodePayload(bytes, format as 'json');
        } catch (error) {
          expect(error).toBeInstanceOf(IsochronError);
          expect(error).toEqual(code('PAYLOAD_MALFORMED'));
        }
      }),
      { numRuns: 200 },
    );
  });

  it('corrupted or truncated CBOR causes only a typed error', () => {
    const valid = new Encoder({ useRecords: false, tagUint8Array: false }).encode({
      list: [1, 'two', { three: Uint8Array.of(3) }],
      big: 2 ** 40,
      f: 1.5,
    });
    fc.assert(
      fc.property(fc.nat(valid.length - 1), fc.nat(255), fc.boolean(), (at, byte, cut) => {
        const bytes = cut ? valid.subarray(0, at) : Uint8Array.from(valid, (old, i) => (i === at ? byte : old));
        try {
          decodePayload(bytes, 'cbor');
        } catch (error) {
          expect(error).toEqual(code('PAYLOAD_MALFORMED'));
        }
      }),
      { numRuns: 200 },
    );
  });

  it.each([
    ['an empty array that claims 2^32 - 1 items', '9affffffff', 0],
    ['an empty map that claims 2^64 - 1 entries', 'bbffffffffffffffff', 0],
    ['a string longer than the message', '7900ff61', 0],
    ['a truncated integer', '1901', 0],
    ['bytes after the value', 'a000', 1],
    ['a reserved length', '1c', 0],
    ['a tag', 'c11a514b67b0', 0],
    ['a private tag of cbor-x in an array', '81d8698101', 1],
    ['a map key that is not text', 'a10102', 1],
    ['a break outside an indefinite item', 'ff', 0],
    ['an indefinite array without an end', '9f01', 2],
    ['bytes in chunks', '5f4101420203ff', 0],
    ['text in chunks', 'a17f6161ff00', 1],
    ['65 nested arrays', `${'81'.repeat(66)}00`, 65],
  ])('reports the offset of the error for %s', (_, text, offset) => {
    expect(() => decodePayload(hex(text), 'cbor')).toThrow(
      expect.objectContaining({ code: 'PAYLOAD_MALFORMED', details: { format: 'cbor', offset } }),
    );
  });

  it.each([
    ['a16174c11a65920080', 'cbor: tag 1 is not supported: send a date as Unix milliseconds'],
    ['a16174c249010000000000000000', 'cbor: tag 2 is not supported: integers must fit in 64 bits'],
    ['a16174d8255000000000000000000000000000000005', 'cbor: tag 37 is not supported'],
    ['a10102', 'cbor: map keys must be text'],
    ['a17f6161ff00', 'cbor: indefinite-length strings are not supported'],
  ])('explains why %s is rejected', (text, message) => {
    expect(() => decodePayload(hex(text), 'cbor')).toThrow(message);
  });

  it.each([
    ['a0', {}],
    ['9f0102ff', [1, 2]],
    ['bf616101ff', { a: 1 }],
    ['1b0020000000000001', 2n ** 53n + 1n],
    ['f97e00', Number.NaN],
    // Python (cbor2) and Go (fxamacker/cbor) write Unix times in milliseconds as 8-byte integers.
    ['a161741b0000018bcfe56800', { t: 1_700_000_000_000 }],
    ['821b0000000100000000813b0000000100000000', [2 ** 32, [-(2 ** 32) - 1]]],
    ['821b001fffffffffffff3b001ffffffffffffe', [Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER]],
    ['821b00200000000000003b001fffffffffffff', [2n ** 53n, -(2n ** 53n)]],
    ['821b0000018bcfe568004101', [1_700_000_000_000, Uint8Array.of(1)]],
    ['a16174fb4014000000000000', { t: 5 }],
    ['820af6', [10, null]],
    [`${'81'.repeat(64)}00`, expect.anything()],
  ])('decodes the valid CBOR %s', (text, value) => {
    expect(decodePayload(hex(text), 'cbor')).toEqual(value);
  });

  it('a payload cannot pollute a prototype', () => {
    for (const bytes of [
      new TextEncoder().encode('{"__proto__":{"polluted":1}}'),
      hex('a1695f5f70726f746f5f5fa168706f6c6c7574656401'),
    ]) {
      const value = decodePayload(bytes, formatOf(bytes, undefined)) as object;
      expect(Object.getPrototypeOf(value)).toBe(Object.prototype);
      expect(({} as { polluted?: number }).polluted).toBeUndefined();
    }
  });
});
