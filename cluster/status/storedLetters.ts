/** Collects the stored dead letters of all keyed actors, singletons and pools, for `isochron dead-letters` and the web UI. */

import { askVerb } from '../../bus/askVerb.ts';
import { errorText } from '../../protocol/errors.ts';
import type { DeadLetter, TreeNode } from '../../protocol/supervisor/verbs.ts';

type Requester = Parameters<typeof askVerb>[0];

/** A dead letter that is stored, and then has a `number`, or that exists only in the memory of its node. */
export interface UnresolvedLetter extends Omit<DeadLetter, 'incarnation'> {
  readonly node: string;
  readonly incarnation?: number;
  readonly number?: number;
  readonly error?: string | undefined;
}

interface StoredLetters {
  readonly letters: readonly UnresolvedLetter[];
  /** Also counts the letters that the limit leaves out. */
  readonly total: number;
  /** Says what the list omits. */
  readonly notes: readonly string[];
}

const requestOptions = { timeoutMs: 15_000 };

const durableDescendantsOf = (node: TreeNode): readonly TreeNode[] => [
  ...(node.hasKeys || node.isSingleton ? [node] : []),
  ...node.children.flatMap(durableDescendantsOf),
];

/** Returns each keyed definition, durable pool and singleton once, preferring a process in which it is running. */
export const findDurableChildren = (trees: readonly TreeNode[]): readonly TreeNode[] => {
  // The key omits the process name, so that the processes of one application share an entry.
  const childrenByPath = new Map<string, TreeNode>();
  for (const tree of trees) {
    for (const child of durableDescendantsOf(tree)) {
      const path = child.storageId ?? tree.actor + child.id.slice(child.id.indexOf('/'));
      if (child.status === 'running' || !childrenByPath.has(path)) childrenByPath.set(path, child);
    }
  }
  return [...childrenByPath.values()];
};

/** Returns up to `limit` of the oldest letters of each child in these trees. */
export const gatherStoredLetters = async (
  bus: Requester,
  trees: readonly TreeNode[],
  limit: number,
): Promise<StoredLetters> => {
  // A singleton's name does not show which processes share it, so each is asked, and equal letters are merged.
  const singletons = trees.flatMap((tree) => findDurableChildren([tree])).filter(({ isSingleton }) => isSingleton);
  const children = [...findDurableChildren(trees).filter(({ hasKeys }) => hasKeys), ...singletons];
  const pages = await Promise.all(children.map((child) => readLetters(bus, child, limit)));
  const identityOf = ({ to, node, key, number, atMs }: UnresolvedLetter) =>
    [to.slice(node.length), key, number, atMs].join();
  const byIdentity = new Map(pages.flatMap(({ letters }) => letters.map((letter) => [identityOf(letter), letter])));
  const totals = new Map(pages.map(({ letters: [oldest], total }) => [oldest && identityOf(oldest), total]));
  const total = [...totals.values()].reduce((sum, count) => sum + count, 0);
  return { letters: [...byIdentity.values()], total, notes: pages.flatMap(({ notes }) => notes) };
};

const readLetters = async (bus: Requester, { id, hasKeys }: TreeNode, limit: number): Promise<StoredLetters> => {
  const node = id.slice(0, id.indexOf('/'));
  try {
    const { total, letters } = await askVerb(bus, node, 'actor.letters', { id, limit }, requestOptions);
    const note = `${id}: showing the oldest ${letters.length} of ${total} stored dead letters`;
    return {
      letters: letters.map(({ key, ...letter }) => ({ node, to: id, ...(hasKeys && { key }), ...letter })),
      total,
      notes: letters.length < total ? [note] : [],
    };
  } catch (error) {
    return { letters: [], total: 0, notes: [`${id}: its stored dead letters could not be read: ${errorText(error)}`] };
  }
};
