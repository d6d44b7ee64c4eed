import { expect, test } from 'vitest';

import { parseEventDraft } from '../../../../../visualizer/webUi/actor/panes/eventDraft.ts';

test('an event payload is validated as it is typed', () => {
  expect(parseEventDraft('ask', '{"n": 1}')).toEqual({ event: { type: 'ask', n: 1 } });
  expect(parseEventDraft('ask', '[1]')).toEqual({
    errorMessage: 'The payload must be an object, such as {"term": 5}.',
  });
  expect(parseEventDraft('ask', '{"n"')).toMatchObject({ errorMessage: expect.stringContaining('Invalid JSON') });
});
