import { expect, test } from 'vitest';

import { parseEventDraft } from '../../../../../visualizer/webUi/actor/panes/eventDraft.ts';

test('an event payload is validated as it is typed', () => {
  expect(parseEventDraft('ask', '{"n": 1}')).toEqual({ event: { type: 'ask', n: 1 } });
  expect(parseEventDraft('ask', '[1]')).toEqual({
    errorMessage: 'The payload must be an object, such as {"term": 5}.',
  });
  expect(parseEventDraft('ask', '{"n"')).toMatchObject({ errorMessage: expect.stringContaining('Invalid JSON') });
});

test('a converted value is refused even after it has moved within its array', () => {
  const draft = parseEventDraft('set', '{"ids": ["2"]}', '{"ids": ["1", "2"]}', { 'event.ids.1': 'bigint' });
  expect(draft).toEqual({ errorMessage: expect.stringContaining('Change or remove ids.0.') });
});
