/** Builds the nodes of a supervision tree. */
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';

/** Returns an actor that has been running for an hour. */
export const treeNode = (id: string, fields: Partial<TreeNode> = {}): TreeNode => ({
  id,
  actor: 'worker',
  state: 'idle',
  status: 'running',
  restarts: 0,
  incarnation: 1,
  mailbox: 0,
  uptimeMs: 3_600_000,
  isolation: 'inline',
  pid: null,
  children: [],
  ...fields,
});
