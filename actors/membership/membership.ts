/**
 * The `membership` actor (effects of `machines/membership.ts`). It keeps this node's snapshot, the signed list of the
 * cluster's members, up to date. It publishes the members to the other actors and serves the `membership.*` requests.
 *
 * Snapshots spread among the validators by gossip: one that adopts a snapshot offers it to a few others, which fetch
 * it and do the same. Each also offers it to its share of the devices. Every node compares its snapshot with a
 * validator's periodically, to catch up after downtime. `host` is the process that runs local nodes and servers, and is
 * offered every snapshot too.
 *
 * A removed member loses the following:
 * - Its NATS credentials. The servers reload without them: those of `up` (cluster/host/servers/clusterServers.ts),
 * those next to other validators (cluster/host/servers/ownServer.ts), and one run manually with `nats.conf`
 * (cluster/status/singleServer.ts).
 * - The routes between servers, if it was a validator. The others get a new route secret with the membership, or from
 * `mat redeal` if JetStream still needs its server (cli/commands/membership/membershipChange.ts). That server is then
 * removed from JetStream (cluster/host/servers/jetStreamServers.ts).
 * - Its epoch keys, pseudonyms and tokens (`enforcement.ts`).
 * - Its signing authority. Nodes reject its signed messages (actors/signedMessages.ts) and the tokens it issued
 * (protocol/tokens/mats.ts). The other validators sign with a new key (cluster/membership/keyUpdates.ts).
 * - Its ledger vote, from the next block (`nextSet` in actors/ledger/content.ts).
 * - The storage key for share deliveries. The others re-encrypt the shares (actors/delivery/keys.ts).
 *
 * The member's keys are revoked permanently. For a validator, `remove` does that after the handover of its data, and
 * `revoke` at once.
 *
 * The removed node's own service endpoint stays open, but no longer gets time, keys or tokens from the cluster.
 */
import { askVerb } from '../../bus/askVerb.ts';
import { membershipMachine } from '../../machines/membership.ts';
import { toHex } from '../../protocol/bytes.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import { presenceIntervalMs } from '../../protocol/intervals.ts';
import { envelopeSchema, formatRfc3339Nano } from '../../protocol/membership/envelope.ts';
import { conflictsWith, diffMemberships, mayBeNewer, snapshotSummaryOf } from '../../protocol/membership/successor.ts';
import { MembershipError, type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { backoffMs } from '../../timing/backoff.ts';
import { everyAligned } from '../../timing/waiting.ts';
import type { AnswersOf } from '../answers.ts';
import { isNodeReplacedFact, membersFact, presenceFact } from '../facts.ts';
import { knownTime } from '../time/epochRecord.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { checkIns } from './checkIn.ts';
import {
  adoptSnapshot,
  currentSnapshot,
  indexedMembers,
  loadSnapshot,
  type SignedSnapshot,
} from './currentSnapshot.ts';
import { lastConnectedAtMs, takeStopReasonChange, tryResume } from './duplicateNodes.ts';
import { acceptEvidenceOffer, findEvidence, offerEvidence } from './evidenceExchange.ts';
import { recordRejection } from './expiredSnapshots.ts';
import {
  fetchOfferedSnapshot,
  handleOffer,
  handlePush,
  type OfferQueue,
  type SnapshotReceiver,
} from './snapshotUpdates.ts';

/** @throws MembershipError if the snapshot does not list this node with its current key */
const assertMember = (world: NodeActorWorld, localSnapshot: SignedSnapshot): void => {
  if (isListed(world, localSnapshot)) return;
  const { seq } = localSnapshot.snapshot;
  throw new MembershipError(
    'MEMBERSHIP_UNKNOWN_MEMBER',
    'members',
    `snapshot ${seq} does not list this node with these keys`,
  );
};

/** @throws MembershipError if another machine has taken over this node's name */
const assertNameNotTaken = (world: NodeActorWorld): void => {
  const reason = tryResume(world);
  if (reason !== undefined) throw new MembershipError('MEMBERSHIP_NAME_TAKEN', 'members', reason);
};

export const membership = defineNodeActor({
  name: 'membership',
  machine: membershipMachine,

  effects: (world) => ({
    verifySnapshot: async () => {
      const localSnapshot = loadSnapshot(world);
      const { snapshot } = localSnapshot;
      // Check the name first. A replaced machine often has outdated keys too, but must end up in `replaced`, not
      // `unconfigured`.
      assertNameNotTaken(world);
      assertMember(world, localSnapshot);
      world.log.info('membership_confirmed', { seq: snapshot.seq, members: snapshot.members.length });
      return snapshot;
    },
    syncWithMembers: (_input, signal) => syncWithMembers(world, signal),
    reportRejection: ({ reason }) => world.log.error('membership_refused', { reason }),
  }),

  states: (state) => [
    state(membersFact, ({ context: { snapshot } }) => snapshot && indexedMembers(snapshot)),
    state(isNodeReplacedFact, (snapshot) => snapshot.matches('replaced')),
  ],

  answers: (world): AnswersOf<typeof membershipMachine> => ({
    'membership.get': (_, { payload }) => serveEnvelope(world, payload),
    'membership.status': ({ context }, { payload }) => {
      const build = (): Status => buildStatus(world, context.snapshot, context.reason, payload.brief === true);
      const needsCount = world.identity.role === 'device' && context.snapshot !== null && payload.brief !== true;
      return needsCount ? checkIns.of(world).refresh(world).then(build) : build();
    },
    'membership.push': (_, request) => handlePush(createSnapshotReceiver(world), request),
    'membership.offer': (_, request) =>
      acceptEvidenceOffer(world, request.from, request.payload)
        ? { wanted: true }
        : handleOffer(createSnapshotReceiver(world), request),
  }),
  operable: ['operator.verify'],
});

// ── Serving a snapshot ──

const envelopeTexts = new WeakMap<SignedSnapshot, string>();

const serveEnvelope = (
  world: NodeActorWorld,
  { hash: requestedHash, range }: VerbRequest<'membership.get'>,
): VerbReply<'membership.get'> => {
  const current = findEvidence(world, requestedHash) ?? currentSnapshot(world);
  if (current === undefined || range === undefined) return { envelope: current?.envelope ?? world.config.membership };
  // Parsing puts the fields into the same order on every node, so that their pieces fit together.
  const fullText = envelopeTexts.get(current) ?? JSON.stringify(envelopeSchema.parse(current.envelope));
  envelopeTexts.set(current, fullText);
  const text = fullText.slice(range.offset, range.offset + range.length);
  const hash = toHex(current.snapshot.hash);
  return { envelope: null, piece: { node: world.identity.name, hash, totalLength: fullText.length, text } };
};

// ── Receiving a snapshot ──

const offerQueues = memo('membership.holders', () => new Map<string, OfferQueue>());

/**
 * A device downloads one membership at a time, however many changes are offered. Validators have their own queue, so
 * that a slow or malicious device cannot hold up a revocation.
 */
const chooseDeviceQueue = (world: NodeActorWorld, source: string): string | undefined => {
  if (validatorNamesOf(currentSnapshot(world)?.snapshot ?? { members: [] }).includes(source)) return 'validators';
  return offerQueues.of(world).get('validators')?.offers.size ? undefined : 'others';
};

const createSnapshotReceiver = (world: NodeActorWorld): SnapshotReceiver => ({
  bus: world.bus,
  log: world.log,
  clock: world.clock,
  offerQueues: offerQueues.of(world),
  chooseQueue: world.identity.role === 'device' ? (source) => chooseDeviceQueue(world, source) : undefined,
  getCurrentSnapshot: () => currentSnapshot(world)?.snapshot,
  adoptSnapshot: (envelope, from) => {
    try {
      return adoptAndAnnounce(world, envelope, from);
    } catch (error) {
      if (from === 'member') recordRejection(world, error);
      throw error;
    }
  },
});

/**
 * Adopts a snapshot if it is newer.
 * @throws MembershipError, StoreError
 */
const adoptAndAnnounce = (world: NodeActorWorld, envelope: unknown, from: 'admin' | 'member'): boolean => {
  const previousSnapshot = currentSnapshot(world);
  const newSnapshot = adoptSnapshot(world, envelope, from);
  if (newSnapshot !== undefined) announceSnapshot(world, newSnapshot, previousSnapshot, from);
  return newSnapshot !== undefined;
};

/** Announces a newly adopted snapshot to other nodes, the log and the statechart. */
const announceSnapshot = (
  world: NodeActorWorld,
  newSnapshot: SignedSnapshot,
  previousSnapshot: SignedSnapshot | undefined,
  from: 'admin' | 'member',
): void => {
  const { log, self } = world;
  const { snapshot } = newSnapshot;
  // Removed members get the offer first, so that they learn of their removal before their server rejects them.
  const removedNames = nonClientNames(previousSnapshot?.snapshot ?? { members: [] }).filter(
    (name) => name !== world.identity.name && indexedMembers(snapshot).byName(name) === undefined,
  );
  const isValidator = world.identity.role === 'validator';
  const targets = [
    ...(isValidator ? removedNames : []),
    ...(isValidator || from === 'admin' ? gossipTargets(world, validatorNamesOf(snapshot)) : []),
    'host',
    ...(isValidator ? devicesToNotify(world, snapshot, previousSnapshot?.snapshot) : []),
  ];
  for (const name of targets) offerSnapshotTo(world, name, newSnapshot);
  offerEvidence(world);
  if (previousSnapshot !== undefined && conflictsWith(snapshot, previousSnapshot.snapshot))
    log.warn('membership_superseded', { seq: snapshot.seq, lostSeq: previousSnapshot.snapshot.seq });
  log.info('membership_changed', { seq: snapshot.seq, members: snapshot.members.length, removed: removedNames.length });
  self.send({ type: 'snapshot.accepted', snapshot, isMember: isListed(world, newSnapshot) });
};

/** Checks whether the snapshot lists this node with its current key. */
const isListed = ({ identity }: NodeActorWorld, localSnapshot: SignedSnapshot | undefined): boolean =>
  localSnapshot !== undefined &&
  indexedMembers(localSnapshot.snapshot).byName(identity.name)?.peerId === identity.peerId;

// ── Spreading a snapshot ──

/** Validators compare at least this often even if epochs are long, because they enforce revocations. */
const validatorComparisonMaxMs = 30_000;
/** How often to check whether a snapshot comparison is due. */
const checkIntervalMs = 2_000;

/**
 * Compares the snapshot with the validators' after connecting, and periodically after that. A validator that is not a
 * member compares at every check. A device that is out of date or degraded retries with a backoff.
 */
const syncWithMembers = (world: NodeActorWorld, signal: AbortSignal): void => {
  const { bus, clock } = world;
  let comparedAtMs = Number.NEGATIVE_INFINITY;
  const intervalMs = presenceIntervalMs(world.config.parameters);
  let waitMs = 0;
  let retries = 0;
  const compareAsDevice = async (): Promise<void> => {
    waitMs = intervalMs;
    if (await checkInAndSync(world)) retries = 0;
    else waitMs = backoffMs(retries++, { minMs: checkIntervalMs, maxMs: intervalMs });
  };
  const compareIfDue = (): void => {
    // A reason means that another machine has just taken this node's name, and null that this machine has resumed.
    const reason = takeStopReasonChange(world);
    if (reason === null) world.self.send({ type: 'operator.verify' });
    else if (reason !== undefined) world.self.send({ type: 'name.taken', reason });
    const localSnapshot = currentSnapshot(world);
    if (bus.status().type !== 'connected' || localSnapshot === undefined) return;
    // A change may have been missed during even the shortest disconnection.
    const hasReconnected = lastConnectedAtMs(world) > comparedAtMs;
    const isDevice = world.identity.role === 'device';
    // The margin keeps timer jitter from postponing a comparison to the next check.
    const isDue = hasReconnected || clock.elapsed() >= comparedAtMs + waitMs - checkIntervalMs / 2;
    if (!isDue && (isDevice || isListed(world, localSnapshot))) return;
    comparedAtMs = clock.elapsed();
    if (hasReconnected) retries = 0;
    if (hasReconnected || !isDevice) offerSnapshotTo(world, 'host', localSnapshot);
    offerEvidence(world);
    if (isDevice) return void compareAsDevice();
    waitMs = Math.min(intervalMs, validatorComparisonMaxMs);
    for (const name of gossipTargets(world, validatorNamesOf(localSnapshot.snapshot)))
      void askVerb(bus, name, 'membership.status', { brief: true })
        .then((status) => syncSnapshotWith(world, name, status))
        .catch(ignoreIsochronError);
  };
  clock.after(0, () => signal.aborted || compareIfDue());
  everyAligned(clock, checkIntervalMs, compareIfDue, signal);
};

/** Returns whether this device is a healthy member with the same snapshot as the validator. */
const checkInAndSync = async (world: NodeActorWorld): Promise<boolean> => {
  const result = await checkIns.of(world).run(world, true);
  if (result === undefined) return false;
  const { status, validator } = result;
  await syncSnapshotWith(world, validator, status).catch(ignoreIsochronError);
  const localSnapshot = currentSnapshot(world);
  const isCurrent = localSnapshot !== undefined && toHex(localSnapshot.snapshot.hash) === status.snapshot?.hash;
  return isCurrent && status.state === 'healthy' && isListed(world, localSnapshot);
};

const syncSnapshotWith = async (world: NodeActorWorld, name: string, { snapshot }: Status): Promise<void> => {
  if (snapshot !== null && mayBeNewer(snapshot, currentSnapshot(world)?.snapshot))
    await fetchOfferedSnapshot(createSnapshotReceiver(world), name, snapshot);
  const localSnapshot = currentSnapshot(world);
  if (localSnapshot === undefined || snapshotSummaryOf(localSnapshot.snapshot).hash === snapshot?.hash) return;
  // A download of the other node's newer snapshot is still running, or has failed.
  if (snapshot !== null && snapshot.seq > localSnapshot.snapshot.seq && mayBeNewer(snapshot, localSnapshot.snapshot))
    return;
  await askVerb(world.bus, name, 'membership.offer', snapshotSummaryOf(localSnapshot.snapshot));
};

const nonClientNames = ({ members }: Pick<Snapshot, 'members'>): readonly string[] =>
  members.flatMap(({ name, role }) => (role === 'client' ? [] : [name]));

/**
 * Selects the devices to which this validator offers a snapshot. The validators divide the devices among themselves, to
 * share the uploads. A change that may revoke something must not depend on one validator, so each then also offers it
 * to the other devices.
 */
const devicesToNotify = (world: NodeActorWorld, snapshot: Snapshot, previous = snapshot): readonly string[] => {
  const { changed, removed, revoked } = diffMemberships(previous, snapshot);
  const mayRevoke = changed.length + removed.length + revoked.length > 0;
  const onlineNames = new Set(world.facts.get(presenceFact)?.connected).add(world.identity.name);
  const senders = validatorNamesOf(snapshot).filter((name) => onlineNames.has(name));
  const devices = indexedMembers(snapshot).devices.map(({ name }) => name);
  const ownShare = devices.filter((_, index) => senders[index % senders.length] === world.identity.name);
  return mayRevoke ? [...new Set([...ownShare, ...devices])] : ownShare;
};

/**
 * Selects the nodes at distances 1, 2, 4, … in membership order. If every node notifies these, an update reaches all
 * nodes in a logarithmic number of steps, over several paths.
 */
const gossipTargets = ({ identity, random }: NodeActorWorld, names: readonly string[]): readonly string[] => {
  const ownIndex = names.indexOf(identity.name);
  const start = ownIndex < 0 ? Math.floor(random.fraction() * names.length) : ownIndex;
  const distances = names.flatMap((_, exponent) => (2 ** exponent < names.length ? [2 ** exponent] : []));
  return [0, ...distances]
    .flatMap((distance) => names[(start + distance) % names.length] ?? [])
    .filter((name) => name !== identity.name);
};

/** Offers a snapshot to a node. A missing reply is harmless, because it means that the node is down. */
const offerSnapshotTo = (world: NodeActorWorld, name: string, { snapshot }: SignedSnapshot): void =>
  void askVerb(world.bus, name, 'membership.offer', snapshotSummaryOf(snapshot)).catch(ignoreIsochronError);

// ── Status ───────────────────────────────────────────────────────────────────

type Status = VerbReply<'membership.status'>;
type StatusWorld = Pick<NodeActorWorld, 'clock' | 'config' | 'facts' | 'identity' | 'memory' | 'store'>;

/** Maximum number of absent members listed in a reply. */
const absentNamesMax = 100;
const nsPerMs = 1_000_000n;

const isInPast = (timeNs: bigint | undefined, world: StatusWorld): boolean =>
  timeNs !== undefined && BigInt(Math.floor(knownTime(world).atMs)) * nsPerMs >= timeNs;

const membershipHealth = (
  world: StatusWorld,
  { expiresAtNs, members }: Snapshot,
  onlineCount: number,
): Pick<Status, 'state' | 'reason'> => {
  if (isInPast(expiresAtNs, world)) return { state: 'degraded', reason: 'the membership has expired; sign a new one' };
  if (onlineCount * 2 > members.length) return { state: 'healthy', reason: null };
  return {
    state: 'degraded',
    reason: `this node can reach only ${onlineCount} of ${members.length} members, including itself`,
  };
};

interface AbsentMembers {
  readonly snapshot: Snapshot;
  readonly connected: readonly string[] | undefined;
  readonly names: readonly string[];
}
const absentMembersCache = memo('membership.absent', (): AbsentMembers | undefined => undefined);

/**
 * Lists the unreachable members. The result is cached, because every member requests a validator's status once per
 * epoch.
 */
const absentMembers = (world: StatusWorld, snapshot: Snapshot): readonly string[] => {
  const connected = world.facts.get(presenceFact)?.connected;
  const cacheEntry = absentMembersCache.of(world);
  if (cacheEntry?.snapshot === snapshot && cacheEntry.connected === connected) return cacheEntry.names;
  const onlineNames = new Set(connected).add(world.identity.name);
  const names = snapshot.members.map(({ name }) => name).filter((name) => !onlineNames.has(name));
  absentMembersCache.set(world, { snapshot, connected, names });
  return names;
};

/**
 * Builds the membership status.
 * @param current the current snapshot, or null if this node is not a member, in which case `reason` says why
 */
const buildStatus = (
  world: NodeActorWorld,
  current: Snapshot | null,
  reason: string | null,
  isBrief: boolean,
): Status => {
  const localSnapshot = currentSnapshot(world)?.snapshot;
  const relayedCount = current === null ? undefined : checkIns.of(world).count(world);
  const absentNames = relayedCount?.absent ?? (current === null ? [] : absentMembers(world, current));
  const members = current?.members.length ?? 0;
  const onlineCount = Math.min(members, relayedCount?.online ?? members - absentNames.length);
  const isValidator = (name: string): boolean =>
    current !== null && indexedMembers(current).byName(name)?.role === 'validator';
  // Validators come first, so that the limit never hides one.
  const listedNames = [
    ...absentNames.filter(isValidator),
    ...(isBrief ? [] : absentNames.filter((name) => !isValidator(name))),
  ];
  return {
    ...(current === null
      ? { state: 'unconfigured', reason: reason ?? 'the membership is being verified' }
      : membershipHealth(world, current, onlineCount)),
    online: onlineCount,
    members,
    absent: listedNames.slice(0, absentNamesMax),
    snapshot: localSnapshot === undefined ? null : describeSnapshot(localSnapshot),
  };
};

const describeSnapshot = (snapshot: Snapshot) => ({
  ...snapshotSummaryOf(snapshot),
  expiresAt: snapshot.expiresAtNs === undefined ? null : formatRfc3339Nano(snapshot.expiresAtNs),
  adminUntil: formatRfc3339Nano(snapshot.adminProof.validToNs),
});
