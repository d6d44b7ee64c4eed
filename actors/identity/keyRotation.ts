/**
 * The `keyRotation` actor (effects of `machines/keyRotation.ts`), which derives new keys in every epoch and deletes
 * expired ones. A validator derives the keys of its devices and serves requests for them. A device derives its own keys
 * with its home validator (`home`), which is the leader.
 */
import { keyRotationMachine } from '../../machines/keyRotation.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { keyRetentionEpochs } from '../../protocol/parameters.ts';
import { hears } from '../../runtime/core/definition/define.ts';
import { createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import {
  type ClockFact,
  channelMeasurementsFact,
  clockFact,
  currentKeysFact,
  isKeyActorUpFact,
  isResyncForcedFact,
} from '../facts.ts';
import { recordWindows } from '../radio/links.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { agreeDeviceKeys, obtainDeviceKeys } from './deviceKeys.ts';
import { corruptFleetEntries } from './enrolled.ts';
import { keyHandlers } from './keyRequests.ts';
import { keyring, loadKeyring, reportDamagedKeys } from './keyring.ts';
import { keyErasuresFact } from './lockOut.ts';
import { replicateFleet } from './sharedFleet.ts';
import { migrateStoredKeys, persistKeys, rotateKeys } from './validatorKeys.ts';

/** Repeated failures are logged only once. Logging resumes after this long without a failure. */
const logSuppressionMs = 60_000;

/** Maps clock updates to events. Only a change of epoch, leader or synchronisation matters, not a clock correction. */
const createClockEventMapper = ({ facts, identity }: NodeActorWorld) => {
  let lastFingerprint = '';
  let lastEpoch = 0;
  return ({ epoch, head: leader, synchronized }: ClockFact) => {
    // After a rebuild, a device discards its time, and with it every key.
    const hasSteppedBack = epoch < lastEpoch;
    lastEpoch = epoch;
    if (hasSteppedBack) {
      lastFingerprint = '';
      return { type: 'resync.forced' } as const;
    }
    const home = identity.role === 'validator' ? null : leader;
    const knowsTime = synchronized || (leader !== null && facts.get(isResyncForcedFact) !== true);
    const fingerprint = `${epoch} ${home} ${synchronized}`;
    if (fingerprint === lastFingerprint) return undefined;
    lastFingerprint = fingerprint;
    return { type: 'clock.updated', epoch, home, knowsTime } as const;
  };
};

export const keyRotation = defineNodeActor({
  name: 'keyRotation',
  machine: keyRotationMachine,
  input: (world) => {
    loadKeyring(world);
    if (world.identity.role === 'validator') migrateStoredKeys(world);
    reportDamagedKeys(world, corruptFleetEntries(world));
    const { hardware, parameters } = world.config;
    const isDeviceWithRadio = world.identity.role === 'device' && hardware !== undefined;
    return {
      retryMs: parameters.beaconIntervalMs,
      retentionEpochs: keyRetentionEpochs(parameters),
      isDeviceWithRadio,
      hasEarlierKeys: Boolean(world.facts.get(currentKeysFact)),
    };
  },

  effects: (world) => {
    const { clock, identity, log, metrics } = world;
    const nodeKeyring = keyring.of(world);
    const failureLog = createBurstLog(log, clock, logSuppressionMs);
    return {
      deleteExpiredKeys: ({ before }) => {
        nodeKeyring.deleteBefore(before);
        persistKeys(world);
      },
      clearKeys: () => {
        nodeKeyring.clear();
        persistKeys(world);
      },
      deriveKeys: async (input, signal) => {
        if (identity.role === 'validator') return { devices: await rotateKeys(world, input.epoch, signal) };
        return obtainDeviceKeys(world, input, signal);
      },
      reportRotation: ({ devices, epoch, home }) =>
        log.info('keys_rotated', { epoch, devices, ...(home === null ? {} : { home }) }),
      agreeKeys: (input, signal) => agreeDeviceKeys(world, input, signal),
      replicateFleet: (_input, signal) => {
        if (identity.role === 'validator') void replicateFleet(world, signal);
      },
      reportAgreementFailure: ({ reason }) => metrics.count('agreements_refused_total', { code: reason }),
      reportFailure: ({ error }) => {
        const reason = error instanceof IsochronError ? error.code : 'CRASH';
        metrics.count('keys_failed_total', { code: reason });
        failureLog.warn('keys_not_derived', { reason, error: errorText(error) });
      },
    };
  },

  hears: (world) => {
    const isValidator = world.identity.role === 'validator';
    const erasuresAtStart = world.facts.get(keyErasuresFact);
    return [
      hears(keyErasuresFact, (count) => (count === erasuresAtStart ? undefined : { type: 'keys.revoked' })),
      hears(isResyncForcedFact, (isForced) => (isForced ? { type: 'resync.forced' } : undefined)),
      hears(clockFact, createClockEventMapper(world)),
      // Only devices start a key agreement after a radio measurement. A validator just records the measurement.
      hears(channelMeasurementsFact, (measurements) => {
        recordWindows(world, measurements);
        return isValidator ? undefined : { type: 'channel.measured' };
      }),
    ];
  },

  states: (state) => [
    state(currentKeysFact, (snapshot) => {
      const { epoch, home, substitute, channel, hasEarlierKeys } = snapshot.context;
      // A restarted actor leaves the published keys alone, because they stay valid until holdover expires.
      if (epoch === null) return hasEarlierKeys ? undefined : null;
      if (snapshot.hasTag('current')) return { epoch, home: substitute ?? home, channel };
      // The last keys stay published while new ones are derived, unless they were revoked.
      return snapshot.context.areKeysRevoked ? null : undefined;
    }),
    state(isKeyActorUpFact, () => true),
  ],

  answers: (world) => (world.identity.role === 'validator' ? keyHandlers(world) : {}),
});
