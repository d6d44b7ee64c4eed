import { expect, test } from 'vitest';
import { eventFieldsText } from '../../../visualizer/webUi/text.ts';

test.each([
  [{}, ''],
  [{ cut: true }, '…'],
  [{ cut: true, epoch: 3 }, 'epoch: 3 …'],
  [{ cut: 2 }, 'cut: 2'],
])('the payload %o is shown as "%s"', (fields, text) => {
  expect(eventFieldsText({ type: 'saved', ...fields })).toBe(text);
});
