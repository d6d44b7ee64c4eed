/** Tests that bytes and timestamps have exactly one text form. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  BytesTextError,
  concatBytes,
  fromBase64,
  fromHex,
  fromUtf8,
  toBase64,
  toHex,
  u32Bytes,
  utf8,
} from '../../protocol/bytes.ts';
import { formatRfc3339Nano, parseRfc3339Nano, TimeTextError } from '../../protocol/membership/envelope.ts';

describe('hex and base64', () => {
  it('match Buffer and round-trip', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
        expect(toHex(bytes)).toBe(Buffer.from(bytes).toString('hex'));
        expect(toBase64(bytes)).toBe(Buffer.from(bytes).toString('base64'));
        expect(fromHex(toHex(bytes))).toEqual(bytes);
        expect(fromBase64(toBase64(bytes))).toEqual(bytes);
      }),
    );
  });

  it('reject every non-canonical form with the field', () => {
    for (const text of ['0G', 'AB', '0', '0x', 'é0'])
      expect(() => fromHex(text, undefined, 'key')).toThrow(expect.objectContaining({ details: { field: 'key' } }));
    expect(() => fromHex('0011', 1)).toThrow(BytesTextError);
    for (const text of [
      'A',
      'AA',
      'AAA',
      'AA==\n',
      'AB==',
      'AAB=',
      '=AAA',
      'A===',
      'A=A=',
      'AA-_',
      ' AAA',
      'AAAé',
      '====',
    ]) {
      expect(() => fromBase64(text, 'payload')).toThrow(BytesTextError);
    }
  });

  it('base64 decoding accepts only what Buffer would encode', () => {
    fc.assert(
      fc.property(fc.string({ maxLength: 24 }), (text) => {
        try {
          expect(Buffer.from(fromBase64(text)).toString('base64')).toBe(text);
        } catch (error) {
          expect(error).toBeInstanceOf(BytesTextError);
        }
      }),
      { numRuns: 200 },
    );
  });

  it('UTF-8 encoding matches Buffer for any text', () => {
    fc.assert(
      fc.property(fc.string({ unit: 'binary', maxLength: 100 }), (text) => {
        expect(utf8(text)).toEqual(new Uint8Array(Buffer.from(text)));
      }),
    );
  });

  it('invalid UTF-8 is rejected', () => {
    expect(fromUtf8(utf8('时间'))).toBe('时间');
    expect(() => fromUtf8(Uint8Array.of(0xff))).toThrow(BytesTextError);
    expect(concatBytes(u32Bytes(0xffff_fffe), utf8('a'))).toEqual(Uint8Array.of(255, 255, 255, 254, 97));
  });
});

describe('RFC3339Nano', () => {
  it('compares by time with nanosecond precision', () => {
    expect(parseRfc3339Nano('2025-11-19T08:30:00.5Z')).toBeGreaterThan(parseRfc3339Nano('2025-11-19T08:30:00Z'));
    const [a, b] = ['2025-11-19T08:30:00.123456788Z', '2025-11-19T08:30:00.123456789Z'].map((text) =>
      parseRfc3339Nano(text),
    );
    expect((b ?? 0n) - (a ?? 0n)).toBe(1n);
  });

  it('round-trips and omits trailing zeros', () => {
    fc.assert(
      fc.property(fc.bigInt({ min: -62_000_000_000_000_000_000n, max: 253_402_300_799_999_999_999n }), (timeNs) => {
        expect(parseRfc3339Nano(formatRfc3339Nano(timeNs))).toBe(timeNs);
      }),
    );
    expect(formatRfc3339Nano(0n)).toBe('1970-01-01T00:00:00Z');
    expect(formatRfc3339Nano(1_500_000_000n)).toBe('1970-01-01T00:00:01.5Z');
    expect(formatRfc3339Nano(-1n)).toBe('1969-12-31T23:59:59.999999999Z');
    expect(() => formatRfc3339Nano(253_402_300_800_000_000_000n)).toThrow(TimeTextError);
    expect(() => formatRfc3339Nano(10n ** 30n)).toThrow(TimeTextError);
  });

  it.each([
    '',
    '2025-11-19',
    '2025-11-19T08:30:00',
    '2025-11-19T08:30:00+00:00',
    '2025-11-19t08:30:00z',
    '2025-02-30T00:00:00Z',
    '2025-13-01T00:00:00Z',
    '2025-11-19T24:00:00Z',
    '2025-11-19T23:59:60Z',
    '2025-11-19T08:30:00.Z',
    '2025-11-19T08:30:00.1234567891Z',
    ' 2025-11-19T08:30:00Z',
  ])('rejects "%s"', (text) => {
    expect(() => parseRfc3339Nano(text, 'issued_at')).toThrow(TimeTextError);
  });
});
