/**
 * Copies the device keys that applications are using to the other validators. Each batch is encrypted once per
 * validator (HPKE), for its key-exchange key (`kexKey`). Replication is best-effort, because a validator that misses a
 * batch fetches the keys when it first needs them.
 */
import { askVerb } from '../../bus/askVerb.ts';
import { fromBase64, toBase64, toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { openKeyBatch, sealKeyBatch } from '../../protocol/identity/seal.ts';
import { type KeyDescription, keysPerBatchMax } from '../../protocol/identity/verbs.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { atEndOfTurn } from '../../timing/waiting.ts';
import { acceptedEpochs, membersFact } from '../facts.ts';
import { perIncarnation } from '../perIncarnation.ts';
import { checkReceivedKeys } from '../tokens/keys.ts';
import type { NodeActorWorld } from '../world.ts';
import { findDeviceKey } from './fleet.ts';
import { type KeyMaterial, keyring, ownRecipient } from './keyring.ts';
import { announceKeysTo, optionalRequestTimeoutMs } from './peerKeys.ts';

/** The errors with which a validator, or a NATS server's permissions, reject batches up to version 0.6. */
const unsupportedCodes: ReadonlySet<string> = new Set(['UNKNOWN_VERB', 'BUS_DENIED']);
/** After such an error, keys are announced one by one for this long, because a server logs every denied request. */
const unsupportedRetryMs = 600_000;

interface Batch {
  readonly keys: KeyMaterial[];
  readonly sent: Promise<void>;
}

interface ReplicationState {
  openBatch: Batch | undefined;
  /** For each validator that cannot receive batches, the time at which to try again. */
  readonly retryAtMs: Map<string, number>;
}

const replicationState = perIncarnation((): ReplicationState => ({ openBatch: undefined, retryAtMs: new Map() }));

/** Returns the public part of a device's keys, with what the receiver needs to check them against revocations. */
export const describeKeys = (world: NodeActorWorld, keys: KeyMaterial): KeyDescription => {
  const members = world.facts.get(membersFact);
  const deviceMac = toHex(keys.deviceMac);
  return {
    epoch: keys.epoch,
    deviceMac,
    validator: members?.byMac(keys.validatorMac)?.name ?? world.identity.name,
    nonce: toHex(keys.nonce),
    counter: keys.counter,
    planDigest: toHex(keys.planDigest),
    pseudonym: toHex(keys.pseudonym),
    digest: toHex(keys.digest),
    channel: keys.channel,
    revocationVersion: members?.revocationVersion,
    deviceKey: findDeviceKey(world, deviceMac),
  };
};

/** Sends a batch to one validator. If that validator does not support batches, the keys are announced one by one. */
const sendTo = async (
  world: NodeActorWorld,
  { kexKey, name }: Member,
  batch: readonly KeyMaterial[],
  descriptions: KeyDescription[],
): Promise<void> => {
  const { bus, clock, random } = world;
  const { retryAtMs } = replicationState(world);
  if (clock.elapsed() >= (retryAtMs.get(name) ?? 0)) {
    const sealed = toBase64(sealKeyBatch(kexKey, batch, (length) => random.bytes(length)));
    try {
      await askVerb(
        bus,
        name,
        'keys.replicate',
        { keys: descriptions, sealed },
        { timeoutMs: optionalRequestTimeoutMs },
      );
      return;
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
      if (!unsupportedCodes.has(error.code)) return;
      retryAtMs.set(name, clock.elapsed() + unsupportedRetryMs);
    }
  }
  await Promise.all(batch.map((keys) => announceKeysTo(world, name, keys)));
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

/**
 * Caches a batch from another validator, except for the keys that a revocation contradicts.
 * @throws DecryptionError
 */
export const receiveKeyBatch = (
  world: NodeActorWorld,
  { keys: descriptions, sealed }: VerbRequest<'keys.replicate'>,
): VerbReply<'keys.replicate'> => {
  const secrets = openKeyBatch(fromBase64(sealed), descriptions.length, ownRecipient(world));
  let accepted = 0;
  for (const [position, description] of descriptions.entries()) {
    const secret = secrets[position];
    // Keys for a far-future epoch would never expire.
    if (secret === undefined || !acceptedEpochs(world).includes(description.epoch)) continue;
    try {
      const claim = { epoch: description.epoch, devicePseudonym: description.pseudonym };
      keyring.of(world).put(checkReceivedKeys(world, claim, description, secret));
      accepted++;
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
    }
  }
  return { accepted };
};
