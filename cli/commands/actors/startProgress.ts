/** Derives the outcome of `start` and `restart` from a child's entry in the supervision tree. */
import { isUp } from '../../../cluster/status/view.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { lastExitText } from '../../render/cluster.ts';

/**
 * Returns true once the child is up or has run to completion, and false while it is still starting.
 * @param expectedIncarnation the incarnation that the command started
 * @throws IsochronError with the child's own error if it has exited
 */
export const hasStarted = (child: TreeNode, expectedIncarnation: number): boolean => {
  const { id, incarnation, lastExit, status } = child;
  if (incarnation < expectedIncarnation) return false;
  const hasExited = incarnation > expectedIncarnation || ['restarting', 'stopped', 'failed'].includes(status);
  if (!hasExited) return isUp(child);
  if (lastExit?.type === 'normal') return true;
  const reason = lastExitText(child) ?? `it is ${status}`;
  throw new IsochronError('START_FAILED', 500, `${id} failed to start: ${reason}`, { details: { id, reason } });
};
