/** Explains why `capture` found no frames, and suggests a fix. */
import { shellQuote } from '../../cluster/commandText.ts';
import { positiveRssiReason } from '../../hardware/csi/consistency.ts';
import { amplitudesOnlyReason, columnsMissingReason, listTruncatedReason } from '../../hardware/csi/formats/esp32.ts';
import {
  chipChangedReason,
  chipMismatchReason,
  unknownCoreReason,
  unknownHeaderReason,
} from '../../hardware/csi/formats/nexmon.ts';
import type { CsiSource } from '../../hardware/ports.ts';
import { macWithColons } from '../../protocol/mac.ts';
import { formatCount } from '../render/text.ts';
import type { FrameFilter } from './input.ts';

interface CaptureRequest {
  /** The source as the user typed it. */
  readonly name: string;
  readonly source: CsiSource;
  readonly filter: FrameFilter | undefined;
  readonly sender: string | undefined;
  /** The other senders whose frames were received. */
  readonly otherSenders: ReadonlySet<string>;
}

const modifiedFirmwareHint = (): string =>
  'the headers do not match the nexmon_csi layout, so they were probably written by modified firmware; use the reader that comes with that firmware';

/** Advice for each reason why frames were counted as damaged. */
const adviceByErrorReason: Readonly<Record<string, (name: string) => string>> = {
  distorted: (name) =>
    `the frames were distorted by echoes, a second station, or a wrong sample type or rate. To see them, run: isochron capture ${shellQuote(`${name}${name.includes('?') ? '&' : '?'}correlation=0`)}`,
  [amplitudesOnlyReason]: () => 'the file contains derived amplitudes or phases; use the original ESP32 log',
  [columnsMissingReason]: () =>
    "the columns do not match any known tool's output; add a header line, such as type,mac,rssi,channel,local_timestamp,len,data",
  [listTruncatedReason]: () =>
    'NumPy has shortened the lists to "..."; use the original log, or save it again after numpy.set_printoptions(threshold=sys.maxsize)',
  'tones are missing': () => 'the packets were truncated; record with tcpdump -s 0',
  'the secondary channel is missing': () => 'the lines have no secondary_channel column; use the original ESP32 log',
  [positiveRssiReason]: () =>
    'the RSSI is positive, so the fields are not where this format expects them; modified firmware or a script has probably changed the layout',
  [chipChangedReason]: modifiedFirmwareHint,
  [chipMismatchReason]: modifiedFirmwareHint,
  [unknownCoreReason]: modifiedFirmwareHint,
  [unknownHeaderReason]: modifiedFirmwareHint,
  truncated: () => 'the file is truncated in its first record; copy it again',
};

const explainFilteredOut = ({ filter, sender, source, otherSenders }: CaptureRequest): string => {
  const { counts, format } = source;
  if (filter !== undefined && filter.unknownFields.size > 0)
    return `--only: no frame has '${[...filter.unknownFields].join("', '")}'; the available fields are ${[...filter.knownFields, 'sender', 'channel', 'bandwidthMhz'].join(', ')}`;
  if (sender === undefined || (filter !== undefined && otherSenders.size === 0))
    return `none of ${formatCount(counts.frames, 'frame')} matches --only`;
  const senders = [...otherSenders].map(macWithColons).join(', ');
  return senders === ''
    ? `no frame from ${macWithColons(sender)}: captures in this format (${format}) do not record the sender`
    : `no frame from ${macWithColons(sender)}; senders found: ${senders}`;
};

export const explainNoFrames = (request: CaptureRequest): string => {
  const { name, source } = request;
  const { counts, format } = source;
  if (counts.frames > 0) return explainFilteredOut(request);
  const [mostFrequentReason] = Object.entries(counts.damaged).sort(([, a], [, b]) => b - a);
  const remedy = source.problem ?? adviceByErrorReason[mostFrequentReason?.[0] ?? '']?.(name);
  if (remedy !== undefined) return `no frame with channel data: ${remedy}`;
  if (format === 'nexmon' && counts.others > 0)
    return 'no frame with channel data: only Nexmon packets to UDP port 5500 contain it';
  if (format === 'esp32' && mostFrequentReason === undefined)
    return 'no frame with channel data: the log has a header but no packets. Is the chip collecting CSI, and is a station transmitting?';
  if (source.explainNoFrames !== undefined) return `no frame with channel data: ${source.explainNoFrames()}`;
  return 'no frame with channel data';
};
