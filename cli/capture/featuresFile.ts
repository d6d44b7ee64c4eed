/**
 * Implements `capture --out`, which writes a CBOR sequence of windows. A window holds the amplitudes averaged over
 * several consecutive frames from one sender.
 */
import { closeSync, openSync, readSync, statSync, writeSync } from 'node:fs';
import { Encoder } from 'cbor-x';
import { refuseOverwriteError } from '../../cluster/files/read.ts';
import type { ChannelWindow } from '../../hardware/csi/amplitudes.ts';
import type { SenderStats } from './tally.ts';

const featuresFileType = 'isochron.features';
const featuresVersion = 1;

/** A description that is embedded in the file, for readers who do not have the documentation. */
const formatDescription =
  'CBOR sequence (RFC 8742): this header, then one item per window of six frames. amplitudes: little-endian float32 (RFC 8746, tag 85), indexed by receiver, transmitter and tone, with tone varying fastest; normalised to a mean square of 1 per antenna pair. usable: 1 where measured. tones: subcarrier index, where 0 is the carrier. timeUs: device clock.';

/** The file type marker appears within this many bytes of the start. */
const headerBytes = 64;

/**
 * Prevents a capture from being overwritten by mistake.
 * @param marker text that identifies a file written by `capture`
 * @throws FileError
 */
export const guardAgainstOverwrite = (file: string, marker = featuresFileType, option = '--out'): void => {
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined || !stats.isFile() || stats.size === 0) return;
  const header = Buffer.alloc(headerBytes);
  const fd = openSync(file, 'r');
  readSync(fd, header);
  closeSync(fd);
  if (!header.includes(marker)) throw refuseOverwriteError(file, option);
};

export class FeaturesFile {
  readonly #encoder = new Encoder({
    useRecords: false,
    mapsAsObjects: true,
    tagUint8Array: false,
    variableMapSize: true,
  });
  readonly #fd: number;
  #isOpen = true;
  windowCount = 0;

  /** @throws FileError if the file has other content, or the system error if it cannot be written */
  constructor(file: string, origin: { readonly source: string; readonly format: string }) {
    guardAgainstOverwrite(file);
    this.#fd = openSync(file, 'w');
    this.#write({ type: featuresFileType, version: featuresVersion, ...origin, note: formatDescription });
  }

  add({ name, last, snr }: SenderStats, { usable, values }: ChannelWindow): void {
    if (!this.#isOpen) return;
    this.#write({
      sender: name === '-' ? null : name,
      timeUs: last.timeUs ?? null,
      receivers: last.receivers,
      transmitters: last.transmitters,
      // Nexmon firmware sends a separate frame for each radio core and spatial stream, so the window records both.
      ...(last.details.core === undefined ? {} : { core: last.details.core, stream: last.details.stream }),
      snrDb: snr.value,
      tones: [...last.tones],
      usable,
      amplitudes: values,
    });
    this.windowCount++;
  }

  close(): void {
    if (this.#isOpen) closeSync(this.#fd);
    this.#isOpen = false;
  }

  #write(item: object): void {
    writeSync(this.#fd, this.#encoder.encode(item));
  }
}
