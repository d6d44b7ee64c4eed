/** Reads the state of JetStream's metadata Raft group from a nats-server's store directory. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { secretFile, writeFileAtomic } from '../../files/write.ts';

const metaPath = (store: string, ...parts: readonly string[]): string =>
  join(store, 'jetstream', '$SYS', '_js_', '_meta_', ...parts);

/**
 * Whether the server that uses this store directory considers itself a JetStream peer. nats-server deletes the `_meta_`
 * directory when it learns of its removal. A server that was unreachable at that time may never learn of it.
 */
export const isJetStreamPeer = (store: string): boolean => existsSync(metaPath(store));

const listFiles = (directory: string): readonly string[] =>
  existsSync(directory) ? readdirSync(directory).map((name) => join(directory, name)) : [];

/** Whether the server has ever received a log entry or a snapshot from a leader. */
export const hasRaftLog = (store: string): boolean =>
  [
    ...listFiles(metaPath(store, 'msgs')).filter((file) => file.endsWith('.blk')),
    ...listFiles(metaPath(store, 'snapshots')),
  ].some((file) => statSync(file, { throwIfNoEntry: false })?.size !== 0);

/** Whether the server counts this peer towards its quorum. Without a leader, no request reveals the peers. */
export const listsPeer = (store: string, id: string): boolean => {
  const file = metaPath(store, 'peers.idx');
  return existsSync(file) && readFileSync(file).includes(id);
};

const admissionPath = (store: string): string => join(store, 'admitted');

/**
 * Whether a server that joins an existing cluster may run JetStream. Until `admit` writes the marker file, it must
 * not, because two empty servers could elect each other.
 */
export const isAdmitted = (store: string): boolean => existsSync(admissionPath(store)) || hasRaftLog(store);

export const admit = (store: string): void => {
  mkdirSync(store, { recursive: true, mode: 0o700 });
  writeFileAtomic(secretFile(admissionPath(store), ''));
};

export const withdrawAdmission = (store: string): void => rmSync(admissionPath(store), { force: true });
