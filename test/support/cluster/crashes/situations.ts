/** Scripts that together drive every actor of a node through all of its states. */

import { expect } from 'vitest';
import { configFact, isDeliveringSharesFact, isResyncForcedFact } from '../../../../actors/facts.ts';
import { currentSnapshot } from '../../../../actors/membership/currentSnapshot.ts';
import { revocations } from '../../../../actors/tokens/revocations.ts';
import { toHex } from '../../../../protocol/bytes.ts';
import { ignoreIsochronError } from '../../../../protocol/errors.ts';
import { ledgerParametersSchema } from '../../../../protocol/ledger/config.ts';
import { strategies } from '../../../../protocol/ledger/syncStrategies.ts';
import type { SimulationOptions } from '../../../../simulation/index.ts';
import type { EndFault } from '../../../../simulation/network.ts';
import { replyKey } from '../replyKey.ts';
import { forgeConflictingTip, sendCorruptConfig } from './forgeries.ts';
import { device, follower, leader, type Stage } from './stage.ts';

export interface Situation {
  readonly name: string;
  readonly options?: Partial<SimulationOptions>;
  /** Nodes on which every actor is crashed here, even in states that an earlier situation has covered. */
  readonly repeatsOn?: readonly string[];
  /** Sets the situation up, arms the stage, checks what must survive a crash, and ends all faults. */
  readonly run: (stage: Stage) => Promise<void>;
}

const withRadios = { radio: () => 'sim:?seed=5&snr=40' };
const withThreshold = { validators: 3, threshold: 2 };
/** Enough time for a supervisor to restart an actor. */
const restartMs = 2_000;

/** Builds a script that starts from a healthy cluster. */
const afterBoot =
  (run: Situation['run']): Situation['run'] =>
  async (stage) => {
    await stage.boot();
    stage.arm();
    await run(stage);
  };

/** Requests a token. The request may fail, but the harness requires it to be answered. */
const requestToken = async (stage: Stage): Promise<void> => {
  void stage.watch.operator.issueToken(follower).catch(ignoreIsochronError);
  await stage.wait(3_000);
};

/** Lets the actors be crashed in their current states, and waits for the restart. */
const crashNow = async (stage: Stage): Promise<void> => {
  stage.arm();
  stage.isArmed = false;
  await stage.wait(restartMs);
};

/** Fills the follower's disk. Its stored term is deleted too, because overwriting it would need no space. */
const preventLeadership = ({ cluster }: Stage): EndFault => {
  const store = cluster.store(follower);
  for (const key of store.keys('election')) store.delete(key);
  return cluster.fillDisk(follower);
};

const timeSituations: readonly Situation[] = [
  {
    name: 'a cold start',
    options: { ...withRadios, air: true },
    run: async (stage) => {
      stage.arm();
      await stage.boot();
      await stage.wait(10_000);
    },
  },
  {
    name: 'a failover',
    options: { validators: 3, threshold: 1 },
    run: afterBoot((stage) => stage.play({ type: 'crash', node: 'validator-3', atMs: 0, forMs: 8_000 })),
  },
  {
    name: 'a failover after a timeout',
    options: { validators: 3, threshold: 1 },
    run: afterBoot((stage) =>
      stage.play({
        type: 'partition',
        groups: [['validator-3'], [follower, leader, device]],
        atMs: 0,
        forMs: 8_000,
      }),
    ),
  },
  {
    name: 'a failover to a full disk',
    run: afterBoot(async (stage) => {
      const freeDisk = preventLeadership(stage);
      await stage.play({ type: 'crash', node: leader, atMs: 0, forMs: 8_000 });
      freeDisk();
    }),
  },
  {
    name: 'beacons over UDP only',
    options: { air: true },
    run: afterBoot((stage) => stage.play({ type: 'disconnect', node: device, atMs: 0, forMs: 8_000 })),
  },
  {
    name: 'a flapping link',
    run: afterBoot((stage) =>
      stage.play(
        ...[0, 8_000, 16_000, 24_000].map((atMs) => ({
          type: 'partition' as const,
          groups: [[follower], [leader, device]],
          atMs,
          forMs: 5_000,
        })),
      ),
    ),
  },
  {
    name: 'a corrupt configuration',
    run: afterBoot(async (stage) => {
      sendCorruptConfig(stage);
      await stage.wait(restartMs);
    }),
  },
  ...[false, true].map(
    (isExpired): Situation => ({
      name: isExpired ? 'expired holdover' : 'holdover',
      options: { ...withRadios, air: true },
      repeatsOn: [device, follower],
      run: async (stage) => {
        const { cluster } = stage;
        await stage.boot();
        // A validator enters holdover only if it cannot become the leader itself.
        const election = { id: `${follower}/election` };
        await stage.ask(follower, 'supervisor.stop', election);
        const repairs = [device, follower].map((node) => stage.breakLink(node, leader));
        await stage.wait(isExpired ? 36_000 : 6_000);
        const config = cluster.facts(device).get(configFact);
        await crashNow(stage);
        for (const node of [device, follower]) {
          expect(cluster.facts(node).get(configFact)).toEqual(config);
          expect(cluster.facts(node).get(isResyncForcedFact)).toBe(isExpired);
          expect(await stage.ask(node, 'epoch.get')).toMatchObject({
            synchronized: false,
            epoch: cluster.epochNow(leader),
          });
          expect(await stage.ask(node, 'hardware.status')).toMatchObject({
            state: expect.stringMatching(isExpired ? 'idle' : 'attached'),
          });
        }
        for (const repair of repairs) repair();
        await stage.ask(follower, 'supervisor.start', election);
      },
    }),
  ),
];

const identitySituations: readonly Situation[] = [
  { name: 'a threshold of one', run: afterBoot(requestToken) },
  { name: 'threshold signing', options: withThreshold, run: afterBoot(requestToken) },
  {
    name: 'an unreadable key share',
    options: withThreshold,
    run: afterBoot(async (stage) => {
      stage.isShareReadable = false;
      await requestToken(stage);
      stage.isShareReadable = true;
      for (const node of stage.watch.operator.validators) await stage.send(node, 'signer', 'operator.open');
    }),
  },
  {
    name: 'a long measurement',
    options: withRadios,
    run: afterBoot((stage) => stage.wait(60_000)),
  },
  {
    name: 'keys that an application is using',
    options: withRadios,
    run: afterBoot(async (stage) => {
      const { cluster } = stage;
      const deviceMac = toHex(cluster.member(device).mac);
      // The keys are requested an epoch ahead, before any agreement can shape them.
      for (let round = 0; round < 10; round++) {
        const request = { deviceMac, epoch: cluster.epochNow(device) + 1, replyKey };
        void cluster.ask(leader, 'keys.derive', request, device).catch(ignoreIsochronError);
        await stage.wait(cluster.parameters.epochDurationMs);
      }
    }),
  },
  ...(['unplugged', 'rare', 'gap', 'noise', 'deadAntenna', 'clipping', 'stalled'] as const).map(
    (fault): Situation => ({
      name: `the radio fault '${fault}'`,
      options: { radio: (node) => (node === leader ? 'test:' : undefined) },
      run: afterBoot(async (stage) => {
        if (fault !== 'stalled') stage.radio.fault = fault;
        for (let round = 0; round < 8; round++) {
          if (fault === 'stalled') stage.cluster.clockOf(leader)?.stall(700);
          await stage.wait(1_130);
        }
        stage.radio.fault = 'none';
      }),
    }),
  ),
];

const membershipSituations: readonly Situation[] = [
  {
    name: 'revoked keys',
    run: afterBoot(async (stage) => {
      stage.watch.operator.replaceKeys(device);
      await stage.wait(restartMs);
      expect(await stage.ask(device, 'membership.status')).toMatchObject({ state: 'unconfigured' });
      await stage.play({ type: 'crash', node: device, atMs: 0, forMs: 100 });
    }),
  },
  {
    name: 'a cloned machine',
    run: afterBoot(async (stage) => {
      stage.cluster.startCopy(device, 'clone');
      await stage.play({ type: 'crash', node: device, atMs: 0, forMs: 3_000 });
      await stage.wait(15_000);
      expect(stage.cluster.tree(device)?.children[0]).toMatchObject({ actor: 'membership', state: 'replaced' });
      stage.cluster.stopCopy('clone');
    }),
  },
];

const syncVariants = [
  ...strategies.map((strategy) => ({ name: `${strategy} sync`, strategy, parameters: {} })),
  {
    name: 'fast sync from a snapshot',
    strategy: 'fast' as const,
    parameters: { ledger: ledgerParametersSchema.parse({ snapshotInterval: 1, strategySwitchThreshold: 0 }) },
  },
];

const ledgerSituations: readonly Situation[] = [
  ...syncVariants.map(
    ({ name, strategy, parameters }): Situation => ({
      name,
      options: { validators: 4, threshold: 1, parameters },
      run: async (stage) => {
        await stage.boot();
        await stage.ask(follower, 'ledger.stop');
        await stage.ask(leader, 'mat.revoke', { matId: 'ab'.repeat(16) });
        await stage.wait(6_000);
        stage.arm();
        await stage.wait(restartMs);
        void stage.cluster.ask(follower, 'ledger.start', { strategy }).catch(ignoreIsochronError);
        await stage.wait(restartMs);
      },
    }),
  ),
  {
    name: 'conflicting blocks',
    run: afterBoot(async (stage) => {
      const restore = forgeConflictingTip(stage);
      await stage.ask(follower, 'ledger.start');
      await stage.wait(restartMs);
      restore();
      await stage.wait(restartMs);
      expect(await stage.ask(follower, 'ledger.status')).toMatchObject({ state: 'halted', votes: false });
      await stage.ask(follower, 'ledger.start');
    }),
  },
];

const operatorSituations: readonly Situation[] = [
  {
    name: 'share delivery',
    run: afterBoot(async (stage) => {
      stage.cluster.store(follower).put('delivery.used', true);
      await stage.play({ type: 'crash', node: follower, atMs: 0, forMs: 100 });
      await stage.ask(follower, 'delivery.list').catch(ignoreIsochronError);
      await stage.wait(restartMs);
    }),
  },
  {
    name: "an operator's commands",
    options: { ...withRadios, air: true },
    repeatsOn: [follower],
    run: async (stage) => {
      const { cluster, watch } = stage;
      await stage.boot();
      const seq = watch.operator.changeMembership();
      const matId = 'ab'.repeat(16);
      const beacon = { id: `${follower}/beacon` };
      await stage.wait(100);
      // The validator is cut off, so that it cannot learn anything again from the others.
      const heal = cluster.network.partition([follower], [leader, device]);
      await stage.ask(follower, 'mat.revoke', { matId });
      await stage.ask(follower, 'ledger.stop');
      await stage.ask(follower, 'supervisor.stop', beacon);
      await stage.send(follower, 'deliveries', 'operator.drain');
      await crashNow(stage);
      expect(await stage.ask(follower, 'ledger.status')).toMatchObject({ state: 'stopped', votes: false });
      expect(cluster.facts(follower).get(isDeliveringSharesFact), 'delivering').toBe(false);
      expect(cluster.system(follower).child(beacon.id).incarnation, 'starts of the stopped actor').toBe(1);
      expect(revocations.of(cluster.world(follower)).inMemory.has(matId), 'revoked').toBe(true);
      expect(currentSnapshot(cluster.world(follower))?.snapshot.seq).toBe(await seq);
      heal();
      await stage.ask(follower, 'ledger.start');
      await stage.ask(follower, 'supervisor.start', beacon);
      await stage.send(follower, 'deliveries', 'operator.resume');
    },
  },
];

export const situations: readonly Situation[] = [
  ...timeSituations,
  ...identitySituations,
  ...membershipSituations,
  ...ledgerSituations,
  ...operatorSituations,
];
