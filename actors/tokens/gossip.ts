/**
 * The `gossip` actor (effects of `machines/gossip.ts`), which spreads the list of revoked admission tokens (`mat`)
 * between validators, and serves the RPC methods that list and revoke tokens. Validators compare a hash of their
 * revocations, so those that agree send only the same small signed digest until something changes.
 */
import type { BusMessage } from '../../bus/bus.ts';
import { type GossipEvent, gossipMachine } from '../../machines/gossip.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import type { Members } from '../../protocol/membership/types.ts';
import type { Gossip, GossipDigest } from '../../protocol/messages.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { signMessage } from '../../protocol/wire.ts';
import { type EffectsOf, hears, type Refusal, refuse } from '../../runtime/core/definition/define.ts';
import { type BurstLog, createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import { every } from '../../timing/waiting.ts';
import type { AnswersOf } from '../answers.ts';
import { clockFact, currentEpoch, membersFact, revocationsStaleFact } from '../facts.ts';
import { perIncarnation } from '../perIncarnation.ts';
import { type VerifiedMessage, verifyBusMessage } from '../signedMessages.ts';
import { tryStore } from '../tryStore.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { confirmRevocations, recordMatch } from './confirmations.ts';
import { consumeNewTokensFlag, fetchTokensFrom, listTokens, otherValidators } from './issuedTokens.ts';
import { encodeRevocationMessages, gossipHeader } from './revocationMessages.ts';
import { recordDigest, selectRevocations } from './revocationRepair.ts';
import { revocations } from './revocations.ts';
import { revokeTokens } from './revoke.ts';
import { readVerifierState } from './verifierState.ts';

/** With this many validators or more, one partner per round spreads updates too slowly on a lossy network. */
const largeClusterValidatorsMin = 4;
const largeClusterFanout = 3;
/**
 * Number of rounds for which an update is spread. It reaches all validators even if a third of the messages are lost.
 */
const gossipRoundsPerUpdate = 10;
/** Number of keep-alive digests that a validator sends per `peerTimeoutMs` while nothing changes. */
const keepAlivesPerTimeout = 4;
/**
 * `peerTimeoutMs` as a fraction of an epoch. It is below 1, so that a partitioned validator notices that it has no
 * peers before its revocation list counts as stale, which would make it reject all tokens.
 */
const peerTimeoutEpochFraction = 0.75;
/** A gap of this many epochs between two epoch starts means that the host was suspended. */
const suspendThresholdEpochs = 1.5;
/** Gossip from a different epoch is logged only once. Logging resumes after this long without any. */
const epochGapLogSuppressionMs = 60_000;

// ── Messages ────────────────────────────────────────────────────────────────

/** Creates a function that returns the signed digest of the known revocations. It signs again only after a change. */
const createDigestSigner = (world: NodeActorWorld): (() => Uint8Array | undefined) => {
  let cachedDigest: { readonly version: number; readonly epoch: number; readonly bytes: Uint8Array } | undefined;
  return () => {
    const epoch = currentEpoch(world);
    if (epoch === undefined) return undefined;
    const { inMemory: knownRevocations } = revocations.of(world);
    const { version } = knownRevocations;
    if (cachedDigest?.version === version && cachedDigest.epoch === epoch) return cachedDigest.bytes;
    const digest = {
      ...gossipHeader(world, epoch),
      type: 'gossip_digest',
      count: knownRevocations.count(epoch),
      setHash: knownRevocations.hash(epoch),
    } as const;
    const bytes = signMessage(digest, world.identity.cluster, world.identity.sign);
    cachedDigest = { version, epoch, bytes };
    return bytes;
  };
};

/** Picks `count` items at random. */
const pickRandom = <T>({ random }: NodeActorWorld, items: readonly T[], count: number): readonly T[] => {
  if (items.length <= count) return items;
  const remainingItems = [...items];
  return Array.from({ length: count }, () =>
    remainingItems.splice(Math.floor(random.fraction() * remainingItems.length), 1),
  ).flat();
};

const digestSigner = perIncarnation(createDigestSigner);

const sendDigest = (world: NodeActorWorld, to: string, topic: DigestTopic): void => {
  const bytes = digestSigner(world)();
  if (bytes !== undefined) world.bus.tell(to, topic, bytes);
};

const gossipTimeouts = ({ epochDurationMs }: Parameters) => ({
  peerTimeoutMs: peerTimeoutEpochFraction * epochDurationMs,
  confirmationTimeoutMs: epochDurationMs,
});

/**
 * Creates a predicate that decides whether to gossip in a round. It passes every round while an update is spreading or
 * no peer has confirmed the local revocation list. Otherwise it passes only occasional keep-alive rounds.
 */
const createRoundFilter = (world: NodeActorWorld): ((tick: number) => boolean) => {
  const { parameters } = world.config;
  const roundsPerKeepAlive = Math.max(
    1,
    Math.round(gossipTimeouts(parameters).peerTimeoutMs / keepAlivesPerTimeout / parameters.gossipIntervalMs),
  );
  let version = -1;
  let gossipUntilTick = 0;
  return (tick) => {
    const { inMemory: knownRevocations } = revocations.of(world);
    if (knownRevocations.version !== version) gossipUntilTick = tick + gossipRoundsPerUpdate;
    version = knownRevocations.version;
    return tick < gossipUntilTick || tick % roundsPerKeepAlive === 0 || world.facts.get(revocationsStaleFact) !== false;
  };
};

/** `gossip.digest` starts a comparison, and `gossip.known` is the digest that is sent in reply. */
type DigestTopic = 'gossip.digest' | 'gossip.known';
/** `gossip.entries` repairs one validator's list, and `gossip.revoked` broadcasts new revocations. */
type EntriesTopic = 'gossip.entries' | 'gossip.revoked';

const gossipEffects = (world: NodeActorWorld): EffectsOf<typeof gossipMachine> => {
  const { bus, clock, config } = world;
  const revocationList = revocations.of(world);
  /** Chooses the gossip partners for an ordinary round. */
  const choosePartners = (peers: readonly string[]): readonly string[] => {
    const fanout = config.parameters.gossipFanout;
    const isLargeCluster = peers.length + 1 >= largeClusterValidatorsMin;
    return pickRandom(world, peers, isLargeCluster ? Math.max(fanout, largeClusterFanout) : fanout);
  };
  return {
    sendDigests: (_input, signal) => {
      const shouldSendInRound = createRoundFilter(world);
      const runRound = (tick: number): void => {
        const shouldSend = shouldSendInRound(tick);
        const peers = otherValidators(world);
        // Notify every validator of new tokens. On receiving a digest, each one fetches the tokens that this validator
        // has issued.
        if (consumeNewTokensFlag(world)) for (const name of peers) sendDigest(world, name, 'gossip.digest');
        else if (shouldSend) for (const name of choosePartners(peers)) sendDigest(world, name, 'gossip.digest');
      };
      runRound(0);
      every(clock, config.parameters.gossipIntervalMs, runRound, signal);
    },
    sendDigestReply: ({ to }) => {
      sendDigest(world, to, 'gossip.known');
      // If the validator does not reply, its next digest repeats the request.
      void fetchTokensFrom(world, to).catch(() => undefined);
    },
    sendRevocations: ({ to, epoch }) => {
      const entries = selectRevocations(world, to, epoch).map(([matId, tokenEpoch]) => ({
        matId: fromHex(matId),
        epoch: tokenEpoch,
      }));
      for (const bytes of encodeRevocationMessages(world, entries, currentEpoch(world) ?? epoch))
        bus.tell(to, 'gossip.entries', bytes);
    },
    mergeRevocations: ({ revocations }) => {
      const epoch = currentEpoch(world);
      if (epoch === undefined || revocationList.merge(revocations, epoch).length === 0) return;
      tryStore(world, () => revocationList.save());
    },
    pruneRevocations: ({ epoch }) => void tryStore(world, () => revocationList.prune(epoch)),
  };
};

// ── Incoming messages ──

type VerifiedGossip<M extends Gossip | GossipDigest> = VerifiedMessage<M> | Refusal;

const payloadEquals = (payload: unknown, bytes: Uint8Array): boolean =>
  payload instanceof Uint8Array && equalBytes(payload, bytes);

/** Verifies gossip from validators. A repeated digest is not verified again. */
const createGossipVerifier = (world: NodeActorWorld) => {
  const lastDigests = new Map<
    string,
    { readonly verification: VerifiedMessage<GossipDigest>; readonly members: Members | null | undefined }
  >();
  const requireValidator = <M extends Gossip | GossipDigest>(verification: VerifiedGossip<M>): VerifiedGossip<M> => {
    if ('refused' in verification) return verification;
    if (currentEpoch(world) === undefined) return refuse('not_synchronized');
    return verification.member.role === 'validator' ? verification : refuse('not_a_validator');
  };
  return {
    entries: (busMessage: BusMessage<EntriesTopic>): VerifiedGossip<Gossip> =>
      requireValidator(verifyBusMessage(world, busMessage)),
    digest: (busMessage: BusMessage<DigestTopic>): VerifiedGossip<GossipDigest> => {
      const lastDigest = lastDigests.get(busMessage.from);
      const members = world.facts.get(membersFact);
      if (
        lastDigest !== undefined &&
        lastDigest.members === members &&
        payloadEquals(busMessage.payload, lastDigest.verification.message.bytes)
      )
        return requireValidator(lastDigest.verification);
      const verification = requireValidator(verifyBusMessage(world, busMessage));
      if (!('refused' in verification)) lastDigests.set(busMessage.from, { verification, members });
      return verification;
    },
  };
};

/** Logs a validator that is in a different epoch, once rather than in every round. */
const warnOfEpochGap = (
  world: NodeActorWorld,
  epochGapLog: BurstLog,
  { message, member }: VerifiedMessage<Gossip | GossipDigest>,
): void => {
  const ownEpoch = currentEpoch(world) ?? 0;
  if (Math.abs(message.epoch - ownEpoch) <= world.config.parameters.epochTolerance) return;
  epochGapLog.warn('epoch_gap', { reason: member.name, epoch: message.epoch, own: ownEpoch });
};

const gossipReceivers = (world: NodeActorWorld) => {
  const verifier = createGossipVerifier(world);
  const epochGapLog = createBurstLog(world.log, world.clock, epochGapLogSuppressionMs);
  const digestReceiver =
    (type: 'digest.received' | 'digestReply.received') => (busMessage: BusMessage<DigestTopic>) => {
      const verification = verifier.digest(busMessage);
      if ('refused' in verification) return verification;
      warnOfEpochGap(world, epochGapLog, verification);
      const { epoch, setHash } = verification.message;
      const isMatch = equalBytes(revocations.of(world).inMemory.hash(epoch), setHash);
      recordDigest(world, verification.member.name, verification.message, isMatch);
      if (isMatch) recordMatch(world, verification.member.name);
      return { type, from: verification.member.name, epoch, isMatch } satisfies GossipEvent;
    };
  const onEntries = (busMessage: BusMessage<EntriesTopic>) => {
    const verification = verifier.entries(busMessage);
    if ('refused' in verification) return verification;
    warnOfEpochGap(world, epochGapLog, verification);
    return { type: 'revocations.received', revocations: verification.message.revocations } as const;
  };
  return {
    'gossip.digest': digestReceiver('digest.received'),
    'gossip.known': digestReceiver('digestReply.received'),
    'gossip.entries': onEntries,
    'gossip.revoked': onEntries,
  };
};

// ── Definition ──────────────────────────────────────────────────────────────

export const gossip = defineNodeActor({
  name: 'gossip',
  machine: gossipMachine,
  input: ({ config }) => gossipTimeouts(config.parameters),
  effects: gossipEffects,
  receives: gossipReceivers,
  hears: ({ clock, config, identity }) => {
    let epoch = -1;
    let epochBeganMs = clock.elapsed();
    return [
      hears(membersFact, (members) =>
        members?.validators.every(({ name }) => name === identity.name) ? { type: 'peers.none' } : undefined,
      ),
      hears(clockFact, (clusterClock) => {
        if (clusterClock.epoch === epoch || clusterClock.head === null) return undefined;
        epoch = clusterClock.epoch;
        const sinceMs = clock.elapsed() - epochBeganMs;
        epochBeganMs += sinceMs;
        return {
          type: 'epoch.began',
          epoch,
          wasSuspended: sinceMs > suspendThresholdEpochs * config.parameters.epochDurationMs,
        };
      }),
    ];
  },
  states: (state) => [
    state(revocationsStaleFact, (snapshot) => snapshot.hasTag('heard') && !snapshot.hasTag('confirmed')),
  ],
  answers: (world): AnswersOf<typeof gossipMachine> => ({
    'mat.state': async (_snapshot, { payload }) => {
      if (payload.confirmWithinMs !== undefined)
        await confirmRevocations(world, payload.confirmWithinMs, (name) => sendDigest(world, name, 'gossip.digest'));
      return readVerifierState(world, payload);
    },
    'mat.list': (_snapshot, { payload }) => listTokens(world, payload),
    'mat.revoke': (_snapshot, request) => revokeTokens(world, request),
  }),
});
