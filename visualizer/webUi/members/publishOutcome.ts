/** Describes what became of a published membership. */
import { isRejection, type pushMembership } from '../../../cluster/membership/heldMembership.ts';
import { type Outcome, uiErrorText, unconfirmedCodes } from '../commands/outcome.ts';

export const publishOutcome = (
  seq: number,
  { nodes, host }: Pick<Awaited<ReturnType<typeof pushMembership>>, 'nodes' | 'host'>,
): Outcome => {
  const failures = nodes.flatMap(({ node, error }) => (error === null ? [] : `${node}: ${uiErrorText(error.message)}`));
  const receivedCount = nodes.length - failures.length;
  if (receivedCount > 0) {
    const summary = `${receivedCount} of ${nodes.length} nodes have received version ${seq}. Devices fetch it from the validators.`;
    return { kind: 'succeeded', text: [summary, ...failures].join('\n') };
  }
  // `host` stores the membership in the cluster directory, from which the nodes start.
  if (host?.error === null)
    return {
      kind: 'succeeded',
      text: `Version ${seq} is saved and cannot be undone. No node has it yet: they adopt it when they start.`,
    };
  const results = host === undefined ? nodes : [...nodes, host];
  if (results.some(({ error }) => unconfirmedCodes.includes(error?.code ?? '')))
    return {
      kind: 'unknown',
      text: `No node has confirmed version ${seq}, but it may still take effect. Undo cannot take it back.`,
    };
  const rejection = results.find(isRejection)?.error?.message;
  return { kind: 'failed', text: `Nothing was changed: ${uiErrorText(rejection ?? 'no node is reachable')}.` };
};
