/** Tests a replica whose disk holds one name in two Unicode forms, as Linux allows. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { scanChanged } from '../../../replication/replica/scanning.ts';
import { clock, createPair } from '../../support/replication/members.ts';
import { treeOf } from '../../support/trees.ts';

const composed = 'caf\u00e9';
const decomposed = 'cafe\u0301';

const write = (root: string, path: string, text: string): void => {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
};

/** Syncs one file, then restarts its replica so that the spelling on disk is no longer known. */
const restartedWith = async (path: string) => {
  const pair = createPair();
  const { here, there, eu, exchangeAll } = pair;
  write(here, path, 'first');
  await exchangeAll();
  const disk = new NodeDisk(here, { clock, history: eu.site.replica.history, sync: async () => {} });
  Object.assign(eu.site, { disk, scannedRulesRevision: -1 });
  const problems = () => eu.site.replica.records.rejections.list(9).map(({ reason }) => reason);
  return { ...pair, before: treeOf(there), problems };
};

describe('a name in two Unicode forms', { tags: 'case-sensitive-disk' }, () => {
  it.each([
    { first: `${decomposed}/a`, twin: `${composed}/b` },
    { first: `${composed}/a`, twin: `${decomposed}/b` },
    { first: decomposed, twin: composed },
    { first: 'e\u0301\u00e9', twin: '\u00e9e\u0301' },
  ])('changes nothing on other replicas: $first and $twin', async ({ first, twin }) => {
    const { here, there, before, exchangeAll, problems } = await restartedWith(first);
    write(here, twin, 'second');
    await exchangeAll();
    expect(treeOf(there)).toEqual(before);
    expect(problems()).toHaveLength(1);
  });

  it('is found by a scan of a single path', async () => {
    const { here, there, before, eu, exchangeAll, problems } = await restartedWith(`${decomposed}/a`);
    await exchangeAll();
    mkdirSync(join(here, composed));
    renameSync(join(here, decomposed, 'a'), join(here, composed, 'a'));
    eu.site.dirtyPaths.add(`${composed}/a`);
    await scanChanged(eu.world, eu.site as FolderContext, new AbortController().signal);
    await exchangeAll();
    expect(treeOf(there)).toEqual(before);
    expect(problems()).toEqual([expect.stringContaining(String.raw`$'cafe\314\201' and $'caf\303\251'`)]);
  });

  it('receives the remote changes once one form is renamed', async () => {
    const { here, there, exchangeAll, problems } = await restartedWith(decomposed);
    write(here, composed, 'second');
    write(there, composed, 'remote');
    await exchangeAll();
    expect(treeOf(here)).toEqual({ [decomposed]: 'first', [composed]: 'second' });
    renameSync(join(here, composed), join(here, 'other'));
    await exchangeAll();
    expect(treeOf(here)).toEqual({ [decomposed]: 'remote', other: 'second' });
    expect(problems()).toEqual([]);
    rmSync(join(here, decomposed));
    await exchangeAll();
    expect(treeOf(there)).toEqual({ other: 'second' });
  });
});
