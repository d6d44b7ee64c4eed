/**
 * The peer-to-peer content protocol. Replicas that are online at the same time exchange blobs directly on a LAN, or
 * otherwise through NATS request/reply, which stores nothing. A blob is a small file, or one 4 MB piece or the piece
 * list of a large one. Over NATS it is transferred in 128 kB parts. A `region` is the name of a replica.
 */

import { createInbox, errors, type Msg, type NatsConnection } from 'nats';
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { inboxPrefixOf } from '../../storage/jetstream/connection.ts';
import { acquirePieceBuffer, blobBytesMax, partBytes, pieceBytes, releasePieceBuffer } from '../messages/content.ts';
import { peerInbox } from '../messages/hosting.ts';
import type { LanPeers, PeerListener } from './lanTransfer.ts';
import { hashPart, mapConcurrently, partOffsets } from './natsBlobStore.ts';
import type { TransferWindow } from './transferWindow.ts';

/** The statuses that a peer reports while it downloads an offered file, with their spellings on the wire. */
const statusCommands = { pieceReceived: 'works', completed: 'took', ignored: 'ignored', failed: 'left' } as const;
export type PeerTransferStatus = keyof typeof statusCommands;

export const encodeStatusReport = (status: PeerTransferStatus, hash: string, region: string): string =>
  `${statusCommands[status]} ${hash} ${region}`;

/** Provides blobs to peers and receives their status reports. */
export interface PeerSource {
  readBlob(hash: string): Uint8Array | undefined;
  onStatus(region: string, hash: string, status: PeerTransferStatus): void;
}

/** Number of parts per reply. NATS limits messages to 1 MB by default. */
const partsPerReply = 4;
const timeoutMs = 5_000;
/** Number of cached pieces. A peer that requests one part of a piece usually requests the others next. */
const cachedPiecesMax = 8;

const emptyReply = new Uint8Array();
const lanEndpointRequest = utf8('near');

/**
 * Handles one space-separated request. `about NAME` returns the length, `sums NAME` adds a hash of each part, and
 * `parts NAME FROM TO` returns data. `near` returns the LAN endpoint, and a status such as `took NAME REGION` reports
 * progress.
 */
type CommandHandler = (name: string, from: string, to: string) => Uint8Array;

export const peerRequestHandler = (
  peerSource: PeerSource,
  peerListener?: Pick<PeerListener, 'open'>,
): ((message: Pick<Msg, 'data' | 'respond'>) => void) => {
  const pieceCache = new Map<string, Uint8Array>();
  const loadPiece = (name: string): Uint8Array | undefined => {
    const piece = pieceCache.get(name) ?? peerSource.readBlob(name);
    if (piece !== undefined) pieceCache.set(name, piece);
    for (const [oldestName, oldestPiece] of pieceCache) {
      if (pieceCache.size <= cachedPiecesMax) break;
      pieceCache.delete(oldestName);
      // Release the buffer in a microtask, after nats.js has copied this tick's replies.
      void Promise.resolve(oldestPiece).then(releasePieceBuffer);
    }
    return piece;
  };
  const statusHandler =
    (status: PeerTransferStatus): CommandHandler =>
    (name, region) => {
      peerSource.onStatus(region, name, status);
      return emptyReply;
    };
  const handlers: Readonly<Record<string, CommandHandler>> = {
    about: (name) => utf8(String(loadPiece(name)?.length ?? '')),
    sums: (name) => {
      const piece = loadPiece(name);
      return utf8(
        piece === undefined
          ? ''
          : [piece.length, ...partOffsets(piece.length).map((offset) => hashPart(piece, offset))].join(' '),
      );
    },
    parts: (name, from, to) =>
      loadPiece(name)?.subarray(Number(from) * partBytes, Number(to) * partBytes) ?? emptyReply,
    [statusCommands.pieceReceived]: statusHandler('pieceReceived'),
    [statusCommands.completed]: statusHandler('completed'),
    [statusCommands.ignored]: statusHandler('ignored'),
    [statusCommands.failed]: statusHandler('failed'),
  };
  const replyTo = (data: Uint8Array): Uint8Array => {
    try {
      const [command = '', name = '', from = '', to = ''] = fromUtf8(data).split(' ');
      return (Object.hasOwn(handlers, command) && handlers[command]?.(name, from, to)) || emptyReply;
    } catch {
      // An exception here would close the connection. A peer that gets an empty reply falls back to the server.
      return emptyReply;
    }
  };
  return (message) => {
    if (peerListener === undefined || Buffer.compare(message.data, lanEndpointRequest) !== 0)
      message.respond(replyTo(message.data));
    else
      void peerListener.open().then(
        (endpoint) => message.respond(utf8(endpoint)),
        () => message.respond(emptyReply),
      );
  };
};

/**
 * Fetches a blob from the peer that serves this subject. Returns undefined if the peer does not have it or does not
 * reply.
 */
export const requestFromPeer = async (
  connection: NatsConnection,
  subject: string,
  name: string,
  window: TransferWindow,
  deltaBase?: Uint8Array,
  lanPeers?: LanPeers,
): Promise<Uint8Array | undefined> => {
  const request = async (...words: readonly (string | number)[]): Promise<Uint8Array> =>
    (
      await connection.request(subject, words.join(' '), {
        timeout: timeoutMs,
        noMux: true,
        reply: createInbox(peerInbox.replace('_INBOX', inboxPrefixOf(connection))),
      })
    ).data;
  const loadOverLan = () => lanPeers?.load(subject, name, async () => fromUtf8(await request('near')));
  try {
    const lanContent = deltaBase === undefined ? await loadOverLan() : undefined;
    if (lanContent !== undefined) return lanContent;
    const blobInfo = await request(deltaBase === undefined ? 'about' : 'sums', name);
    const [size = '', ...partHashes] = fromUtf8(blobInfo).split(' ');
    if (!/^\d+$/.test(size) || Number(size) > blobBytesMax) return undefined;
    const content = Number(size) === pieceBytes ? acquirePieceBuffer() : new Uint8Array(Number(size));
    const parts = partOffsets(content.length).map((_, i) => i);
    const missingParts = parts.filter((i) => !copyPart(content, deltaBase, i, partHashes[i]));
    // If most parts have changed, fetch the whole blob over the LAN instead of the changed parts through NATS.
    const lanFallback =
      deltaBase !== undefined && missingParts.length > parts.length / 2 ? await loadOverLan() : undefined;
    if (lanFallback !== undefined) return lanFallback;
    const partsPerPayload = Math.floor((connection.info?.max_payload ?? Number.POSITIVE_INFINITY) / partBytes);
    if (partsPerPayload === 0 && missingParts.length > 0) return undefined;
    await mapConcurrently(
      groupIntoRanges(missingParts, Math.min(window.isNarrow ? 1 : partsPerReply, partsPerPayload)),
      async ({ from, to }) => {
        const data = await window.run((to - from) * partBytes, () => request('parts', name, from, to));
        content.set(data, from * partBytes);
      },
    );
    return content;
  } catch (error) {
    if (error instanceof errors.RequestError || error instanceof errors.TimeoutError) return undefined;
    throw error;
  }
};

/** Copies a part from the delta base if its hash matches. */
const copyPart = (
  content: Uint8Array,
  deltaBase: Uint8Array | undefined,
  partIndex: number,
  partHash: string | undefined,
): boolean => {
  const offset = partIndex * partBytes;
  if (deltaBase === undefined || offset >= deltaBase.length || hashPart(deltaBase, offset) !== partHash) return false;
  content.set(deltaBase.subarray(offset, Math.min(offset + partBytes, content.length)), offset);
  return true;
};

/** Groups adjacent parts into ranges that each fit in one reply. */
const groupIntoRanges = (
  parts: readonly number[],
  countMax: number,
): readonly { readonly from: number; readonly to: number }[] => {
  const ranges: { from: number; to: number }[] = [];
  for (const part of parts) {
    const lastRange = ranges.at(-1);
    if (lastRange?.to === part && part - lastRange.from < countMax) lastRange.to = part + 1;
    else ranges.push({ from: part, to: part + 1 });
  }
  return ranges;
};
