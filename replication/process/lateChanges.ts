/**
 * Republishes the changes that a member sent while it was being removed. A `region` is the name of a replica.
 *
 * A key rotation names the last valid message of the removed member, but running replicas learn of it only from the
 * announcement that follows. They accept a message that is stored between the two, whereas every other replica rejects
 * it. The remover therefore signs those changes itself, so that all replicas get the same files.
 */
import { decodeCbor, encodeCbor, encodeCborArray } from '../../bus/codec.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { ed25519Sign, ed25519Verify } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { decodeNkeyPublic } from '../../protocol/nkeys.ts';
import { type ChangeEvent, signBody, toWire, verifyBody } from '../messages/change.ts';
import { hashOf } from '../messages/content.ts';
import { reattributeTo } from '../messages/versions.ts';
import { validateReceivedChange } from '../replica/replica.ts';
import type { Coordinator, StoredMessage } from '../server/coordinator.ts';
import type { ReplicaConfig } from './regionFile.ts';

type Signer = Pick<ReplicaConfig, 'key' | 'region' | 'share'>;

/** Publishes changes as one signed message, and returns its sequence. */
export const publishChanges = (
  coordinator: Coordinator,
  { key, region, share }: Signer,
  changes: readonly ChangeEvent[],
): Promise<number> => {
  const body = encodeCborArray(changes.map((change) => encodeCbor(toWire(change))));
  const message = signBody(share, region, body, (bytes) => ed25519Sign(fromHex(key), bytes));
  return coordinator.publish(region, hashOf(message), message);
};

/** A removed member, and the inclusive range of sequences that were stored during its removal. */
export interface RemovalWindow {
  readonly region: string;
  readonly publicKey: string;
  readonly from: number;
  readonly to: number;
}

/** Keeps a message within the server's size limit, although the remover's name makes each change longer. */
const changesPerMessage = 100;

export const republishLateChanges = async (
  coordinator: Coordinator,
  remover: Signer,
  { from, publicKey, region, to }: RemovalWindow,
): Promise<void> => {
  for (const message of (await coordinator.readAfterRemoval?.(region, from, to)) ?? []) {
    const changes = validChangesOf(message, remover.share, publicKey).map((change) =>
      reattributeTo(change, remover.region),
    );
    for (let start = 0; start < changes.length; start += changesPerMessage)
      await publishChanges(coordinator, remover, changes.slice(start, start + changesPerMessage));
  }
};

/** Returns the changes that a running replica would have accepted. That replica reports the invalid ones. */
const validChangesOf = (message: StoredMessage, share: string, publicKey: string): readonly ChangeEvent[] => {
  const body = verifyBody(share, message.region, message.data, (bytes, signature) =>
    ed25519Verify(decodeNkeyPublic(publicKey), bytes, signature),
  );
  const wireChanges = body && unlessInvalid(() => decodeCbor(body));
  if (!Array.isArray(wireChanges)) return [];
  return wireChanges.flatMap((wireChange) => unlessInvalid(() => validateReceivedChange(wireChange, message)) ?? []);
};

const unlessInvalid = <T>(parse: () => T): T | undefined => {
  try {
    return parse();
  } catch (error) {
    if (error instanceof IsochronError) return undefined;
    throw error;
  }
};
