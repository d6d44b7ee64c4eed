/** Tests which nodes the sequence diagram draws as leading or silent. */
import { expect, test } from 'vitest';
import { withLifelines } from '../../../../visualizer/webUi/sequence/lifelines.ts';
import type { ConversationRow } from '../../../../visualizer/webUi/sequence/rows.ts';

const change = (node: string, state: string, cause: string) => ({ kind: 'state', node, state, cause });

test('a leader that is reported gone is silent at once, and a late report does not affect its successor', () => {
  const rows = [
    { kind: 'routine', from: 'old' },
    change('new', 'claiming', 'leader.gone'),
    change('new', 'leading', 'claim done'),
    { kind: 'message', type: 'coordinator', from: 'new' },
    change('third', 'electing', 'leader.gone'),
  ] as ConversationRow[];
  const failedOver = { old: 'silent', new: 'leader' };
  expect(withLifelines(rows).map(({ lifelines }) => Object.fromEntries(lifelines))).toEqual([
    { old: 'leader' },
    { old: 'silent' },
    failedOver,
    failedOver,
    failedOver,
  ]);
});

test('a frozen leader that resumes does not lead beside its successor, until that one is silent', () => {
  const heartbeats = (from: string, term: number) => ({ kind: 'routine', from, term });
  const rows = [
    heartbeats('old', 1),
    { kind: 'silence', node: 'old' },
    { kind: 'message', type: 'coordinator', from: 'new', term: 2 },
    heartbeats('old', 1),
    { kind: 'message', type: 'coordinator', from: 'old', term: 1 },
    change('old', 'leading', 'claim done'),
    heartbeats('old', 3),
    heartbeats('new', 2),
    { kind: 'silence', node: 'old' },
    heartbeats('new', 2),
  ] as ConversationRow[];
  const leaders = withLifelines(rows).map(({ lifelines }) =>
    [...lifelines].flatMap(([node, lifeline]) => (lifeline === 'leader' ? node : [])).join(),
  );
  expect(leaders).toEqual(['old', '', 'new', 'new', 'new', 'old', 'old', 'old', '', 'new']);
});
