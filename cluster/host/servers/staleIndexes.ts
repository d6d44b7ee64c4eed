/**
 * Keeps nats-server from trusting an outdated stream index after a power cut.
 *
 * The server accepts an index whose checksum equals the last bytes of the newest message file (see the recovery in its
 * filestore.go). That checksum is zero if the stream was indexed while empty, and a power cut can leave zeros at the
 * end of a file. The server would then ignore all messages in the file. Without an index, it reads them.
 */
import { closeSync, existsSync, fstatSync, openSync, readdirSync, readSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';

const checksumBytes = 8;

const endsWithZeros = (file: string): boolean => {
  const descriptor = openSync(file, 'r');
  try {
    const position = fstatSync(descriptor).size - checksumBytes;
    if (position < 0) return false;
    const tail = Buffer.alloc(checksumBytes);
    readSync(descriptor, tail, { position });
    return tail.every((byte) => byte === 0);
  } finally {
    closeSync(descriptor);
  }
};

/** Deletes the index of each stream and Raft log that has such a file. Call it before the server starts. */
export const removeStaleIndexes = (storeDirectory: string): void => {
  const root = join(storeDirectory, 'jetstream');
  if (!existsSync(root)) return;
  for (const path of readdirSync(root, { recursive: true, encoding: 'utf8' }))
    if (path.endsWith('.blk') && endsWithZeros(join(root, path)))
      rmSync(join(root, dirname(path), 'index.db'), { force: true });
};
