/** Tour steps for the actors that keep the cluster time. */
import type { TourStep } from './scene.ts';
import { tourDevice, tourValidators } from './tourCluster.ts';
import type { DescribeTransition } from './transitions.ts';

const beaconEventTypes = ['config.rotated', 'beacon.sent', 'beacon.accepted'];
const describeBeaconEvent: DescribeTransition = ({ event }) => beaconEventTypes.find((type) => type === event?.type);

const beaconStep: TourStep = {
  actor: 'beacon',
  title: 'Beacons',
  summary:
    'The leader broadcasts a signed beacon every second and rotates the feature configuration at an epoch boundary, and the other nodes synchronise to it.',
  run: async (scene) => {
    const { leader } = await scene.waitForLeader();
    const actors = await scene.watch(`${leader}/beacon`, `${tourDevice}/epoch`);
    const { event } = await actors.expect(
      'a rotation of the feature configuration',
      ({ event }) => event?.type === 'config.rotated',
      describeBeaconEvent,
    );
    for (const type of ['beacon.sent', 'beacon.accepted', 'beacon.sent', 'beacon.accepted'])
      await actors.expect(`the event ${type}`, ({ event }) => event?.type === type, describeBeaconEvent);
    return `${leader} rotated the feature configuration to version ${event?.version}, and ${tourDevice} accepted its beacons.`;
  },
};

const describeEpochStart: DescribeTransition = ({ event }) =>
  event?.type === 'epoch.began' && event.epoch !== undefined ? `epoch ${event.epoch} began` : undefined;

const epochStep: TourStep = {
  actor: 'epoch',
  title: 'Epochs',
  summary: 'Cluster time is divided into epochs (three seconds long here), and all nodes begin each epoch together.',
  run: async (scene) => {
    await scene.waitForLeader();
    const validators = tourValidators.map((name) => `${name}/epoch`);
    const actors = await scene.watch(`${tourDevice}/epoch`, ...validators);
    const startsByEpoch = new Map<unknown, number[]>();
    const { event } = await actors.expect(
      'all nodes beginning the same epoch',
      (transition) => {
        if (describeEpochStart(transition) === undefined) return false;
        const startTimesMs = [...(startsByEpoch.get(transition.event?.epoch) ?? []), transition.atMs];
        startsByEpoch.set(transition.event?.epoch, startTimesMs);
        return startTimesMs.length > validators.length;
      },
      describeEpochStart,
    );
    const startTimesMs = startsByEpoch.get(event?.epoch) ?? [];
    const spreadMs = Math.ceil(Math.max(...startTimesMs) - Math.min(...startTimesMs));
    return `All ${startTimesMs.length} nodes began epoch ${event?.epoch} within ${spreadMs} ms.`;
  },
};

const electionStep: TourStep = {
  actor: 'election',
  title: 'Failover',
  summary: 'The leader is stopped, so the other validators miss its heartbeats and elect a new leader.',
  run: async (scene) => {
    const { leader: formerLeader } = await scene.waitForLeader();
    const validators = tourValidators.filter((name) => name !== formerLeader);
    const elections = await scene.watchQuietly(validators.map((name) => `${name}/election`));
    const restart = await scene.injectFault(['stop', formerLeader], ['start', formerLeader]);
    const { id } = await elections.expect('a new leader', ({ to }) => to === 'leading');
    await scene.poll(`${tourDevice} following the new leader`, async () => {
      const { clusterHead: leader } = await scene.ask(tourDevice, 'epoch.get', {});
      return leader !== null && leader !== formerLeader;
    });
    await restart();
    await scene.waitForLeader();
    return `${id.split('/')[0]} took over, and ${formerLeader} rejoined the cluster.`;
  },
};

const resyncStep: TourStep = {
  actor: 'resync',
  title: 'Holdover and resynchronisation',
  summary:
    'All beacons are stopped, so the device advances epochs on its own clock (holdover), then discards its keys and requests the time until beacons return.',
  run: async (scene) => {
    await scene.waitForLeader();
    const actor = await scene.watchQuietly([`${tourDevice}/resync`]);
    // Stop the beacon actor on every validator, because any of them could become the leader.
    const beaconActorIds = tourValidators.map((name) => `${name}/beacon`);
    const resume = await scene.injectFault(['stop', ...beaconActorIds], ['start', ...beaconActorIds]);
    await actor.expect('holdover', ({ tags }) => tags.includes('alone'));
    await actor.expect('a forced resynchronisation', ({ tags }) => tags.includes('forced'));
    await resume();
    await actor.expect('the end of the resynchronisation', ({ to }) => to === 'synchronized');
    return `${tourDevice} went through holdover and is synchronised again.`;
  },
};

export const timeSteps = [beaconStep, epochStep, electionStep, resyncStep];
