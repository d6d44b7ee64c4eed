/** Random edits in which files and directories replace each other at any depth. Every saved text is unique. */
import { mkdirSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isWithin, parentOf } from '../../../replication/messages/paths.ts';
import { treeOf } from '../trees.ts';
import type { SimulatedGroup, SimulatedReplica } from './simulatedGroup.ts';

export type Tree = ReturnType<typeof treeOf>;

export const topNames = ['a', 'b', 'c', 'd'];
/** Returns the top-level name to which a path or its conflict copy belongs. */
export const topNameOf = (path: string): string => path.slice(0, 1);

export const differingPaths = (left: Tree, right: Tree): readonly string[] =>
  Object.keys({ ...left, ...right }).filter((path) => left[path] !== right[path]);

/** Makes one edit. `text` is saved if the edit is a save. */
export const editRandomly = (group: SimulatedGroup, { folder, world }: SimulatedReplica, text: string): void => {
  const tree = treeOf(folder);
  const lowerNames = Array.from({ length: group.below(4) }, () => group.pick(['x', 'y']));
  const newPath = [group.pick(topNames), ...lowerNames].join('/');
  const existingPath = group.pick(Object.keys(tree)) ?? newPath;
  const clear = (path: string): string => {
    for (const [other, content] of Object.entries(tree))
      if (other === path || (isWithin(path, other) && content !== 'folder'))
        rmSync(join(folder, other), { recursive: true });
    mkdirSync(join(folder, parentOf(path)), { recursive: true });
    return join(folder, path);
  };
  const save = (path: string): void => {
    const file = clear(path);
    writeFileSync(file, text);
    utimesSync(file, new Date(world.clock.now()), new Date(world.clock.now()));
  };
  const canRename = !isWithin(newPath, existingPath) && !isWithin(existingPath, newPath);
  const edit = group.pick(['create', 'create', 'overwrite', 'overwrite', 'rename', 'rename', 'delete', 'mkdir']);
  if (edit === 'rename' && canRename) renameSync(join(folder, existingPath), clear(newPath));
  else if (edit === 'delete') clear(existingPath);
  else if (edit === 'mkdir') mkdirSync(clear(newPath));
  else save(edit === 'overwrite' ? existingPath : newPath);
};
