/**
 * Pings the other members to detect those that are down or hung, and those whose name two machines are using. It is one
 * half of the `presence` actor's failure detector. `presence.ts` has the other half, the heartbeats.
 */
import { askVerb } from '../../bus/askVerb.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { duplicateMachinesMax } from '../../protocol/membership/verbs.ts';
import { type VerbReply, verbs } from '../../protocol/verbs.ts';
import { membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { duplicateDetector, duplicateNodeText } from './duplicateNodes.ts';
import { type ClockReadings, peerTable } from './peerTable.ts';

/** Interval between a member's heartbeats. */
export const heartbeatIntervalMs = 30_000;
/** A member that has been silent for this long has missed more than two heartbeats, so it is pinged. */
const silenceTimeoutMs = 2.5 * heartbeatIntervalMs;
/** Timeout for a ping. */
const pingTimeoutMs = 3_000;
/** Timeout for a reverse ping, which a caller requests to find out whether it is reachable. */
const reversePingTimeoutMs = 2_000;
const pingReplySchema = verbs['presence.ping'].reply;
/** Maximum number of suspected members pinged in one round, so that a large cluster does not ping all at once. */
const suspectsMax = 16;
/**
 * Maximum number of updates of the connected members between two rounds. Further changes wait for the next round. Each
 * update copies the whole list, so the start of a large cluster would otherwise cost every node quadratic time.
 */
const updatesPerRoundMax = 8;

export type MemberNames = readonly string[];

const otherMemberNames = ({ facts, identity }: NodeActorWorld): MemberNames =>
  (facts.get(membersFact)?.all ?? [])
    .filter(({ name, role }) => role !== 'client' && name !== identity.name)
    .map(({ name }) => name);

export const readClocks = ({ clock }: Pick<NodeActorWorld, 'clock'>): ClockReadings => ({
  nowMs: clock.now(),
  elapsedMs: clock.elapsed(),
});

/**
 * Pings the members in rounds and updates the peer table. Each round covers the next member in turn, and the suspects:
 * members that have been silent or were reported missing. A node broadcasts a failure only if it found that failure
 * itself.
 */
export class FailureDetector {
  readonly #world: NodeActorWorld;
  readonly #sendHeartbeat: (missing?: MemberNames) => void;
  readonly #pendingPings = new Set<string>();
  /** Members that other nodes have reported missing, to be pinged in the next round. */
  readonly #reportedMissing = new Set<string>();
  /** Members that were suspected by other nodes. This node checks them but does not broadcast the result. */
  readonly #suspectedByOthers = new Set<string>();
  /** The last reported number of machines running under each member name, used to report only changes. */
  readonly #reportedMachineCounts = new Map<string, number>();
  #nextPingIndex = 0;
  #isDisconnected = false;
  /**
   * False if the server's permissions predate `presence.ping`. Failures are then detected only by missed heartbeats.
   */
  #canPing = true;
  /** The version of the peer table that was last sent to the statechart. */
  #reportedVersion = -1;
  #updatesThisRound = 0;

  constructor(world: NodeActorWorld, sendHeartbeat: (missing?: MemberNames) => void) {
    this.#world = world;
    this.#sendHeartbeat = sendHeartbeat;
  }

  trackMembers(): void {
    const { facts, identity } = this.#world;
    const peerNames = otherMemberNames(this.#world);
    peerTable.of(this.#world).trackMembers(peerNames, readClocks(this.#world));
    duplicateDetector.of(this.#world).retainMembers(peerNames);
    // Each node starts at a different index, so that every member is pinged by exactly one node in each round.
    this.#nextPingIndex = Math.max(0, facts.get(membersFact)?.all.findIndex(({ name }) => name === identity.name) ?? 0);
    this.#reportedVersion = -1;
    this.#updatesThisRound = 0;
    this.publishConnected();
  }

  /** Sends the list of connected members to the statechart if it has changed. */
  publishConnected(): void {
    const peers = peerTable.of(this.#world);
    if (peers.version === this.#reportedVersion || this.#updatesThisRound >= updatesPerRoundMax) return;
    this.#updatesThisRound++;
    this.#reportedVersion = peers.version;
    const connected = peers.connected();
    this.#world.metrics.gauge('members_connected', connected.length);
    this.#world.metrics.gauge('members_away', peers.names.length - connected.length);
    this.#world.self.send({ type: 'connected.changed', connected });
  }

  suspect(names: MemberNames): void {
    for (const name of names) {
      if (!peerTable.of(this.#world).isConnected(name)) continue;
      this.#reportedMissing.add(name);
      this.#suspectedByOthers.add(name);
    }
  }

  runRound(): void {
    this.#updatesThisRound = 0;
    const peers = peerTable.of(this.#world);
    const clocks = readClocks(this.#world);
    const wasDisconnected = this.#isDisconnected;
    this.#isDisconnected = this.#world.bus.status().type !== 'connected';
    if (this.#isDisconnected) peers.markAllUnknown(clocks);
    else {
      if (wasDisconnected) this.#sendHeartbeat();
      if (this.#canPing) this.#pingRoundTargets(clocks);
      else for (const name of peers.silentMembers(silenceTimeoutMs, clocks)) peers.markGone(name, clocks);
    }
    this.publishConnected();
  }

  /** Pings the suspected members, and the next member in turn. */
  #pingRoundTargets(clocks: ClockReadings): void {
    const peers = peerTable.of(this.#world);
    const unresolvedNames = duplicateDetector.of(this.#world).namesToPingAgain();
    const suspects = [
      ...new Set([
        ...this.#reportedMissing,
        ...unresolvedNames,
        ...this.#selectSuspects(peers.suspects(silenceTimeoutMs, clocks)),
      ]),
    ].slice(0, suspectsMax);
    this.#reportedMissing.clear();
    const nextName = peers.names[this.#nextPingIndex++ % Math.max(1, peers.names.length)];
    for (const name of suspects)
      void this.#probe(name, { shouldBroadcast: unresolvedNames.includes(name) && !this.#suspectedByOthers.has(name) });
    if (nextName === undefined || suspects.includes(nextName)) return;
    this.#suspectedByOthers.delete(nextName);
    void this.#probe(nextName, { shouldBroadcast: true });
  }

  /**
   * Selects the suspected members to ping in this round. The selection varies by node and by round. Otherwise every
   * node would keep pinging the same few hung members, and the other suspects would never be checked.
   */
  #selectSuspects(names: MemberNames): MemberNames {
    if (names.length <= suspectsMax) return names;
    const start = (this.#nextPingIndex * suspectsMax) % names.length;
    return [...names.slice(start), ...names.slice(0, start)].slice(0, suspectsMax);
  }

  async #probe(name: string, { shouldBroadcast }: { readonly shouldBroadcast: boolean }): Promise<void> {
    if (this.#pendingPings.has(name)) return;
    this.#pendingPings.add(name);
    const peers = peerTable.of(this.#world);
    try {
      const { lateMs } = await this.#ping(name, shouldBroadcast);
      peers.recordResponse(name, lateMs, readClocks(this.#world));
    } catch (error) {
      const isLost = this.#onPingFailed(name, error);
      if (isLost && shouldBroadcast) this.#sendHeartbeat([name]);
    } finally {
      this.#pendingPings.delete(name);
    }
    this.publishConnected();
  }

  /**
   * Pings a member. If several machines use its name, they all reply. The request lists the known duplicates, so that
   * they can decide which one stops.
   */
  async #ping(name: string, shouldBroadcast: boolean): Promise<VerbReply<'presence.ping'>> {
    const duplicates = duplicateDetector.of(this.#world);
    const pingNumber = duplicates.recordPing(name);
    const onReply = ({ machine }: VerbReply<'presence.ping'>): void => {
      if (machine === undefined) return;
      duplicates.recordReply(name, machine, pingNumber);
      this.#checkDuplicates(name, shouldBroadcast);
    };
    const onExtraReply = (reply: unknown): void => {
      const { data } = pingReplySchema.safeParse(reply);
      if (data === undefined) return;
      onReply(data);
      // Two replies could also come from a process and its restarted successor, so ping again to confirm the duplicate.
      if (duplicates.isPossibleDuplicate(name)) this.#probeAgain(name, shouldBroadcast);
    };
    const machines = duplicates.findDuplicates(name).slice(0, duplicateMachinesMax);
    const request = machines.length > 0 ? { machines } : {};
    const reply = await askVerb(this.#world.bus, name, 'presence.ping', request, {
      timeoutMs: pingTimeoutMs,
      also: onExtraReply,
    });
    onReply(reply);
    return reply;
  }

  /**
   * When the number of machines with a name changes, alerts the other members and tells the machines about each other.
   */
  #checkDuplicates(name: string, shouldBroadcast: boolean): void {
    const machines = duplicateDetector.of(this.#world).findDuplicates(name);
    if (machines.length === (this.#reportedMachineCounts.get(name) ?? 0)) return;
    this.#reportedMachineCounts.set(name, machines.length);
    if (machines.length > 0) {
      this.#world.log.warn('name_taken_twice', { name, reason: duplicateNodeText(name, machines) });
      this.#probeAgain(name, shouldBroadcast);
    }
    if (shouldBroadcast) this.#sendHeartbeat([name]);
  }

  #probeAgain(name: string, shouldBroadcast: boolean): void {
    this.#world.clock.after(0, () => void this.#probe(name, { shouldBroadcast }));
  }

  /**
   * Updates a member's status after a failed ping.
   * @returns true if the member has just changed from connected to gone
   */
  #onPingFailed(name: string, error: unknown): boolean {
    if (!(error instanceof IsochronError)) throw error;
    const peers = peerTable.of(this.#world);
    const clocks = readClocks(this.#world);
    const wasConnected = peers.isConnected(name);
    switch (error.code) {
      case 'NO_RESPONDERS':
        peers.markGone(name, clocks);
        return wasConnected;
      case 'ASK_TIMEOUT':
        peers.recordTimeout(name, clocks, silenceTimeoutMs);
        return false;
      case 'BUS_DENIED':
        this.#canPing = false;
        return false;
      case 'BUS_UNAVAILABLE':
        return false;
      default:
        // A node of version 0.1 does not support the ping, but its error reply shows that it is alive.
        peers.recordResponse(name, 0, clocks);
        return false;
    }
  }
}

/** Checks whether a member replies to a ping. Returns undefined if that cannot be determined. */
export const isReachable = async ({ bus }: NodeActorWorld, name: string): Promise<boolean | undefined> => {
  try {
    await askVerb(bus, name, 'presence.ping', {}, { timeoutMs: reversePingTimeoutMs });
    return true;
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return error.code === 'NO_RESPONDERS' || error.code === 'ASK_TIMEOUT' ? false : undefined;
  }
};
