/** Reports which members are online: a validator from its peer table, and a device from its last check-in. */
import { toHex } from '../../protocol/bytes.ts';
import { unreportedVersion } from '../../protocol/health.ts';
import { slowRoundTripMs } from '../../protocol/intervals.ts';
import type { PeerStatusReport, PresenceStatus } from '../../protocol/membership/verbs.ts';
import { clusterNow, membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { checkIns } from './checkIn.ts';
import { clockOffsetToleranceMs } from './deviceCondition.ts';
import { inheritedRevocations } from './inheritedRevocations.ts';
import { peerTable } from './peerTable.ts';

const byName = (a: PeerStatusReport, b: PeerStatusReport): number => (a.name < b.name ? -1 : 1);

export const validatorPresenceReport = (world: NodeActorWorld, isBrief: boolean): PresenceStatus => {
  const atMs = world.clock.now();
  // A device that a rebuild has listed again is locked out, and must not pass for an omitted, healthy one.
  const lockedOutDevices = inheritedRevocations
    .of(world)
    .members.filter(({ role }) => role === 'device')
    .map(({ name }): PeerStatusReport => ({ name, state: 'gone', sinceMs: atMs, heardMs: null }));
  const members = [...peerTable.of(world).list(), ...lockedOutDevices].sort(byName);
  const hash = world.facts.get(membersFact)?.hash;
  if (!isBrief || hash === undefined) return { atMs, members };
  const ownOffsetMs = clusterNow(world) - atMs;
  // The median is the version of the majority, if there is one. A fleet often lags behind its validators.
  const versions = members
    .flatMap(({ condition }) => (condition ? (condition.version ?? unreportedVersion) : []))
    .sort();
  const version = versions[Math.floor(versions.length / 2)];
  const isOmitted = ({ condition, roundTripMs = 0 }: PeerStatusReport): boolean =>
    condition?.isHealthy === true &&
    (condition.version ?? unreportedVersion) === version &&
    roundTripMs < slowRoundTripMs &&
    Math.abs(condition.offsetMs - ownOffsetMs) <= clockOffsetToleranceMs;
  const components = new Set(members.filter(isOmitted).flatMap(({ condition }) => condition?.components ?? []));
  return {
    atMs,
    members: members.filter((member) => !isOmitted(member)),
    omitted: { membership: toHex(hash), components: [...components], version },
  };
};

export const devicePresenceReport = async (world: NodeActorWorld): Promise<PresenceStatus> => {
  await checkIns.of(world).refresh(world);
  const atMs = world.clock.now();
  const { all = [], devices = [] } = world.facts.get(membersFact) ?? {};
  const { absent = [], online = 0 } = checkIns.of(world).count(world) ?? {};
  const unlistedState = online + absent.length === all.length ? 'here' : 'unknown';
  const otherDevices = devices
    .filter(({ name }) => name !== world.identity.name)
    .map(({ name }): PeerStatusReport => {
      return { name, state: absent.includes(name) ? 'gone' : unlistedState, sinceMs: atMs, heardMs: null };
    });
  return { atMs, members: [...peerTable.of(world).list(), ...otherDevices].sort(byName) };
};

export const setPresenceGauges = (world: NodeActorWorld): void => {
  const { devices = [], validators = [] } = world.facts.get(membersFact) ?? {};
  const connectedCount =
    world.identity.role === 'validator'
      ? peerTable.of(world).connected().length
      : (checkIns.of(world).count(world)?.online ?? 1) - 1;
  world.metrics.gauge('members_connected', connectedCount);
  world.metrics.gauge('members_away', Math.max(0, devices.length + validators.length - 1 - connectedCount));
};
