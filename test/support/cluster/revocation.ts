/** Revokes tokens on a `TestNode`, and lets its `mat` actor count them. */
import { gossip } from '../../../actors/tokens/gossip.ts';
import { mat } from '../../../actors/tokens/mat.ts';
import type { VerbRequest } from '../../../protocol/verbs.ts';
import type { TestNode } from './testNode.ts';

export const requestRevocation = (node: TestNode, target: Omit<VerbRequest<'mat.revoke'>, 'by'>) => {
  node.start(mat);
  return node.load(gossip).request('operator', 'mat.revoke', target);
};
