/**
 * Detects and resolves duplicate nodes: two machines running under one name, such as a replaced machine that was
 * powered on again, or a cloned disk. Anything in a file is cloned too, so each start of a node draws a random start ID
 * and includes it in replies to presence pings. Two IDs that are live at the same time are two machines, and all but
 * one of them stop.
 *
 * A node that pings the name receives both replies. It reports a duplicate only if both IDs were known before a ping
 * that both answered. A process that has been restarted no longer replies, so clock errors, pauses and late messages
 * cannot cause a false positive. A machine stops only if a majority of the validators it can reach report the
 * duplicate, so one malicious member cannot stop it.
 *
 * If the membership cannot tell the two apart, the one that connected first continues, because applications already
 * rely on it. A laptop that resumes from sleep counts as later than its replacement. The other machine stays connected
 * but inactive, so that it remains visible.
 *
 * In a `DuplicateMachine`, `start` is the start ID, `place` describes the host, and `isMeant` says whether the
 * membership lists that machine's keys and server.
 *
 * Trade-off: a clone of a running memory image has the same ID and is not detected. Each ping also gets an extra reply
 * while the duplicate exists.
 */

import { toServerUrls } from '../../protocol/membership/multiaddr.ts';
import type { DuplicateMachine } from '../../protocol/membership/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { presenceFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { currentSnapshot, indexedMembers } from './currentSnapshot.ts';
import { pingIntervalMs } from './peerTable.ts';

// ── Detection by other nodes ──

interface Responder {
  machine: DuplicateMachine;
  /** Number of pings that had been sent when this machine first replied. */
  readonly knownSincePing: number;
  /** Number of the last ping that it replied to. */
  lastAnsweredPing: number;
}

/** The recent pings to one member, and the machines that replied. */
interface PingedMember {
  recentPings: readonly number[];
  readonly responders: Map<string, Responder>;
}

/** A machine is considered gone after this many unanswered pings. */
const missedPingsMax = 2;

/** Tracks which machines reply under each member name. */
export class DuplicateDetector {
  #pingCount = 0;
  readonly #pingedMembers = new Map<string, PingedMember>();

  /** Records a new ping to a member and returns its number. */
  recordPing(name: string): number {
    const member = this.#pingedMembers.get(name) ?? { recentPings: [], responders: new Map() };
    this.#pingedMembers.set(name, member);
    member.recentPings = [...member.recentPings.slice(-missedPingsMax), ++this.#pingCount];
    for (const [startId, { lastAnsweredPing }] of member.responders)
      if (lastAnsweredPing < (member.recentPings[0] ?? 0)) member.responders.delete(startId);
    return this.#pingCount;
  }

  recordReply(name: string, machine: DuplicateMachine, ping: number): void {
    const responders = this.#pingedMembers.get(name)?.responders;
    const responder = responders?.get(machine.start);
    if (responder === undefined)
      responders?.set(machine.start, { machine, knownSincePing: this.#pingCount, lastAnsweredPing: ping });
    else {
      responder.machine = machine;
      responder.lastAnsweredPing = Math.max(responder.lastAnsweredPing, ping);
    }
  }

  /** Returns the duplicated member names that need another ping, to confirm which machines are still active. */
  namesToPingAgain(): readonly string[] {
    const names: string[] = [];
    for (const [name, { responders, recentPings }] of this.#pingedMembers) {
      if (responders.size < 2) continue;
      const lastPing = recentPings.at(-1) ?? 0;
      const hasMissingReply = [...responders.values()].some(({ lastAnsweredPing }) => lastAnsweredPing < lastPing);
      const activeCount = this.findDuplicates(name).filter(({ isStopped }) => !isStopped).length;
      if (hasMissingReply || activeCount !== 1) names.push(name);
    }
    return names;
  }

  /** A stopped machine learns only from further pings whether the other one is still running. */
  hasStoppedMachine(name: string): boolean {
    return [...(this.#pingedMembers.get(name)?.responders.values() ?? [])].some(({ machine }) => machine.isStopped);
  }

  /**
   * Returns true if several machines have replied under this name but are not yet known to have run at the same time.
   * The next ping decides.
   */
  isPossibleDuplicate(name: string): boolean {
    return (this.#pingedMembers.get(name)?.responders.size ?? 0) > 1 && this.findDuplicates(name).length === 0;
  }

  /**
   * Returns the machines that share a name, or an empty list if there is only one. Two machines that were both known
   * before a ping that both answered were running at the same time, regardless of message delays and clock errors.
   */
  findDuplicates(name: string): readonly DuplicateMachine[] {
    const responders = [...(this.#pingedMembers.get(name)?.responders.values() ?? [])];
    const ranConcurrently = (a: Responder, b: Responder): boolean =>
      a !== b && Math.max(a.knownSincePing, b.knownSincePing) < Math.min(a.lastAnsweredPing, b.lastAnsweredPing);
    return responders
      .filter((responder) => responders.some((otherResponder) => ranConcurrently(responder, otherResponder)))
      .map(({ machine }) => machine)
      .sort((a, b) => (a.start < b.start ? -1 : 1));
  }

  /** Returns every name that is used by several machines. */
  listDuplicates(): readonly { readonly name: string; readonly machines: readonly DuplicateMachine[] }[] {
    return [...this.#pingedMembers.keys()]
      .map((name) => ({ name, machines: this.findDuplicates(name) }))
      .filter(({ machines }) => machines.length > 0);
  }

  /** Removes names that are no longer members. */
  retainMembers(names: readonly string[]): void {
    const members = new Set(names);
    for (const name of this.#pingedMembers.keys()) if (!members.has(name)) this.#pingedMembers.delete(name);
  }
}

export const duplicateDetector = memo('presence.namesakes', () => new DuplicateDetector());

// ── Resolution by the duplicates themselves ──

/** Two machines that connected within this time of each other are tied, and the lower start ID wins. */
const tieToleranceMs = 2_000;
/** A stopped machine considers the other machine gone if no member has reported it for this long. */
const reportExpiryBaseMs = 30_000;
/**
 * If two machines share a name for less than this time, the overlap counts as a planned replacement. Some deployments
 * start the new container before they stop the old one.
 */
const replacementOverlapMaxMs = 30_000;

/** Returns how long a report stays valid. It grows with the cluster, because members are pinged in turn. */
const reportExpiryMs = (world: Pick<NodeActorWorld, 'memory'>): number =>
  reportExpiryBaseMs + pingIntervalMs * (currentSnapshot(world)?.snapshot.members.length ?? 0);

/** Each member's latest report of the machines that use this node's name. */
const duplicateReports = memo(
  'presence.said',
  () => new Map<string, { machines: readonly DuplicateMachine[]; atMs: number }>(),
);

/**
 * Returns the machines reported by a majority of the reachable validators, so that one malicious member cannot stop a
 * machine. If no validator is reachable, a majority of the reachable members is used. A stopped machine does not track
 * its peers, so it accepts all reports.
 */
const reportedMachines = (world: DuplicateWorld): readonly DuplicateMachine[] => {
  const reports = duplicateReports.of(world);
  for (const [name, { atMs }] of reports)
    if (world.clock.elapsed() - atMs > reportExpiryMs(world)) reports.delete(name);
  // Return early if there are no reports, because this runs for every ping and the rest scans all members.
  if (reports.size === 0) return [];
  const connected = new Set(world.facts.get(presenceFact)?.connected);
  const members = currentSnapshot(world)?.snapshot.members ?? [];
  const validators = members.filter(({ name, role }) => role === 'validator' && connected.has(name));
  const voters = validators.length > 0 ? validators.map(({ name }) => name) : [...connected];
  const isStopped = duplicateStopReason(world) !== undefined;
  const machines = new Map(
    [...reports.values()].flatMap((report) => report.machines.map((machine) => [machine.start, machine])),
  );
  return [...machines.values()].filter(({ start: startId }) => {
    const names = [...reports].flatMap(([name, report]) =>
      report.machines.some((machine) => machine.start === startId) ? [name] : [],
    );
    return isStopped || 2 * names.filter((name) => voters.includes(name)).length > voters.length;
  });
};

/**
 * Chooses which of two machines continues: the one whose keys and server are in the membership, then the one that has
 * not stopped, then the one that connected first.
 */
const preferredMachine = (a: DuplicateMachine, b: DuplicateMachine): DuplicateMachine => {
  if (a.isMeant !== b.isMeant) return a.isMeant ? a : b;
  if (a.isStopped !== b.isStopped) return a.isStopped ? b : a;
  if (Math.abs(a.upMs - b.upMs) > tieToleranceMs) return a.upMs > b.upMs ? a : b;
  return a.start < b.start ? a : b;
};

/** Why this machine has stopped. */
interface StopState {
  readonly reason: string;
  /** When this machine stopped, on the monotonic clock. */
  readonly sinceMs: number;
  /** When the other machine was last reported, on the monotonic clock. */
  readonly lastReportedMs: number;
}

const stopState = memo('presence.stopped', (): StopState | undefined => undefined);

/** The RPC methods that a stopped machine still serves. */
const methodsAllowedWhileStopped = ['presence.ping'];

type DuplicateWorld = Pick<NodeActorWorld, 'bus' | 'clock' | 'config' | 'facts' | 'identity' | 'memory'>;

/** The stop reason that was last reported to the statechart. */
const lastReportedStopReason = memo('presence.told', (): string | undefined => undefined);

/**
 * Returns the stop reason if this machine has stopped since the last call, null if it has resumed, and undefined if
 * nothing has changed.
 */
export const takeStopReasonChange = (world: Pick<NodeActorWorld, 'memory'>): string | null | undefined => {
  const reason = duplicateStopReason(world);
  if (reason === lastReportedStopReason.of(world)) return undefined;
  lastReportedStopReason.set(world, reason);
  return reason ?? null;
};

/** Returns the reason why this node is inactive despite being a member, or undefined if it is active. */
export const duplicateStopReason = (world: Pick<NodeActorWorld, 'memory'>): string | undefined =>
  stopState.of(world)?.reason;

/**
 * Monotonic time at which this machine last connected. Duplicates are ranked by connection time rather than start time,
 * so that a laptop that wakes from sleep does not displace the machine that replaced it.
 */
const connectedAtMs = memo('presence.connected', (): number | undefined => undefined);

export const recordConnection = (world: Pick<NodeActorWorld, 'clock' | 'memory'>): void =>
  connectedAtMs.set(world, world.clock.elapsed());

export const lastConnectedAtMs = (world: Pick<NodeActorWorld, 'config' | 'memory'>): number =>
  connectedAtMs.of(world) ?? world.config.startedAtMs;

/** Returns this machine's description for a ping reply. */
export const describeLocalMachine = (world: DuplicateWorld): DuplicateMachine | undefined => {
  const { clock, config } = world;
  if (config.start === undefined) return undefined;
  const { number: startId, place: location } = config.start;
  const connectedForMs = Math.round(clock.elapsed() - lastConnectedAtMs(world));
  return {
    start: startId,
    place: location,
    upMs: connectedForMs,
    isMeant: matchesMembership(world),
    isStopped: duplicateStopReason(world) !== undefined,
  };
};

/** Checks whether the membership lists this machine's keys and the address of its server. */
const matchesMembership = (world: DuplicateWorld): boolean => {
  const { config, identity } = world;
  const snapshot = currentSnapshot(world)?.snapshot;
  if (snapshot === undefined) return true;
  const member = indexedMembers(snapshot).byName(identity.name);
  const servers = member?.addresses.flatMap(toServerUrls) ?? [];
  const server = config.start?.server;
  return (
    member?.peerId === identity.peerId && (server === undefined || servers.length === 0 || servers.includes(server))
  );
};

/** Decides whether this machine continues, given a member's report of the machines that use its name. */
export const resolveDuplicate = (world: DuplicateWorld, from: string, machines: readonly DuplicateMachine[]): void => {
  const { bus, clock } = world;
  const thisMachine = describeLocalMachine(world);
  if (thisMachine === undefined) return;
  if (machines.length === 0) duplicateReports.of(world).delete(from);
  else duplicateReports.of(world).set(from, { machines, atMs: clock.elapsed() });
  const otherMachines = reportedMachines(world).filter(({ start: startId }) => startId !== thisMachine.start);
  const previousStop = stopState.of(world);
  if (otherMachines.length === 0) {
    if (previousStop === undefined || clock.elapsed() - previousStop.lastReportedMs <= reportExpiryMs(world)) return;
    bus.answerOnly(undefined);
    // The other machine has gone. A brief overlap was a planned replacement, so this machine resumes. After a long
    // overlap, an operator must decide which machine is the right one.
    if (thisMachine.isMeant && previousStop.lastReportedMs - previousStop.sinceMs < replacementOverlapMaxMs)
      stopState.set(world, undefined);
    else if (!previousStop.reason.endsWith(duplicateDisconnectedHint))
      stopState.set(world, { ...previousStop, reason: previousStop.reason + duplicateDisconnectedHint });
    return;
  }
  const winner = otherMachines.reduce(preferredMachine, thisMachine);
  const reason = winner === thisMachine ? undefined : describeStop(world.identity.name, thisMachine, winner);
  const lastReportedMs = Math.max(...[...duplicateReports.of(world).values()].map(({ atMs }) => atMs));
  stopState.set(
    world,
    reason === undefined ? undefined : { reason, sinceMs: previousStop?.sinceMs ?? lastReportedMs, lastReportedMs },
  );
  bus.answerOnly(reason === undefined ? undefined : methodsAllowedWhileStopped);
};

const duplicateDisconnectedHint =
  '; the other machine has disconnected, so restart this machine if it should take over';

const describeStop = (name: string, thisMachine: DuplicateMachine, winner: DuplicateMachine): string => {
  const cause = thisMachine.isMeant ? 'it connected first' : 'the membership lists that machine';
  return `${winner.place} is also running as ${name} and ${cause}, so this machine is inactive`;
};

/** Resumes this machine at an operator's request. Returns the reason if it cannot resume, or undefined. */
export const tryResume = (world: DuplicateWorld): string | undefined => {
  const previousStop = stopState.of(world);
  if (previousStop === undefined || world.clock.elapsed() - previousStop.lastReportedMs <= reportExpiryMs(world))
    return previousStop?.reason;
  stopState.set(world, undefined);
  lastReportedStopReason.set(world, undefined);
  return undefined;
};

// ── Messages ──

/** Describes a duplicate node and the command that resolves it. */
export const duplicateNodeText = (name: string, machines: readonly DuplicateMachine[]): string => {
  const locations = machines.map(({ isStopped, place: location }) => `${location}${isStopped ? ' (inactive)' : ''}`);
  return `two machines are running as ${name}: ${locations.join(' and ')}; switch off the wrong one, or give the right one new keys: isochron replace ${name}`;
};
