/**
 * The format of a request table that is entirely in the actor's record, which releases 0.4 and 0.5 read. Short tables,
 * backups and storage without pages use it. It stores the rows (requestRow.ts) column by column.
 */
import {
  bytesMatch,
  copyBytes,
  fingerprintOffset,
  hashBytes,
  readNumber,
  rowBytes,
  tagBytes,
  tagOffset,
} from './requestRow.ts';

/** The size of an item in the `outcomes` column: the hash of the request id, and the outcome code. */
const outcomeBytes = fingerprintOffset;
/** The size of an item in the `details` column: the event's fingerprint, and the reply length. */
const detailBytes = tagOffset - fingerprintOffset;
export const inlineRowBytes = outcomeBytes + detailBytes;
/** The size of a run length. Scope tags are run-length encoded, because most actors have one caller. */
const runLengthBytes = 2;
const runLengthEntryBytes = tagBytes + runLengthBytes;

/**
 * The optional columns of the table. `lastHash` identifies the last request that they cover, because release 0.4
 * appends requests without updating them. Release 0.5 omits `tagRuns`.
 */
type InlineDetails = readonly [
  lastHash: Uint8Array,
  details: Uint8Array,
  replies: Uint8Array,
  ...tagRuns: Uint8Array[],
];

export interface InlineTable {
  readonly outcomes: Uint8Array;
  readonly details: InlineDetails | undefined;
}

interface TableBytes {
  readonly rows: Uint8Array;
  readonly replies: Uint8Array;
}

export const encodeInline = ({ rows, replies }: TableBytes): InlineTable => {
  const count = rows.length / rowBytes;
  const outcomes = Buffer.allocUnsafe(count * outcomeBytes);
  const details = Buffer.allocUnsafe(count * detailBytes);
  const tagRuns = Buffer.allocUnsafe(count * runLengthEntryBytes);
  let runsEndOffset = 0;
  let runLength = 0;
  for (let index = 0; index < count; index++) {
    const row = index * rowBytes;
    copyBytes(rows, row, outcomes, index * outcomeBytes, outcomeBytes);
    copyBytes(rows, row + fingerprintOffset, details, index * detailBytes, detailBytes);
    runLength++;
    const tag = row + tagOffset;
    if (index + 1 < count && bytesMatch(rows, tag, rows, tag + rowBytes, tagBytes)) continue;
    copyBytes(rows, tag, tagRuns, runsEndOffset, tagBytes);
    runsEndOffset = tagRuns.writeUInt16BE(runLength, runsEndOffset + tagBytes);
    runLength = 0;
  }
  const lastHash = rows.subarray(-rowBytes, hashBytes - rowBytes);
  return { outcomes, details: [lastHash, details, replies, tagRuns.subarray(0, runsEndOffset)] };
};

export const decodeInline = ({ outcomes, details: storedDetails }: InlineTable): TableBytes => {
  const empty = new Uint8Array();
  const [lastHash = empty, details = empty, replies = empty, tagRuns = empty] = storedDetails ?? [];
  const count = outcomes.length / outcomeBytes;
  const rows = new Uint8Array(count * rowBytes);
  /** The index after the last row with details. */
  let detailsEnd = 0;
  for (let index = 0; index < count; index++) {
    copyBytes(outcomes, index * outcomeBytes, rows, index * rowBytes, outcomeBytes);
    if (bytesMatch(rows, index * rowBytes, lastHash, 0, hashBytes)) detailsEnd = index + 1;
  }
  const detailsStart = detailsEnd - details.length / detailBytes;
  for (let index = Math.max(0, detailsStart); index < detailsEnd; index++)
    copyBytes(details, (index - detailsStart) * detailBytes, rows, index * rowBytes + fingerprintOffset, detailBytes);
  if (detailsEnd === count) expandScopeTags(rows, tagRuns);
  return { rows, replies: detailsEnd === 0 ? empty : replies };
};

/**
 * Expands the run-length encoded scope tags into the rows. It starts at the newest row, because old rows may have no
 * tag.
 */
const expandScopeTags = (rows: Uint8Array, tagRuns: Uint8Array): void => {
  let row = rows.length;
  for (let run = tagRuns.length - runLengthEntryBytes; run >= 0; run -= runLengthEntryBytes)
    for (let remaining = readNumber(tagRuns, run + tagBytes, runLengthBytes); remaining > 0 && row > 0; remaining--) {
      row -= rowBytes;
      copyBytes(tagRuns, run, rows, row + tagOffset, tagBytes);
    }
};
