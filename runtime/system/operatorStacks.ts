/** Decides which stacks the operator RPC methods return. Each reply must fit into one message. */
import type { DeadLetter, TreeNode } from '../../protocol/supervisor/verbs.ts';
import { stackOf } from '../core/child/exitReason.ts';
import type { RunningTree } from './runningTree.ts';

/**
 * Adds the stack to the last exit of one child. A tree has no stacks otherwise, because applications and health
 * endpoints serve it over HTTP.
 */
export const withExitStack = (tree: RunningTree, root: TreeNode, id: string): TreeNode => {
  const addToChild = (node: TreeNode): TreeNode =>
    node.id === id && node.lastExit !== undefined && tree.has(id)
      ? { ...node, lastExit: { ...node.lastExit, stack: stackOf(tree.child(id).lastExit) } }
      : { ...node, children: node.children.map(addToChild) };
  const detachedCrashes = root.detachedCrashes?.map((crash) =>
    crash.id === id ? { ...crash, exit: { ...crash.exit, stack: tree.findDetachedStack(id) } } : crash,
  );
  return { ...addToChild(root), ...(detachedCrashes && { detachedCrashes }) };
};

/** The space that the largest list of recent dead letters leaves in a message. */
const stacksBytesMax = 100_000;

/** Omits the stacks of the older dead letters once the newer ones have used up the space. */
export const withNewestStacks = (letters: readonly DeadLetter[]): readonly DeadLetter[] => {
  let bytes = 0;
  const lastOmittedIndex = letters.findLastIndex(({ stack = '' }) => {
    bytes += Buffer.byteLength(stack);
    return bytes > stacksBytesMax;
  });
  return letters.map((letter, index) => (index > lastOmittedIndex ? letter : { ...letter, stack: undefined }));
};
