/**
 * A deterministic simulation of replicas in virtual time, on real folders and with the production actors. It injects
 * server and disk failures, crashes and clock skew from one seed. The first replica's disk ignores letter case, and
 * users rename directories to another case.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ConflictStrategy } from '../../../replication/replica/context.ts';
import { imitateMacDisk } from '../faults/macDisk.mjs';
import { treeOf } from '../trees.ts';
import { minuteMs, SimulatedGroup } from './simulatedGroup.ts';

export interface Simulated {
  readonly seed: number;
  readonly regions: number;
  readonly files: number;
  readonly hours: number;
  readonly strategy: ConflictStrategy;
  /** The key of an encrypted share, in hex. */
  readonly shareKey?: string;
}

/** Renames `album` to `Album` or back. Only one replica does this, so that the two names never exist together. */
const toggleAlbumCase = (root: string): void => {
  const [from, to] = readdirSync(root).includes('album') ? ['album', 'Album'] : ['Album', 'album'];
  if (existsSync(join(root, from))) renameSync(join(root, from), join(root, to));
};

const albumFiles = ['cover', 'summer/1', 'summer/2'];

/** Runs the simulation and returns the final folder trees, which should be identical. */
export const simulate = async ({ files, hours, regions, seed, shareKey, strategy }: Simulated) => {
  // There is no file watcher here, so only full scans detect changes.
  const group = new SimulatedGroup({
    seed,
    shareKey,
    strategy,
    clockErrorMs: 10 * minuteMs,
    rescanMinMs: minuteMs / 2,
    // Versions expire quickly, so that the cleanup races with the faults.
    keepMs: minuteMs,
  });
  const { clock, replicas, root, server } = group;
  const fraction = (): number => group.random.fraction();
  const endImitation = imitateMacDisk(join(root, 'region-0'));
  for (let count = 0; count < regions; count++) await group.add();
  // Depending on the strategy, the album is renamed on the case-insensitive disk or on another one.
  const albumRoot = join(root, `region-${strategy === 'fork' ? 0 : 1}`);
  mkdirSync(join(albumRoot, 'album/summer'), { recursive: true });
  for (const name of albumFiles) writeFileSync(join(albumRoot, 'album', name), `photo ${name}`);
  let written = 0;
  for (let minute = 0; minute < hours * 60; minute++) {
    const region = group.pick(replicas);
    // A power cut must not undo the edits of the users.
    for (const { unflushed } of replicas) unflushed.length = 0;
    for (let i = 0; i < Math.ceil(files / 60); i++) {
      const path = join(region.folder, `folder-${group.below(10)}`, `file-${group.below(files / 10)}`);
      if (fraction() < 0.2) rmSync(path, { force: true });
      else {
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, `${region.name} ${++written} ${fraction() < 0.05 ? 'x'.repeat(5_000) : ''}`);
      }
    }
    if (minute % 7 === 6) toggleAlbumCase(albumRoot);
    const faultTarget = group.pick(replicas);
    const chance = fraction();
    if (chance < 0.1) faultTarget.isOnline = !faultTarget.isOnline;
    else if (chance < 0.15) faultTarget.isFull = !faultTarget.isFull;
    // Stopping may take virtual time, which passes only here.
    const end = chance >= 0.15 && chance < 0.2 ? faultTarget.crash() : undefined;
    await clock.advance(minuteMs);
    await end;
  }
  for (const region of replicas) Object.assign(region, { isOnline: true, isFull: false });
  server.isReliable = true;
  // Allow two garbage collections, then add a new replica.
  await clock.advance(30 * minuteMs);
  await group.add();
  let waited = 0;
  for (; waited < 60 && !(group.areTreesEqual() && waited > 3); waited++) await clock.advance(minuteMs);
  const finalTrees = group.trees();
  const album = treeOf(albumRoot);
  const lostPhotos = albumFiles.filter((name) => !Object.values(album).includes(`photo ${name}`));
  await group.close();
  endImitation();
  return {
    trees: finalTrees,
    lostPhotos,
    crashes: group.crashes,
    written,
    messages: server.sent,
    forgotten: server.forgotten,
    waited,
  };
};
