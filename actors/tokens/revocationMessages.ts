/** Encodes and broadcasts the signed messages that tell validators which admission tokens (`mat`) are revoked. */
import { type EventPublisher, publishEvent } from '../../bus/publishEvent.ts';
import { events } from '../../protocol/events.ts';
import { gossipEntriesMax, type Revocation } from '../../protocol/messages.ts';
import { signMessage } from '../../protocol/wire.ts';
import { currentEpoch } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { countIndexedTokens } from './issuedTokens.ts';
import { revocations } from './revocations.ts';

type GossipWorld = Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'identity' | 'memory' | 'store'>;

/** Returns the fields that every gossip message has in common. */
export const gossipHeader = (world: GossipWorld, epoch: number) =>
  ({ from: world.identity.mac, version: revocations.of(world).inMemory.version, epoch }) as const;

const encodeBatch = (world: GossipWorld, batch: readonly Revocation[], epoch: number): Uint8Array => {
  const matCount = countIndexedTokens(world);
  const gossip = { ...gossipHeader(world, epoch), type: 'gossip', revocations: batch, matCount } as const;
  return signMessage(gossip, world.identity.cluster, world.identity.sign);
};

/** Encodes revocations as signed gossip messages. */
export const encodeRevocationMessages = (
  world: GossipWorld,
  entries: readonly Revocation[],
  epoch: number,
): readonly Uint8Array[] =>
  Array.from({ length: Math.ceil(entries.length / gossipEntriesMax) }, (_, index) =>
    encodeBatch(world, entries.slice(index * gossipEntriesMax, (index + 1) * gossipEntriesMax), epoch),
  );

/**
 * Broadcasts revocations in at least one message. A validator that does not know the epoch sends nothing, and its first
 * gossip round spreads the entries instead.
 */
export const announceRevocations = (
  world: GossipWorld & { readonly bus: Pick<NodeActorWorld['bus'], 'say'> },
  entries: readonly Revocation[],
): void => {
  const epoch = currentEpoch(world);
  if (epoch === undefined) return;
  const messages =
    entries.length === 0 ? [encodeBatch(world, [], epoch)] : encodeRevocationMessages(world, entries, epoch);
  for (const bytes of messages) world.bus.say('gossip.revoked', bytes);
};

/** Publishes a JSON event for each token that this validator has just revoked. */
export const publishRevokedTokens = (world: EventPublisher, matIds: readonly string[]): void => {
  for (const matId of matIds) publishEvent(world, events, 'event.tokenRevoked', { id: matId, matId });
};
