/** Groups old versions by the change that replaced them. The web UI shows these groups, and a replica restores them. */

interface ReplacedVersion {
  readonly path: string;
  readonly untilMs: number;
  readonly region: string;
  readonly type: string;
}

/** Files changed or deleted within this time of each other are grouped. */
const groupWindowMs = 10_000;

/** @param versions newest first */
export const groupVersions = <T extends ReplacedVersion>(versions: readonly T[]): readonly (readonly T[])[] => {
  const groups: T[][] = [];
  const groupPaths = new Set<string>();
  for (const version of versions) {
    const last = groups.at(-1)?.at(-1);
    const isSameGroup =
      last?.region === version.region &&
      last.type === version.type &&
      last.untilMs - version.untilMs < groupWindowMs &&
      !groupPaths.has(version.path);
    if (!isSameGroup) {
      groups.push([]);
      groupPaths.clear();
    }
    groups.at(-1)?.push(version);
    groupPaths.add(version.path);
  }
  return groups;
};
