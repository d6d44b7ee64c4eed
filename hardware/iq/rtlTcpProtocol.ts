/** The rtl_tcp protocol: the server's header and the client's commands (osmocom rtl-sdr, `src/rtl_tcp.c`). */

import { SourceError } from '../ports.ts';

export const rtlTcpHeaderBytes = 12;
/** The first four bytes of the header, which spell "RTL0". */
const headerMagic = 0x52544c30;

interface Tuner {
  readonly name: string;
  /** The supported gains in tenths of a dB, as `rtlsdr_get_tuner_gains` lists them. */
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

export interface RtlHeader {
  readonly tuner: string;
  /** Supported gains in dB, ascending. Empty if the server's list differs from librtlsdr's. */
  readonly gainsDb: readonly number[];
}

/** @throws SourceError if the bytes are not from rtl_tcp */
export const parseHeader = (bytes: Uint8Array): RtlHeader => {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length < rtlTcpHeaderBytes || view.getUint32(0) !== headerMagic) {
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
const frequencyHzMax = 2 ** 32 - 1;

export const setFrequency = (hz: number): Setting<number> => {
  const value = Math.round(hz);
  if (!(value >= 0 && value <= frequencyHzMax))
    throw invalidOptionError('centerHz', `${hz} Hz: rtl_tcp accepts 0 to ${frequencyHzMax}`);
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
  const manualGainCommand = encodeCommand('gainMode', 1);
  if (gainsDb.length === 0)
    return { commands: [manualGainCommand, encodeCommand('gain', Math.round(10 * db) >>> 0)], value: db };
  const distances = gainsDb.map((gain) => Math.abs(gain - db));
  const index = distances.indexOf(Math.min(...distances));
  return { commands: [manualGainCommand, encodeCommand('gainIndex', index)], value: gainsDb[index] };
};
