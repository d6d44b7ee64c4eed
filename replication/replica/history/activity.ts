/** The activity feed of a folder: who added, changed or deleted which files. */
import { type ChangeEvent, startOf } from '../../messages/change.ts';
import { commonAncestorOf, isGitBranch, parentOf, repositoryOf } from '../../messages/paths.ts';
import { isAutomatic } from '../../messages/versions.ts';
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
  /** Whether the group may have more paths than `count`, because only the latest changes were read. */
  readonly isPartial: boolean;
  /** The deepest directory that contains all paths, or an empty string for the root. */
  readonly folder: string;
  /** The first paths in the group. For commits, this is the repository's directory. */
  readonly paths: readonly string[];
}

/** Changes of the same kind by the same replica are grouped if they are less than this far apart. */
const groupGapMs = 600_000;
const rowsMax = 1_000;
const groupsMax = 20;
const pathsPerGroupMax = 100;

type Activity = Pick<FolderActivity, 'region' | 'what' | 'atMs'> & { readonly path: string };

/** Returns the recent activity, newest first. Each version is one activity, so both sides of a conflict appear. */
export const recentActivity = ({ history, records }: Replica): readonly FolderActivity[] => {
  const replaced = history.timeline.listNewest(rowsMax);
  const newest = records.newestFiles(rowsMax).flatMap(({ versions }) => versions);
  const replacedFiles = new Set(replaced.filter(({ file }) => file.kind === 'file').map(({ file }) => file.path));
  const successors = [...replacedFiles].flatMap((path) => records.file(path)?.versions ?? []);
  const current = [...newest, ...successors, ...records.conflicts(rowsMax).flatMap(({ versions }) => versions)];
  const activities = [...current, ...replaced]
    .filter(({ file }) => file.kind === 'file' || (file.kind === 'deleted' && replacedFiles.has(file.path)))
    .flatMap(toActivities);
  // Changes up to these times may be missing, because their list was cut off.
  const cutoffTimes = [
    replaced.length < rowsMax ? 0 : Math.min(...successors.map(startOf)),
    newest.length < rowsMax ? 0 : startOf(newest.at(-1) as ChangeEvent),
  ];
  return groupActivities(activities.sort(compareActivities), Math.max(...cutoffTimes));
};

/** Ties are broken too, because a version can be listed twice, and its duplicates must stay together. */
const compareActivities = (a: Activity, b: Activity): number =>
  a.atMs - b.atMs || (`${a.what} ${a.path}` < `${b.what} ${b.path}` ? -1 : 1);

const toActivities = (version: ChangeEvent): readonly Activity[] => {
  const { file, region, type } = version;
  if (isAutomatic(version) || type === 'METADATA') return [];
  const authorAndTime = { region, atMs: startOf(version) };
  const repository = repositoryOf(file.path);
  const what = file.kind === 'deleted' ? 'deleted' : type === 'CREATE' ? 'added' : 'changed';
  if (repository === undefined) return [{ ...authorAndTime, path: file.path, what }];
  const isCommit = isGitBranch(file.path) && what === 'changed';
  return isCommit ? [{ ...authorAndTime, path: parentOf(repository), what: 'committed' }] : [];
};

interface ActivityGroup {
  newestActivity: Activity;
  readonly paths: Set<string>;
  /** The time of the oldest activity in the group. */
  readonly sinceMs: number;
}

const isSimilar = (a: Activity, b: Activity): boolean =>
  a.region === b.region && a.what === b.what && (a.what !== 'committed' || a.path === b.path);

/** Groups are built from the oldest activity onwards, so that a later change can only extend a group or start one. */
const groupActivities = (oldestFirst: readonly Activity[], cutoffMs: number): readonly FolderActivity[] => {
  const groups: ActivityGroup[] = [];
  let openGroups: ActivityGroup[] = [];
  for (const activity of oldestFirst) {
    const { atMs, path, what } = activity;
    openGroups = openGroups.filter(({ newestActivity }) => atMs - newestActivity.atMs < groupGapMs);
    // A restore must not merge with the addition that preceded the deletion, nor a second deletion with the first.
    const hasDeleted = ({ newestActivity, paths }: ActivityGroup) =>
      newestActivity.what === 'deleted' && paths.has(path);
    if (what !== 'deleted' && openGroups.some(hasDeleted)) openGroups = [];
    let group = openGroups.find(({ newestActivity }) => isSimilar(newestActivity, activity));
    if (group === undefined) {
      group = { newestActivity: activity, paths: new Set(), sinceMs: atMs };
      groups.push(group);
      openGroups.push(group);
    }
    group.newestActivity = activity;
    group.paths.add(path);
  }
  groups.sort((a, b) => b.newestActivity.atMs - a.newestActivity.atMs);
  return groups.slice(0, groupsMax).map(({ newestActivity: { atMs, region, what }, paths, sinceMs }) => ({
    region,
    what,
    atMs,
    count: paths.size,
    isPartial: sinceMs - cutoffMs < groupGapMs,
    folder: [...paths].map(parentOf).reduce(commonAncestorOf),
    paths: [...paths].slice(0, pathsPerGroupMax),
  }));
};
