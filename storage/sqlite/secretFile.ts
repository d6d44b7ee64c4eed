/**
 * Keeps a store's secrets in the file `<store>-secrets`, outside SQLite, whose log and free pages retain old values.
 * Each record has its own 4 KiB block and is overwritten in place. Erasing one therefore needs no free space, and a
 * power cut during a write cannot damage another record.
 */
import type { SecretRecords } from '../store.ts';
import { BulkFile } from './bulkFile.ts';

const blockBytes = 4_096;

const toBlock = (record: Uint8Array): Uint8Array => {
  const block = new Uint8Array(blockBytes);
  block.set(record);
  return block;
};

export class SecretFile implements SecretRecords {
  readonly #file: BulkFile;

  /** The file is created by the first write. */
  constructor(path: string) {
    this.#file = new BulkFile(path);
  }

  read(index: number): Uint8Array | undefined {
    const block = this.#file.read(index * blockBytes, blockBytes);
    return block.length === 0 ? undefined : block;
  }

  write(firstIndex: number, records: readonly Uint8Array[]): void {
    this.#file.write(firstIndex * blockBytes, records.map(toBlock));
  }

  close(): void {
    this.#file.close();
  }
}
