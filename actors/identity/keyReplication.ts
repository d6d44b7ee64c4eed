/**
 * Copies the device keys that applications are using to the other validators. Each batch is sealed once per validator,
 * for a key that the receiver keeps in memory for one epoch. The receiver answers any other batch with that key, and
 * the sender repeats the batch. Replication is best-effort, because a validator that misses a batch fetches the keys
 * when it first needs them.
 */
import { askVerb } from '../../bus/askVerb.ts';
import { toHex } from '../../protocol/bytes.ts';
import { createKeyAgreement } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { openSecrets, sealSecrets } from '../../protocol/identity/keyTransport.ts';
import type { SealRecipient } from '../../protocol/identity/seal.ts';
import { type KeyDescription, keysPerBatchMax } from '../../protocol/identity/verbs.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { atEndOfTurn } from '../../timing/waiting.ts';
import { acceptedEpochs, currentEpoch, membersFact } from '../facts.ts';
import { perIncarnation } from '../perIncarnation.ts';
import { checkReceivedKeys } from '../tokens/keys.ts';
import type { NodeActorWorld } from '../world.ts';
import { findDeviceKey, linkSecret } from './fleet.ts';
import { type KeyMaterial, keyring } from './keyring.ts';
import { optionalRequestTimeoutMs } from './peerKeys.ts';

interface Batch {
  readonly keys: KeyMaterial[];
  readonly sent: Promise<void>;
}

interface ReplicationState {
  openBatch: Batch | undefined;
  /** The key that each validator last named for its batches, in hex. */
  readonly peerKeys: Map<string, string>;
  ownKey: (SealRecipient & { readonly epoch: number | undefined }) | undefined;
}

const replicationState = perIncarnation(
  (): ReplicationState => ({ openBatch: undefined, peerKeys: new Map(), ownKey: undefined }),
);

/** Returns the public part of a device's keys, with what the receiver needs to check them against revocations. */
export const describeKeys = (world: NodeActorWorld, keys: KeyMaterial): KeyDescription => {
  const members = world.facts.get(membersFact);
  const deviceMac = toHex(keys.deviceMac);
  return {
    epoch: keys.epoch,
    deviceMac,
    validator: members?.byMac(keys.validatorMac)?.name ?? world.identity.name,
    counter: keys.counter,
    planDigest: toHex(keys.planDigest),
    pseudonym: toHex(keys.pseudonym),
    digest: toHex(keys.digest),
    channel: keys.channel,
    revocationVersion: members?.revocationVersion ?? 0,
    deviceKey: findDeviceKey(world, deviceMac),
  };
};

/** Sends a batch for the validator's last known key. Returns false if the validator has named another key instead. */
const offerBatch = async (
  world: NodeActorWorld,
  peer: Member,
  batch: readonly KeyMaterial[],
  descriptions: KeyDescription[],
): Promise<boolean> => {
  const { peerKeys } = replicationState(world);
  const replyKey = peerKeys.get(peer.name);
  const binding = { linkSecret: linkSecret(world, peer), descriptions };
  const sealed = replyKey && sealSecrets(replyKey, batch, binding, (length) => world.random.bytes(length));
  const request = { keys: descriptions, replyKey, sealed };
  const reply = await askVerb(world.bus, peer.name, 'keys.replicate', request, { timeoutMs: optionalRequestTimeoutMs });
  if (reply.replyKey !== undefined) peerKeys.set(peer.name, reply.replyKey);
  return reply.replyKey === undefined;
};

/** Sends a batch to one validator, and repeats it once if that validator names another key. */
const sendTo = async (
  world: NodeActorWorld,
  peer: Member,
  batch: readonly KeyMaterial[],
  descriptions: KeyDescription[],
): Promise<void> => {
  try {
    if (!(await offerBatch(world, peer, batch, descriptions))) await offerBatch(world, peer, batch, descriptions);
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    // No key can be sealed for a small-order point, so a peer that named one must be asked again.
    if (error.code === 'KEY_AGREEMENT_FAILED') replicationState(world).peerKeys.delete(peer.name);
  }
};

const sendBatch = async (world: NodeActorWorld, queuedKeys: readonly KeyMaterial[]): Promise<void> => {
  // Keys that a revocation has erased in the meantime must not be sent as if they were newer than the revocation.
  const batch = queuedKeys.filter(({ epoch, pseudonym }) => keyring.of(world).find(epoch, pseudonym) !== undefined);
  const peers = world.facts.get(membersFact)?.validators.filter(({ name }) => name !== world.identity.name) ?? [];
  if (batch.length === 0 || peers.length === 0) return;
  const descriptions = batch.map((keys) => describeKeys(world, keys));
  await Promise.all(peers.map((peer) => sendTo(world, peer, batch, descriptions)));
};

/** Adds keys to the batch of this event loop turn. Resolves once every validator has replied or timed out. */
export const replicateKeys = (world: NodeActorWorld, keys: KeyMaterial): Promise<void> => {
  const state = replicationState(world);
  if (state.openBatch === undefined || state.openBatch.keys.length === keysPerBatchMax) {
    const batch: KeyMaterial[] = [];
    const sent = new Promise<void>((resolve) => atEndOfTurn(world.clock, resolve)).then(() => {
      if (state.openBatch?.keys === batch) state.openBatch = undefined;
      return sendBatch(world, batch);
    });
    state.openBatch = { keys: batch, sent };
  }
  state.openBatch.keys.push(keys);
  return state.openBatch.sent;
};

/** Returns the key for which other validators must seal their batches in this epoch. */
const currentBatchKey = (world: NodeActorWorld): SealRecipient => {
  const state = replicationState(world);
  const epoch = currentEpoch(world);
  if (state.ownKey === undefined || state.ownKey.epoch !== epoch)
    state.ownKey = { ...createKeyAgreement(world.random.bytes(32)), epoch };
  return state.ownKey;
};

/**
 * Caches a batch from another validator, except for the keys that a revocation contradicts.
 * @throws DecryptionError
 */
export const receiveKeyBatch = (
  world: NodeActorWorld,
  sender: Member,
  { keys: descriptions, replyKey, sealed }: VerbRequest<'keys.replicate'>,
): VerbReply<'keys.replicate'> => {
  const batchKey = currentBatchKey(world);
  const wantedKey = toHex(batchKey.publicKey);
  if (sealed === undefined || replyKey !== wantedKey) return { accepted: 0, replyKey: wantedKey };
  const secrets = openSecrets(batchKey, sealed, { linkSecret: linkSecret(world, sender), descriptions });
  let accepted = 0;
  for (const [position, description] of descriptions.entries()) {
    const secret = secrets[position];
    // Keys for a far-future epoch would never expire.
    if (secret === undefined || !acceptedEpochs(world).includes(description.epoch)) continue;
    try {
      keyring.of(world).put(checkReceivedKeys(world, description, secret));
      accepted++;
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
    }
  }
  return { accepted };
};
