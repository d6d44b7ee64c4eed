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
