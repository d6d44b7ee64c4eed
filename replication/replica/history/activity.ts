/** The activity feed of a folder: who added, changed or deleted which files. */
import { detectedAtMs } from '../../messages/change.ts';
import { isGitBranch, parentOf, repositoryOf } from '../../messages/paths.ts';
import { originalPathOf } from '../../messages/versions.ts';
import type { Replica } from '../replica.ts';

/** A group of similar changes. */
export interface FolderActivity {
  /** The name of the replica that made the changes. */
  readonly region: string;
  /** The kind of change. */
  readonly what: 'added' | 'changed' | 'deleted' | 'committed';
  /** Time of the latest change in the group, in Unix ms. */
  readonly atMs: number;
  readonly count: number;
  /** The first paths in the group. For commits, this is the repository's directory. */
  readonly paths: readonly string[];
}

/** Changes of the same kind by the same replica are grouped if they are less than this far apart. */
const groupGapMs = 600_000;
const rowsMax = 1_000;
const groupsMax = 20;
const pathsPerGroupMax = 100;

type Activity = Pick<FolderActivity, 'region' | 'what' | 'atMs'> & { readonly path: string };

/** Returns the recent activity, newest first. */
export const recentActivity = ({ history, records }: Replica): readonly FolderActivity[] => {
  const additions = records.newestFiles(rowsMax).flatMap(({ path, versions: [winner] }): Activity[] => {
    const isNew = winner.file.kind === 'file' && winner.type === 'CREATE' && originalPathOf(path) === path;
    if (!isNew || repositoryOf(path) !== undefined) return [];
    return [{ path, region: winner.region, what: 'added', atMs: detectedAtMs(winner) }];
  });
  const modifications = [...history.list('', rowsMax), ...history.listBranchVersions(rowsMax)].flatMap(
    (oldVersion): Activity[] => {
      const { path } = oldVersion.file;
      const authorAndTime = { region: oldVersion.region, atMs: oldVersion.untilMs };
      if (oldVersion.region === '') return [];
      if (repositoryOf(path) === undefined)
        return [{ ...authorAndTime, path, what: oldVersion.type === 'DELETE' ? 'deleted' : 'changed' }];
      return isGitBranch(path) && oldVersion.type !== 'DELETE'
        ? [{ ...authorAndTime, path: parentOf(repositoryOf(path) ?? ''), what: 'committed' }]
        : [];
    },
  );
  return groupActivities([...additions, ...modifications].sort((a, b) => b.atMs - a.atMs));
};

interface ActivityGroup {
  readonly newestActivity: Activity;
  readonly paths: Set<string>;
  /** The time of the oldest activity in the group. */
  sinceMs: number;
}

const groupActivities = (newestFirst: readonly Activity[]): readonly FolderActivity[] => {
  const groups: ActivityGroup[] = [];
  for (const activity of newestFirst) {
    const acceptsActivity = ({ newestActivity, sinceMs }: ActivityGroup): boolean =>
      newestActivity.region === activity.region &&
      newestActivity.what === activity.what &&
      sinceMs - activity.atMs < groupGapMs;
    const group = groups.findLast(acceptsActivity);
    if (group === undefined && groups.length === groupsMax) break;
    if (group === undefined)
      groups.push({ newestActivity: activity, paths: new Set([activity.path]), sinceMs: activity.atMs });
    else {
      group.paths.add(activity.path);
      group.sinceMs = activity.atMs;
    }
  }
  return groups.map(({ newestActivity: { atMs, region, what }, paths }) => ({
    region,
    what,
    atMs,
    count: paths.size,
    paths: [...paths].slice(0, pathsPerGroupMax),
  }));
};
