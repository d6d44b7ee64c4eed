/**
 * Effects of `machines/presence.ts`: a failure detector that combines heartbeats with round-robin pings, similar to
 * SWIM. Every member periodically broadcasts one heartbeat, regardless of the cluster size. In between, each node pings
 * the other members in turn. The bus replies immediately for a member that has no connection, so a failure is detected
 * long before a heartbeat is missed.
 */

import type { BusMessage } from '../../bus/bus.ts';
import { askVerb } from '../../bus/requester.ts';
import { type PresenceHeartbeatParams, presenceMachine } from '../../machines/presence.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { duplicateMachinesMax } from '../../protocol/membership/verbs.ts';
import { missingMembersMax } from '../../protocol/messages.ts';
import { type VerbReply, verbs } from '../../protocol/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { type AnswersOf, type EffectsOf, hears, type Refusal, refuse } from '../../runtime/core/define.ts';
import { every, sleepUnlessAborted } from '../../timing/waiting.ts';
import { clusterNow, membersFact, presenceFact } from '../facts.ts';
import { verifyBusMessage } from '../signedMessages.ts';
import { tryStore } from '../tryStore.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { duplicateDetector, duplicateNodeText, ownMachine, resolveDuplicate } from './duplicateNodes.ts';
import { type ClockReadings, peerTable } from './peerTable.ts';

/** Maximum difference between a heartbeat's signed timestamp and the local cluster time. */
const clockToleranceMs = 5 * 60_000;
/** Interval between ping rounds. */
const pingIntervalMs = 2_000;
/** Interval between writes to the store. */
const saveIntervalMs = 60_000;

/** Interval between a member's heartbeats. */
const heartbeatIntervalMs = 30_000;

// ── Heartbeats ──

/** Returns a function that broadcasts this member's heartbeat. */
const createHeartbeatSender = (world: NodeActorWorld) => {
  const peers = peerTable.of(world);
  const { bus, facts, identity } = world;
  return (missing: Names = []): void => {
    const macs = missing.flatMap((name) => facts.get(membersFact)?.byName(name)?.mac ?? []);
    const heartbeat = {
      type: 'presence',
      from: identity.mac,
      count: peers.nextCount(clusterNow(world)),
      timestampMs: Math.floor(clusterNow(world)),
      lateMs: peers.takeLateMs(),
      missing: macs.slice(0, missingMembersMax),
    } as const;
    bus.say('presence.here', signMessage(heartbeat, identity.cluster, identity.sign));
  };
};

const presenceEffects = (world: NodeActorWorld): EffectsOf<typeof presenceMachine> => {
  const { clock, random, store } = world;
  const peers = peerTable.of(world);
  const sendHeartbeat = createHeartbeatSender(world);
  const detector = new FailureDetector(world, sendHeartbeat);
  return {
    trackMembers: () => detector.trackMembers(),
    recordHeartbeat: ({ from, count, lateMs, missing }) => {
      peers.recordResponse(from, lateMs, readClocks(world), count);
      detector.suspect(missing);
      detector.publish();
    },
    sendHeartbeats: (_input, signal) => {
      sendHeartbeat();
      // Start at a random offset. Otherwise nodes that started together would always send at the same moment.
      void sleepUnlessAborted(clock, random.fraction() * heartbeatIntervalMs, signal).then(() => {
        if (signal.aborted) return;
        sendHeartbeat();
        every(clock, heartbeatIntervalMs, () => sendHeartbeat(), signal);
      });
    },
    detectFailures: (_input, signal) => {
      const stopReporting = world.metrics.beforeRead(() => reportDuplicates(world));
      const cleanUp = (): void => {
        stopReporting();
        duplicateDetector.of(world).retainMembers([]);
        reportDuplicates(world);
      };
      signal.addEventListener('abort', cleanUp, { once: true });
      const startMs = clock.elapsed();
      detector.round();
      every(
        clock,
        pingIntervalMs,
        (tick) => {
          peers.recordLag(clock.elapsed() - startMs - tick * pingIntervalMs);
          detector.round();
        },
        signal,
      );
    },
    savePeerTable: (_input, signal) => {
      every(clock, saveIntervalMs, () => void tryStore(world, () => peers.save(store, 2 * saveIntervalMs)), signal);
    },
  };
};

const reportDuplicates = (world: NodeActorWorld): void => {
  const series = duplicateDetector
    .of(world)
    .all()
    .flatMap(({ name, machines }) =>
      machines.map(({ isStopped, place }) => ({ labels: { member: name, machine: place }, value: isStopped ? 0 : 1 })),
    );
  world.metrics.gauges('namesakes', series);
};

/** Verifies heartbeats from other members. Messages from non-members are counted and ignored. */
const receiveHeartbeat = (world: NodeActorWorld) => {
  const peers = peerTable.of(world);
  const ignore = (reason: string): undefined => world.metrics.count('presence_ignored_total', { reason }) as undefined;
  return (
    bus: BusMessage<'presence.here'>,
  ): ({ readonly type: 'heartbeat.received' } & PresenceHeartbeatParams) | Refusal | undefined => {
    const members = world.facts.get(membersFact);
    const sender = members?.byName(bus.from);
    if (!members?.byName(world.identity.name)) return ignore('no_membership');
    if (sender === undefined) return ignore('not_a_member');
    if (sender.role === 'client') return ignore('client');
    const opened = verifyBusMessage(world, bus);
    if ('refused' in opened) return opened;
    const { count, lateMs, missing, timestampMs } = opened.message;
    if (Math.abs(timestampMs - clusterNow(world)) > clockToleranceMs) return refuse('not_fresh');
    if (count <= peers.countOf(sender.name)) return refuse('replayed');
    const names = missing.flatMap((mac) => members.byMac(mac)?.name ?? []);
    return { type: 'heartbeat.received', from: sender.name, count, lateMs, missing: names };
  };
};

// ── Pings ──

/** A member that has been silent for this long has missed more than two heartbeats, so it is pinged. */
const silenceTimeoutMs = 2.5 * heartbeatIntervalMs;
/** Timeout for a ping. */
const pingTimeoutMs = 3_000;
/** Timeout for pinging back a caller that is waiting for the result. */
const pingBackTimeoutMs = 2_000;
const pingReply = verbs['presence.ping'].reply;
/** Maximum number of suspected members pinged in one round, so that a large cluster does not ping all at once. */
const suspectsMax = 16;
/**
 * Maximum number of updates of the connected members between two rounds. Further changes wait for the next round. Each
 * update copies the whole list, so the start of a large cluster would otherwise cost every node quadratic time.
 */
const updatesPerRoundMax = 8;

type Names = readonly string[];

const otherMemberNames = ({ facts, identity }: NodeActorWorld): Names =>
  (facts.get(membersFact)?.all ?? [])
    .filter(({ name, role }) => role !== 'client' && name !== identity.name)
    .map(({ name }) => name);

export const readClocks = ({ clock }: Pick<NodeActorWorld, 'clock'>): ClockReadings => ({
  nowMs: clock.now(),
  elapsedMs: clock.elapsed(),
});

class FailureDetector {
  readonly #world: NodeActorWorld;
  readonly #sendHeartbeat: (missing?: Names) => void;
  readonly #pending = new Set<string>();
  /** Members that other nodes have reported missing, to be pinged in the next round. */
  readonly #reportedMissing = new Set<string>();
  /** Members that were suspected by other nodes. This node checks them but does not broadcast the result. */
  readonly #suspectedByOthers = new Set<string>();
  /** The number of machines per name that was last logged and broadcast. */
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

  constructor(world: NodeActorWorld, sendHeartbeat: (missing?: Names) => void) {
    this.#world = world;
    this.#sendHeartbeat = sendHeartbeat;
  }

  trackMembers(): void {
    const { facts, identity } = this.#world;
    const others = otherMemberNames(this.#world);
    peerTable.of(this.#world).trackMembers(others, readClocks(this.#world));
    duplicateDetector.of(this.#world).retainMembers(others);
    // Each node starts at a different index, so that every member is pinged by exactly one node in each round.
    this.#nextPingIndex = Math.max(0, facts.get(membersFact)?.all.findIndex(({ name }) => name === identity.name) ?? 0);
    this.#reportedVersion = -1;
    this.#updatesThisRound = 0;
    this.publish();
  }

  /** Sends the list of connected members to the statechart if it has changed. */
  publish(): void {
    const peers = peerTable.of(this.#world);
    if (peers.version === this.#reportedVersion || this.#updatesThisRound >= updatesPerRoundMax) return;
    this.#updatesThisRound++;
    this.#reportedVersion = peers.version;
    const connected = peers.connected();
    this.#world.metrics.gauge('members_connected', connected.length);
    this.#world.metrics.gauge('members_away', peers.names.length - connected.length);
    this.#world.self.send({ type: 'connected.changed', connected });
  }

  suspect(names: Names): void {
    for (const name of names) {
      if (!peerTable.of(this.#world).isConnected(name)) continue;
      this.#reportedMissing.add(name);
      this.#suspectedByOthers.add(name);
    }
  }

  round(): void {
    this.#updatesThisRound = 0;
    const peers = peerTable.of(this.#world);
    const at = readClocks(this.#world);
    const wasDisconnected = this.#isDisconnected;
    this.#isDisconnected = this.#world.bus.status().type !== 'connected';
    if (this.#isDisconnected) peers.markAllUnknown(at);
    else {
      if (wasDisconnected) this.#sendHeartbeat();
      if (this.#canPing) this.#pingSuspectsAndNext(at);
      else for (const name of peers.silentMembers(silenceTimeoutMs, at)) peers.markGone(name, at);
    }
    this.publish();
  }

  /** Pings the suspected members, and the next member in turn. */
  #pingSuspectsAndNext(at: ClockReadings): void {
    const peers = peerTable.of(this.#world);
    const unresolvedNames = duplicateDetector.of(this.#world).unresolved();
    const suspects = [
      ...new Set([
        ...this.#reportedMissing,
        ...unresolvedNames,
        ...this.#selectSuspects(peers.suspects(silenceTimeoutMs, at)),
      ]),
    ].slice(0, suspectsMax);
    this.#reportedMissing.clear();
    const next = peers.names[this.#nextPingIndex++ % Math.max(1, peers.names.length)];
    for (const name of suspects)
      void this.#probe(name, unresolvedNames.includes(name) && !this.#suspectedByOthers.has(name));
    if (next === undefined || suspects.includes(next)) return;
    this.#suspectedByOthers.delete(next);
    void this.#probe(next, true);
  }

  /**
   * Selects this round's share of the suspects. It differs between nodes and between rounds. Otherwise all nodes would
   * ping the same few members, and a few hung members would hide the rest.
   */
  #selectSuspects(names: Names): Names {
    if (names.length <= suspectsMax) return names;
    const start = (this.#nextPingIndex * suspectsMax) % names.length;
    return [...names.slice(start), ...names.slice(0, start)].slice(0, suspectsMax);
  }

  async #probe(name: string, shouldBroadcast = false): Promise<void> {
    if (this.#pending.has(name)) return;
    this.#pending.add(name);
    const peers = peerTable.of(this.#world);
    try {
      const { lateMs } = await this.#ping(name, shouldBroadcast);
      peers.recordResponse(name, lateMs, readClocks(this.#world));
    } catch (error) {
      const isLost = this.#onPingFailed(name, error);
      if (isLost && shouldBroadcast) this.#sendHeartbeat([name]);
    } finally {
      this.#pending.delete(name);
    }
    this.publish();
  }

  /**
   * Pings a member. If several machines use its name, they all reply. The request lists the known duplicates, so that
   * they can decide which one stops.
   */
  async #ping(name: string, shouldBroadcast: boolean): Promise<VerbReply<'presence.ping'>> {
    const known = duplicateDetector.of(this.#world);
    const pingNumber = known.recordPing(name);
    const onReply = ({ machine }: VerbReply<'presence.ping'>): void => {
      if (machine === undefined) return;
      known.recordReply(name, machine, pingNumber);
      this.#checkDuplicates(name, shouldBroadcast);
    };
    const onExtraReply = (reply: unknown): void => {
      const { data } = pingReply.safeParse(reply);
      if (data === undefined) return;
      onReply(data);
      // A second reply to the first ping may also come from a process that has just restarted.
      if (known.mayBeTwo(name)) this.#probeAgain(name, shouldBroadcast);
    };
    const machines = known.of(name).slice(0, duplicateMachinesMax);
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
    const machines = duplicateDetector.of(this.#world).of(name);
    if (machines.length === (this.#reportedMachineCounts.get(name) ?? 0)) return;
    this.#reportedMachineCounts.set(name, machines.length);
    if (machines.length > 0) {
      this.#world.log.warn('name_taken_twice', { name, reason: duplicateNodeText(name, machines) });
      this.#probeAgain(name, shouldBroadcast);
    }
    if (shouldBroadcast) this.#sendHeartbeat([name]);
  }

  #probeAgain(name: string, shouldBroadcast: boolean): void {
    this.#world.clock.after(0, () => void this.#probe(name, shouldBroadcast));
  }

  /**
   * Updates a member's status after a failed ping.
   * @returns true if the member has just changed from connected to gone
   */
  #onPingFailed(name: string, error: unknown): boolean {
    if (!(error instanceof IsochronError)) throw error;
    const peers = peerTable.of(this.#world);
    const at = readClocks(this.#world);
    const wasConnected = peers.isConnected(name);
    switch (error.code) {
      case 'NO_RESPONDERS':
        peers.markGone(name, at);
        return wasConnected;
      case 'ASK_TIMEOUT':
        peers.recordTimeout(name, at, silenceTimeoutMs);
        return false;
      case 'BUS_DENIED':
        this.#canPing = false;
        return false;
      case 'BUS_UNAVAILABLE':
        return false;
      default:
        // A node of version 0.1 does not support the ping, but its error reply shows that it is alive.
        peers.recordResponse(name, 0, at);
        return false;
    }
  }
}

/** Checks whether a member replies to a ping. Returns undefined if that cannot be determined. */
const isReachable = async ({ bus }: NodeActorWorld, name: string): Promise<boolean | undefined> => {
  try {
    await askVerb(bus, name, 'presence.ping', {}, { timeoutMs: pingBackTimeoutMs });
    return true;
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return error.code === 'NO_RESPONDERS' || error.code === 'ASK_TIMEOUT' ? false : undefined;
  }
};

// ── Definition ───────────────────────────────────────────────────────────────

export const presence = defineNodeActor({
  name: 'presence',
  machine: presenceMachine,
  effects: presenceEffects,
  receives: (world) => ({ 'presence.here': receiveHeartbeat(world) }),
  hears: ({ identity }) => [
    hears(membersFact, (members) =>
      members?.byName(identity.name) === undefined ? { type: 'member.left' } : { type: 'member.joined' },
    ),
  ],
  states: (state) => [state(presenceFact, ({ context }) => ({ connected: context.connected }))],
  answers: (world): AnswersOf<typeof presenceMachine> => ({
    'presence.ping': async (_, { from, payload }) => {
      resolveDuplicate(world, from, payload.machines ?? []);
      const machine = ownMachine(world);
      const heard = payload.back === true ? await isReachable(world, from) : undefined;
      return {
        lateMs: peerTable.of(world).lateMs,
        ...(machine === undefined ? {} : { machine }),
        ...(heard === undefined ? {} : { heard }),
      };
    },
    'presence.status': () => ({ atMs: world.clock.now(), members: peerTable.of(world).list() }),
  }),
});
