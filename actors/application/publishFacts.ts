/**
 * Derives the public `nodeFacts` from a node's internal facts, which can then change without breaking applications.
 *
 * A fact is a retained value that is shared within one node. `facts.state` publishes it, and `facts.hear` subscribes.
 */

import { askVerb, type RequestSender } from '../../bus/askVerb.ts';
import { startPolling } from '../../bus/polling.ts';
import { toHex } from '../../protocol/bytes.ts';
import { errorText } from '../../protocol/errors.ts';
import { presenceIntervalMs } from '../../protocol/intervals.ts';
import { verifyStateReply } from '../../protocol/tokens/stateTrust.ts';
import { VerifierStateReplica } from '../../protocol/tokens/verifierState.ts';
import type { FactBoard } from '../../runtime/core/messaging/facts.ts';
import { clockFact, currentKeysFact, leaderFact, membersFact } from '../facts.ts';
import { keyring } from '../identity/keyring.ts';
import type { ServedNode } from '../service/methods.ts';
import type { NodeWorld } from '../world.ts';
import { nodeFacts } from './api.ts';

type PublishingNode = NodeWorld & ServedNode & { readonly facts: FactBoard };

/** Publishes the facts, and returns a function that stops the polling for revocations. */
export const publishNodeFacts = (node: PublishingNode): (() => void) => {
  const { facts, identity } = node;
  const isDevice = identity.role === 'device';
  facts.hear(clockFact, ({ epoch, synchronized, head: leader, term }) => {
    const published = facts.get(nodeFacts.epoch);
    if (leader !== null) facts.state(nodeFacts.epoch, { epoch, synchronized });
    // After a rebuild, a device has no epoch until it is synchronised again.
    else if (published !== undefined) facts.state(nodeFacts.epoch, { ...published, synchronized: false });
    // A device takes no part in elections, so it knows the leader only from the beacons.
    if (isDevice)
      facts.state(nodeFacts.leader, synchronized && leader !== null ? { name: leader, term, self: false } : null);
  });
  facts.hear(leaderFact, (leader) => facts.state(nodeFacts.leader, leader));
  facts.hear(currentKeysFact, (keys) => {
    const pseudonym = keys !== null && isDevice ? findOwnPseudonym(node, keys.epoch, keys.home) : undefined;
    facts.state(nodeFacts.keys, keys && { epoch: keys.epoch, pseudonym });
  });
  return publishRevocations(node);
};

/** Returns the identifier, in hex, that this device uses in an epoch with the validator that derived its keys. */
const findOwnPseudonym = (
  node: PublishingNode,
  epoch: number,
  homeValidatorName: string | null,
): string | undefined => {
  const validator = node.facts.get(membersFact)?.byName(homeValidatorName ?? '');
  const keys = keyring.of(node).findReceivedKeys(epoch, toHex(node.identity.mac), validator?.mac);
  return keys && toHex(keys.pseudonym);
};

/** The first poll after a broadcast may reach a validator that does not have the revocation yet. */
const pollsAfterHint = 3;

/**
 * Polls the revoked token IDs and publishes them as a fact. A validator reads its own list. A device takes no part in
 * gossip, so it fetches the list from the validators: after a broadcast or a reconnect, and otherwise once per presence
 * interval. Returns a function that stops the polling.
 */
const publishRevocations = (node: PublishingNode): (() => void) => {
  const { askOwnNode, bus, clock, config, facts, identity, log, random } = node;
  const source: RequestSender =
    identity.role === 'validator' ? { ask: (_to, verb, request) => askOwnNode(verb, request) } : bus;
  const replica = new VerifierStateReplica({
    cluster: identity.cluster,
    clock,
    fetchPage: (to, request) => askVerb(source, to, 'mat.state', request),
    isListOnly: true,
    ...(identity.role !== 'validator' && {
      trust: {
        random: (length) => random.bytes(length),
        authenticate: async (reply) => verifyStateReply(identity.cluster, facts.get(membersFact), reply),
      },
    }),
  });
  const idleIntervalMs = identity.role === 'validator' ? 0 : presenceIntervalMs(config.parameters);
  let polledAtMs = 0;
  let pollsDue = 1;
  const expectChange = (): void => {
    pollsDue = pollsAfterHint;
  };
  const poll = async (): Promise<void> => {
    if (pollsDue === 0 && clock.elapsed() - polledAtMs < idleIntervalMs) return;
    try {
      const hasChanged = await replica.refresh();
      polledAtMs = clock.elapsed();
      pollsDue = Math.max(0, pollsDue - 1);
      if (hasChanged || facts.get(nodeFacts.revocations) === undefined)
        facts.state(nodeFacts.revocations, { matIds: replica.revokedTokenIds() });
    } catch (error) {
      log.debug('revocations_not_fetched', { error: errorText(error) });
    }
  };
  const stopFunctions = [
    bus.hear('gossip.revoked', expectChange),
    bus.onStatus(expectChange),
    startPolling({ bus, clock, hintTopic: 'gossip.revoked', intervalMs: config.parameters.beaconIntervalMs, poll }),
  ];
  return () => {
    for (const stop of stopFunctions) stop();
  };
};
