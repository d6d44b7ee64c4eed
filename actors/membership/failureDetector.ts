/**
 * Pings the other members to detect those that are down or hung, and those whose name two machines are using. It is one
 * half of the `presence` actor's failure detector. `presence.ts` has the other half, the heartbeats.
 */
import { askVerb } from '../../bus/askVerb.ts';
import { askTimeoutMaxMs } from '../../bus/requester.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { presenceIntervalMs } from '../../protocol/intervals.ts';
import { duplicateMachinesMax } from '../../protocol/membership/verbs.ts';
import { type VerbReply, verbs } from '../../protocol/verbs.ts';
import { membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { duplicateDetector, duplicateNodeText } from './duplicateNodes.ts';
import { type ClockReadings, peerTable } from './peerTable.ts';
import { selectPingTargets } from './pingSchedule.ts';

/** A member is gone once it has been silent for this many heartbeat intervals, and for at least the minimum time. */
const silentIntervalsMax = 2.5;
const silenceTimeoutMinMs = 75_000;
const pingTimeoutMinMs = 3_000;
/** On a device's link, a ping may wait behind other messages, so it gets this multiple of `answerTimeoutMs`. */
const devicePingTimeoutFactor = 4;
/** Timeout for a reverse ping, which a caller requests to find out whether it is reachable. */
const reversePingTimeoutMs = 2_000;
const pingReplySchema = verbs['presence.ping'].reply;
/**
 * Maximum number of updates of the connected members between two rounds. Further changes wait for the next round. Each
 * update copies the whole list, so the start of a large cluster would otherwise cost every node quadratic time.
 */
const updatesPerRoundMax = 8;

export type MemberNames = readonly string[];

const watchedNames = ({ facts, identity }: NodeActorWorld): MemberNames =>
  (facts.get(membersFact)?.all ?? [])
    .filter(({ role }) => role === 'validator' || (role === 'device' && identity.role === 'validator'))
    .flatMap(({ name }) => (name === identity.name ? [] : name));

export const readClocks = ({ clock }: Pick<NodeActorWorld, 'clock'>): ClockReadings => ({
  nowMs: clock.now(),
  elapsedMs: clock.elapsed(),
});

/**
 * Pings the members that `pingSchedule.ts` selects, and updates the peer table. A validator broadcasts a failure only
 * if it found that failure itself.
 */
export class FailureDetector {
  readonly #world: NodeActorWorld;
  readonly #sendHeartbeat: (missing?: MemberNames) => void;
  readonly #pendingPings = new Set<string>();
  /** Members that were suspected by other nodes. This node checks them but does not broadcast the result. */
  readonly #suspectedByOthers = new Set<string>();
  /** The last reported number of machines running under each member name, used to report only changes. */
  readonly #reportedMachineCounts = new Map<string, number>();
  readonly #silenceTimeoutMs: number;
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
    this.#silenceTimeoutMs = Math.max(
      silenceTimeoutMinMs,
      silentIntervalsMax * presenceIntervalMs(world.config.parameters),
    );
  }

  trackMembers(): void {
    const peerNames = watchedNames(this.#world);
    peerTable.of(this.#world).trackMembers(peerNames, readClocks(this.#world));
    duplicateDetector.of(this.#world).retainMembers(peerNames);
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
    this.#world.self.send({ type: 'connected.changed', connected: peers.connected() });
  }

  suspect(names: MemberNames): void {
    const peers = peerTable.of(this.#world);
    for (const name of names) {
      if (!peers.isConnected(name)) continue;
      peers.requestPing(name);
      this.#suspectedByOthers.add(name);
    }
  }

  runRound(): void {
    this.#updatesThisRound = 0;
    const peers = peerTable.of(this.#world);
    const clocks = readClocks(this.#world);
    if (this.#world.bus.status().type !== 'connected') peers.markAllUnknown(clocks);
    else if (this.#canPing) {
      for (const name of selectPingTargets(this.#world, this.#pendingPings)) {
        const isOwnSuspicion = !this.#suspectedByOthers.delete(name);
        void this.#probe(name, { shouldBroadcast: isOwnSuspicion && this.#world.identity.role === 'validator' });
      }
    } else for (const name of peers.silentMembers(this.#silenceTimeoutMs, clocks)) peers.markGone(name, clocks);
    this.publishConnected();
  }

  #isBetweenValidators(name: string): boolean {
    const { facts, identity } = this.#world;
    return identity.role === 'validator' && facts.get(membersFact)?.byName(name)?.role === 'validator';
  }

  #pingTimeoutMs(name: string): number {
    const factor = this.#isBetweenValidators(name) ? 1 : devicePingTimeoutFactor;
    return Math.min(
      askTimeoutMaxMs,
      Math.max(pingTimeoutMinMs, factor * this.#world.config.parameters.answerTimeoutMs),
    );
  }

  async #probe(name: string, { shouldBroadcast }: { readonly shouldBroadcast: boolean }): Promise<void> {
    if (this.#pendingPings.has(name)) return;
    this.#pendingPings.add(name);
    const peers = peerTable.of(this.#world);
    peers.recordPingSent(name, readClocks(this.#world));
    try {
      const { condition, lateMs } = await this.#ping(name, shouldBroadcast);
      peers.recordResponse(name, lateMs, readClocks(this.#world));
      peers.recordPingReply(name, condition, readClocks(this.#world));
    } catch (error) {
      const wasConnected = peers.isConnected(name);
      this.#onPingFailed(name, error);
      if (wasConnected && !peers.isConnected(name) && this.#isBetweenValidators(name)) {
        // The devices on that validator's server may have been lost with it.
        peers.requestAllPings();
        if (shouldBroadcast) this.#sendHeartbeat([name]);
      }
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
      timeoutMs: this.#pingTimeoutMs(name),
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

  #onPingFailed(name: string, error: unknown): void {
    if (!(error instanceof IsochronError)) throw error;
    const peers = peerTable.of(this.#world);
    const clocks = readClocks(this.#world);
    switch (error.code) {
      case 'NO_RESPONDERS':
        peers.markGone(name, clocks);
        break;
      case 'ASK_TIMEOUT':
        peers.recordTimeout(name, clocks, this.#silenceTimeoutMs);
        break;
      case 'BUS_DENIED':
        this.#canPing = false;
        break;
      case 'BUS_UNAVAILABLE':
        peers.requestPing(name);
        break;
      default:
        // Any other error is a reply, which shows that the node is alive.
        peers.recordResponse(name, 0, clocks);
        peers.recordPingReply(name, undefined, clocks);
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
