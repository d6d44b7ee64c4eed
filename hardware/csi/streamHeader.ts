/**
 * Resumes a live stream after its header. The writer of a pipe or serial port sends the header only once, so a reader
 * that reopens the stream needs the copy that an earlier reader saved.
 */
import type { ParsedRecord } from './records.ts';

/** Storage for the header of one live stream. */
export interface HeaderStore {
  load(): Uint8Array | undefined;
  save(header: Uint8Array): void;
}

/** Maximum size of a saved header. Real headers have a few hundred bytes. */
const headerBytesMax = 65_536;

/** Receives each record that later records depend on, with its bytes. */
export type HeaderListener = (part: NonNullable<ParsedRecord['headerPart']>, bytes: Uint8Array) => void;

/** Returns a listener that saves the stream's header whenever it changes. */
export const saveHeadersTo = (store: HeaderStore): HeaderListener => {
  let header = store.load() ?? new Uint8Array();
  return (part, bytes) => {
    const updatedHeader = Buffer.concat(part === 'first' ? [bytes] : [header, bytes]);
    if (updatedHeader.length > headerBytesMax || updatedHeader.equals(header)) return;
    header = new Uint8Array(updatedHeader);
    store.save(header);
  };
};
