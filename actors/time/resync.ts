/**
 * The `resync` actor (effects of `machines/resync.ts`), which limits holdover: the time for which a node runs on its
 * own clock because the leader's beacons have stopped. When holdover expires, it tells the other actors to delete their
 * keys and request the time.
 */
import { resyncMachine } from '../../machines/resync.ts';
import { hears } from '../../runtime/core/definition/define.ts';
import { clockFact, holdoverEpochsFact, isResyncForcedFact, timeRequestFact } from '../facts.ts';
import { defineNodeActor } from '../world.ts';

export const resync = defineNodeActor({
  name: 'resync',
  machine: resyncMachine,
  input: ({ config: { parameters } }) => ({
    maxLocalEpochs: parameters.maxLocalEpochs,
    // Twice the reply timeout, so that a time request can complete before the next one is sent.
    backoffMinMs: 2 * parameters.answerTimeoutMs,
    backoffMaxMs: parameters.epochDurationMs,
  }),
  effects: ({ config, facts, log, metrics }) => ({
    reportHoldover: ({ epochs }) => {
      if (epochs === 0) metrics.count('beacon_losses_total');
      log.info(epochs === 0 ? 'beacons_lost' : 'counting_alone', { epochs, allowed: config.parameters.maxLocalEpochs });
    },
    reportResync: ({ epochs }) => {
      metrics.count('forced_resyncs_total');
      log.error('resync_forced', { epochs, allowed: config.parameters.maxLocalEpochs });
    },
    reportRecovery: () => {
      const { head, epoch } = facts.get(clockFact) ?? {};
      log.info('beacons_back', { head, epoch });
    },
  }),
  hears: () => {
    // The clock fact changes with every epoch and correction. This flag limits `time.known` to once per
    // synchronisation.
    let isTimeKnown = false;
    return [
      hears(clockFact, ({ synchronized }) => {
        if (!synchronized || isTimeKnown) return undefined;
        isTimeKnown = true;
        return { type: 'time.known' };
      }),
      hears(holdoverEpochsFact, (epochs) => {
        if (epochs === null) return undefined;
        isTimeKnown = false;
        return { type: 'time.lost', epochs };
      }),
    ];
  },
  states: (state) => [
    state(isResyncForcedFact, (snapshot) => snapshot.hasTag('forced')),
    state(timeRequestFact, ({ context }) => context.timeRequests),
  ],
});
