/**
 * Decides whom a node pings in a round. Validators ping each other in turn. A device's link may be metered, so a ping
 * to or from a device needs a reason: a hint, an overdue heartbeat, a duplicate, or a rare routine check.
 */
import { presenceIntervalMs, routineProbeIntervalMs } from '../../protocol/intervals.ts';
import { membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { duplicateDetector } from './duplicateNodes.ts';
import { type PeerStatus, peerTable, pingIntervalMs } from './peerTable.ts';

/** Maximum number of suspects in one round, so that a fleet that returns at once does not overwhelm a validator. */
const suspectsMax = 16;
/** Duplicates need regular reports about each other, because those expire after half a minute. */
const duplicatePingIntervalMs = 5_000;

interface Peer extends Readonly<PeerStatus> {
  readonly name: string;
  readonly isValidator: boolean;
}

const byLongestWait = (a: Peer, b: Peer): number =>
  Number(b.isValidator) - Number(a.isValidator) ||
  Number(a.pingedAtMs > b.pingedAtMs) - Number(a.pingedAtMs < b.pingedAtMs);

/** Returns the members to ping now. `pendingNames` are left out, so that no ping queues behind an earlier one. */
export const selectPingTargets = (world: NodeActorWorld, pendingNames: ReadonlySet<string>): readonly string[] => {
  const { parameters } = world.config;
  const members = world.facts.get(membersFact);
  const table = peerTable.of(world);
  const duplicates = duplicateDetector.of(world);
  const nowMs = world.clock.elapsed();
  const peers = table.names
    .flatMap((name): Peer[] => {
      const status = table.get(name);
      if (status === undefined || pendingNames.has(name)) return [];
      return [{ ...status, name, isValidator: members?.byName(name)?.role === 'validator' }];
    })
    .sort(byLongestWait);
  const unresolvedNames = new Set(duplicates.namesToPingAgain());
  const isRequested = ({ name, needsPing, missedPings, pingedAtMs, state }: Peer): boolean =>
    needsPing ||
    (missedPings === 1 && state !== 'gone') ||
    unresolvedNames.has(name) ||
    (duplicates.hasStoppedMachine(name) && nowMs - pingedAtMs >= duplicatePingIntervalMs);
  if (world.identity.role !== 'validator') return peers.filter(isRequested).map(({ name }) => name);

  const overdueMs = presenceIntervalMs(parameters) + parameters.answerTimeoutMs;
  const isSuspect = (peer: Peer): boolean =>
    isRequested(peer) ||
    peer.state === 'unknown' ||
    (peer.state !== 'gone' && (peer.missedPings > 0 || nowMs - peer.lastResponseAtMs > overdueMs));
  const others = peers.filter((peer) => !isSuspect(peer));
  // The validators share the routine pings, so that more validators do not cost a device more.
  const deviceIntervalMs = routineProbeIntervalMs(parameters) * (members?.validators.length ?? 1);
  const validatorIntervalMs = parameters.heartbeatIntervalMs - pingIntervalMs;
  return [
    ...peers.filter(isSuspect).slice(0, suspectsMax),
    others.find(({ isValidator, pingedAtMs }) => isValidator && nowMs - pingedAtMs >= validatorIntervalMs),
    others.find(({ isValidator, pingedAtMs }) => !isValidator && nowMs - pingedAtMs >= deviceIntervalMs),
    // The server replies for a device that has no connection, so this ping costs the device nothing.
    others.find(({ isValidator, state }) => !isValidator && state === 'gone'),
  ].flatMap((peer) => peer?.name ?? []);
};
