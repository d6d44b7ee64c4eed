/**
 * Effects of `machines/presence.ts`: a failure detector that combines heartbeats with round-robin pings, similar to
 * SWIM. Every member periodically broadcasts one heartbeat, but only validators subscribe, so a device's traffic
 * does not depend on the cluster size. In between, the validators ping each other in turn. The bus replies immediately
 * for a member that has no connection, so a validator's failure is detected long before a heartbeat is missed.
 */

import type { BusMessage } from '../../bus/bus.ts';
import { type PresenceHeartbeatParams, presenceMachine } from '../../machines/presence.ts';
import { presenceIntervalMs } from '../../protocol/intervals.ts';
import { missingMembersMax } from '../../protocol/messages.ts';
import { signMessage } from '../../protocol/wire.ts';
import { type EffectsOf, hears, type Refusal, refuse } from '../../runtime/core/definition/define.ts';
import { every, everyAligned, sleepUnlessAborted } from '../../timing/waiting.ts';
import type { AnswersOf } from '../answers.ts';
import { clusterNow, membersFact, presenceFact } from '../facts.ts';
import { verifyBusMessage } from '../signedMessages.ts';
import { tryStore } from '../tryStore.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { conditionReporter } from './deviceCondition.ts';
import { describeLocalMachine, duplicateDetector, lastConnectedAtMs, resolveDuplicate } from './duplicateNodes.ts';
import { FailureDetector, isReachable, type MemberNames, readClocks } from './failureDetector.ts';
import { peerTable, pingIntervalMs } from './peerTable.ts';
import { devicePresenceReport, setPresenceGauges, validatorPresenceReport } from './presenceReport.ts';

/** Maximum difference between a heartbeat's signed timestamp and the local cluster time. */
const clockToleranceMs = 5 * 60_000;
/** How often a device checks its own condition. It shares the wake-up of a ping round. */
const conditionCheckIntervalMs = 2 * pingIntervalMs;
/** Interval between writes to the store. */
const saveIntervalMs = 60_000;

// ── Heartbeats ──

/** Returns a function that broadcasts this member's heartbeat. */
const createHeartbeatSender = (world: NodeActorWorld) => {
  const peers = peerTable.of(world);
  const { bus, facts, identity } = world;
  return (missingMembers: MemberNames = []): void => {
    const requestsPing = identity.role === 'device' && conditionReporter.of(world).takeRequest(world);
    const names = requestsPing ? [identity.name] : missingMembers;
    const macs = names.flatMap((name) => facts.get(membersFact)?.byName(name)?.mac ?? []);
    const heartbeat = {
      type: 'presence',
      from: identity.mac,
      count: peers.nextSequenceNumber(clusterNow(world), clockToleranceMs),
      timestampMs: Math.max(0, Math.floor(clusterNow(world))),
      lateMs: peers.takeMaxLagMs(),
      missing: macs.slice(0, missingMembersMax),
    } as const;
    bus.say('presence.here', signMessage(heartbeat, identity.cluster, identity.sign));
  };
};

/** Sends a heartbeat periodically, after each connection, and when a device's condition changes. */
const runHeartbeats = (world: NodeActorWorld, sendHeartbeat: () => void, signal: AbortSignal): void => {
  const { bus, clock, config, identity, random } = world;
  const intervalMs = presenceIntervalMs(config.parameters);
  const reporter = conditionReporter.of(world);
  // The pings that follow also find a second machine with this name, and confirm a shutdown.
  const announce = (): void => {
    reporter.requestPings();
    if (bus.status().type === 'connected') sendHeartbeat();
  };
  announce();
  let connectedAtMs = lastConnectedAtMs(world);
  const announceIfReconnected = (): void => {
    if (lastConnectedAtMs(world) === connectedAtMs) return;
    connectedAtMs = lastConnectedAtMs(world);
    // Requests for a ping may have been missed.
    if (identity.role === 'validator') peerTable.of(world).requestAllPings();
    announce();
  };
  everyAligned(clock, pingIntervalMs, announceIfReconnected, signal);
  // Start at a random offset. Otherwise nodes that started together would always send at the same moment.
  void sleepUnlessAborted(clock, random.fraction() * intervalMs, signal).then(() => {
    if (signal.aborted) return;
    sendHeartbeat();
    every(clock, intervalMs, () => sendHeartbeat(), signal);
  });
  if (identity.role !== 'device') return;
  signal.addEventListener('abort', announce, { once: true });
  everyAligned(clock, conditionCheckIntervalMs, () => reporter.hasNews(world) && sendHeartbeat(), signal);
};

const presenceEffects = (world: NodeActorWorld): EffectsOf<typeof presenceMachine> => {
  const { clock, store } = world;
  const peers = peerTable.of(world);
  const sendHeartbeat = createHeartbeatSender(world);
  const detector = new FailureDetector(world, sendHeartbeat);
  return {
    trackMembers: () => detector.trackMembers(),
    recordHeartbeat: ({ from, count: heartbeatSeq, lateMs, missing: missingMembers }) => {
      peers.recordResponse(from, lateMs, readClocks(world), heartbeatSeq);
      detector.suspect(missingMembers);
      detector.publishConnected();
    },
    sendHeartbeats: (_input, signal) => runHeartbeats(world, sendHeartbeat, signal),
    detectFailures: (_input, signal) => {
      const stopReporting = world.metrics.beforeRead(() => {
        setPresenceGauges(world);
        reportDuplicates(world);
      });
      const cleanUp = (): void => {
        stopReporting();
        // Nothing keeps the devices' conditions current from now on.
        peers.requestAllPings();
        duplicateDetector.of(world).retainMembers([]);
        reportDuplicates(world);
      };
      signal.addEventListener('abort', cleanUp, { once: true });
      const startMs = Math.floor(clock.elapsed() / pingIntervalMs) * pingIntervalMs;
      detector.runRound();
      everyAligned(
        clock,
        pingIntervalMs,
        (tick) => {
          peers.recordLag(clock.elapsed() - startMs - tick * pingIntervalMs);
          detector.runRound();
        },
        signal,
      );
    },
    savePeerTable: (_input, signal) => {
      every(clock, saveIntervalMs, () => void tryStore(world, () => peers.save(store, 2 * saveIntervalMs)), signal);
    },
  };
};

/** Sets the gauge that lists the machines that are running under the same node name. */
const reportDuplicates = (world: NodeActorWorld): void => {
  const series = duplicateDetector
    .of(world)
    .listDuplicates()
    .flatMap(({ name, machines }) =>
      machines.map(({ isStopped, place }) => ({ labels: { member: name, machine: place }, value: isStopped ? 0 : 1 })),
    );
  world.metrics.gauges('namesakes', series);
};

/** Verifies heartbeats from other members. Messages from non-members are counted and ignored. */
const receiveHeartbeat = (world: NodeActorWorld) => {
  const peers = peerTable.of(world);
  const countIgnored = (reason: string): undefined =>
    world.metrics.count('presence_ignored_total', { reason }) as undefined;
  /** A machine with a wrong clock, an empty disk or former keys cannot announce itself, so it must be pinged. */
  const distrust = (name: string, refusal: Refusal): Refusal => {
    peers.requestPing(name);
    return refusal;
  };
  return (
    busMessage: BusMessage<'presence.here'>,
  ): ({ readonly type: 'heartbeat.received' } & PresenceHeartbeatParams) | Refusal | undefined => {
    const members = world.facts.get(membersFact);
    const sender = members?.byName(busMessage.from);
    if (!members?.byName(world.identity.name)) return countIgnored('no_membership');
    if (sender === undefined) return countIgnored('not_a_member');
    if (sender.role === 'client') return countIgnored('client');
    const verification = verifyBusMessage(world, busMessage);
    if ('refused' in verification) return distrust(sender.name, verification);
    const { count: heartbeatSeq, lateMs, missing: missingMembers, timestampMs } = verification.message;
    if (Math.abs(timestampMs - clusterNow(world)) > clockToleranceMs) return distrust(sender.name, refuse('not_fresh'));
    const lastSeq = peers.lastSequenceNumber(sender.name);
    if (heartbeatSeq === lastSeq) return refuse('replayed');
    if (heartbeatSeq < lastSeq) return distrust(sender.name, refuse('replayed'));
    const names = missingMembers.flatMap((mac) => members.byMac(mac)?.name ?? []);
    return { type: 'heartbeat.received', from: sender.name, count: heartbeatSeq, lateMs, missing: names };
  };
};

// ── Definition ───────────────────────────────────────────────────────────────

export const presence = defineNodeActor({
  name: 'presence',
  machine: presenceMachine,
  effects: presenceEffects,
  receives: (world) => (world.identity.role === 'validator' ? { 'presence.here': receiveHeartbeat(world) } : {}),
  hears: ({ identity }) => [
    hears(membersFact, (members) =>
      members?.byName(identity.name) === undefined ? { type: 'member.left' } : { type: 'member.joined' },
    ),
  ],
  states: (state) => [state(presenceFact, ({ context }) => ({ connected: context.connected }))],
  answers: (world): AnswersOf<typeof presenceMachine> => ({
    'presence.ping': async (_, { from, payload }) => {
      resolveDuplicate(world, from, payload.machines ?? []);
      const machine = describeLocalMachine(world);
      // With `back`, the caller asks to be pinged in return, to find out whether it is reachable.
      const isCallerReachable = payload.back === true ? await isReachable(world, from) : undefined;
      return {
        lateMs: peerTable.of(world).lateMs,
        ...(machine === undefined ? {} : { machine }),
        ...(world.identity.role === 'device' && { condition: conditionReporter.of(world).reportTo(world, from) }),
        ...(isCallerReachable === undefined ? {} : { heard: isCallerReachable }),
      };
    },
    'presence.status': (_, { payload }) =>
      world.identity.role === 'validator'
        ? validatorPresenceReport(world, payload.brief === true)
        : devicePresenceReport(world),
  }),
});
