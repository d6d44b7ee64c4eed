/** Tour steps for secret shares and synced folders. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { liveDeliveryName } from '../../actors/delivery/liveDeliveries.ts';
import { shellQuote } from '../../cluster/commandText.ts';
import { demoFolder, demoFolderNodes } from '../../cluster/host/demo.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Scene, TourStep } from './scene.ts';
import { tourValidators } from './tourCluster.ts';
import { describeLeafChange } from './transitions.ts';

const writeLine = (scene: Scene, file: string, line: string): void => {
  scene.showCommand(`echo ${shellQuote(line)} > ${shellQuote(file)}`);
  writeFileSync(file, `${line}\n`);
};

/** Returns a name that is unique to this attempt, because a failed attempt may already have used the plain name. */
const uniqueName = ({ attempt }: Scene, name: string): string => (attempt === 1 ? name : `${name}-${attempt}`);

const createdBackupSchema = z.object({
  backup_id: z.string(),
  deliveries: z.array(z.object({ client_id: z.string(), delivery_id: z.string() })),
});

/** Returns the id of a delivery's actor, on whichever validator serves the deliveries. */
const findDeliveryActor = (scene: Scene, deliveryId: string): Promise<string> =>
  scene.poll('the delivery actor', async () => {
    const ids = tourValidators.map((name) => `${name}/${liveDeliveryName(deliveryId)}`);
    const actors = await Promise.all(ids.map((id) => scene.findActor(id)));
    return actors.find((actor) => actor !== undefined)?.id;
  });

const deliveryStep: TourStep = {
  actor: 'delivery',
  title: 'Share delivery',
  summary:
    'A secret is split into two shares, and each holder fetches a sealed share from the cluster and proves that it can be read.',
  run: async (scene) => {
    await scene.waitForLeader();
    const secret = 'the code is 4711';
    const file = (name: string): string => join(scene.dir, name);
    const holders = ['alice', 'bob'].map((name) => uniqueName(scene, name));
    for (const name of holders) await scene.run(['delivery', 'register', name, '-o', file(`${name}.key`)]);
    writeLine(scene, file('secret'), secret);
    const createCommand = ['delivery', 'create', file('secret'), '--threshold', '2', '--to', holders.join(',')];
    const backup = createdBackupSchema.parse(
      await scene.run(createCommand, { assign: { variable: 'ID', field: 'backup_id' } }),
    );
    for (const { client_id: name, delivery_id: deliveryId } of backup.deliveries) {
      const actor = await scene.watchQuietly([await findDeliveryActor(scene, deliveryId)]);
      await actor.expect('a pending delivery', ({ to }) => to === 'PENDING');
      await scene.run([
        'delivery',
        'request',
        backup.backup_id,
        '--as',
        file(`${name}.key`),
        '-o',
        file(`${name}.share`),
      ]);
      await actor.expect('a delivered share', ({ to }) => to === 'DELIVERED');
      await actor.expect('a confirmed share', ({ to }) => to === 'CONFIRMED');
    }
    const restoredFile = file(uniqueName(scene, 'restored'));
    await scene.run(['delivery', 'combine', ...holders.map((name) => file(`${name}.share`)), '-o', restoredFile]);
    if (readFileSync(restoredFile, 'utf8') !== `${secret}\n`)
      throw new IsochronError('TOUR_STEP_FAILED', 500, 'the shares did not restore the secret');
    return `Both shares were confirmed, and together they restore "${secret}".`;
  },
};

const readIfPresent = (file: string): string | undefined => (existsSync(file) ? readFileSync(file, 'utf8') : undefined);

const conflictSchema = z.object({
  versions: z.array(z.object({ region: z.string(), text: z.string().optional(), isWinner: z.boolean() })),
});

const conflictStep: TourStep = {
  actor: 'conflictResolver',
  title: 'A conflict in a synced folder',
  summary:
    'The same file is edited in two synced folders while one is offline. The conflict resolver picks a winner and keeps the other version.',
  run: async (scene) => {
    const [offlineNode] = demoFolderNodes;
    const name = `${uniqueName(scene, 'plan')}.txt`;
    const files = demoFolderNodes.map((node) => join(demoFolder(scene.dir, node), name));
    const resolvers = await scene.watchQuietly(demoFolderNodes.map((node) => `${node}/conflictResolver`));
    const replicationId = `${offlineNode}/replication`;
    const reconnect = await scene.injectFault(['stop', replicationId], ['start', replicationId]);
    await scene.poll(
      `${replicationId} stopping`,
      async () => (await scene.findActor(replicationId))?.status === 'stopped',
    );
    for (const [index, file] of files.entries()) writeLine(scene, file, `meet at ${9 + index}`);
    await reconnect();
    const { id } = await resolvers.expect(
      'a conflict',
      ({ from, to }) => from === 'idle' && to === 'resolving',
      describeLeafChange,
    );
    await resolvers.expect('its resolution', (step) => step.id === id && step.to === 'idle', describeLeafChange);
    const conflict = await scene.run(['conflicts', 'show', files[0] ?? ''], { until: ({ path }) => path === name });
    for (const { region: replicaName, text = '', isWinner } of conflictSchema.parse(conflict).versions)
      scene.showReply(`${replicaName}: ${text.trim()}${isWinner ? ' (in use)' : ''}`);
    const winner = await scene.poll('the same version in both folders', async () => {
      const [firstText, secondText] = files.map(readIfPresent);
      return firstText === secondText && firstText;
    });
    return `Both folders have "${winner.trim()}" in ${name}, and the other version is kept as a conflict copy.`;
  },
};

export const dataSteps = [deliveryStep, conflictStep];
