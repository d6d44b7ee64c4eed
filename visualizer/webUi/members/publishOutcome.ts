/** Describes what became of a published membership. */
import { isConflict, isRejection, type pushMembership } from '../../../cluster/membership/heldMembership.ts';
import { type Outcome, uiErrorText, unconfirmedCodes } from '../commands/outcome.ts';

export const conflictText =
  'Nothing was changed, because another change was published first. Review your changes, and publish them again.';

/** @param removedNames the members that the change removes, which may be unable to pass it on */
export const publishOutcome = (
  seq: number,
  { nodes, host }: Pick<Awaited<ReturnType<typeof pushMembership>>, 'nodes' | 'host'>,
  removedNames: readonly string[] = [],
): Outcome => {
  const results = host === undefined ? nodes : [...nodes, host];
  const mayHaveArrived = results.some(({ error }) => error === null || unconfirmedCodes.includes(error.code));
  if (results.some(isConflict)) {
    const text = `Another change was published at the same time, and only one can be version ${seq}. If your changes stay listed, publish them again.`;
    return mayHaveArrived ? { kind: 'unknown', text } : { kind: 'failed', text: conflictText };
  }
  const failures = nodes.flatMap(({ node, error }) => (error === null ? [] : `${node}: ${uiErrorText(error.message)}`));
  const receivedCount = nodes.length - failures.length;
  if (nodes.some(({ node, error }) => error === null && !removedNames.includes(node))) {
    const summary = `${receivedCount} of ${nodes.length} nodes have received version ${seq}. Devices fetch it from the validators.`;
    return { kind: 'succeeded', text: [summary, ...failures].join('\n') };
  }
  // `host` stores the membership in the cluster directory, from which the nodes start.
  if (host?.error === null)
    return {
      kind: 'succeeded',
      text: `Version ${seq} is saved and cannot be undone. No node has it yet: they adopt it when they start.`,
    };
  if (mayHaveArrived)
    return {
      kind: 'unknown',
      text: `No remaining node has confirmed version ${seq}, but it may still take effect. Undo cannot take it back.`,
    };
  const rejection = results.find(isRejection)?.error?.message;
  return { kind: 'failed', text: `Nothing was changed: ${uiErrorText(rejection ?? 'no node is reachable')}.` };
};
