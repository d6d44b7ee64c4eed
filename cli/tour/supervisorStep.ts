/** The tour step for supervision. */
import type { TourStep } from './scene.ts';
import { tourValidators } from './tourCluster.ts';

export const supervisorStep: TourStep = {
  actor: 'supervisor',
  title: 'Supervision',
  summary: 'An actor is killed, and its supervisor restarts it while the rest of the node keeps running.',
  run: async (scene) => {
    const id = `${tourValidators[0]}/gossip`;
    const originalActor = await scene.poll(`${id} running`, () => scene.findActor(id));
    const actor = await scene.watchQuietly([id]);
    await scene.run(['kill', id]);
    await actor.expect(
      'the actor exiting',
      ({ hasFailed }) => hasFailed,
      ({ hasFailed }) => (hasFailed ? 'killed' : undefined),
    );
    await actor.expect(
      'its restart',
      ({ event }) => event === undefined,
      ({ event }) => (event === undefined ? 'restarted' : undefined),
    );
    const { incarnation } = await scene.poll(`a new incarnation of ${id}`, async () => {
      const restartedActor = await scene.findActor(id);
      return (
        restartedActor?.status === 'running' && restartedActor.incarnation > originalActor.incarnation && restartedActor
      );
    });
    return `${id} is running again as incarnation ${incarnation}.`;
  },
};
