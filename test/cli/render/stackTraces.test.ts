/** Tables show an error without its stack trace. */
import { expect, test } from 'vitest';
import { deadLetterColumns } from '../../../cli/commands/actors/deadLetters.ts';
import { lastExitText } from '../../../cli/render/cluster.ts';
import { tableLines } from '../../../cli/render/table.ts';

const stack = 'Error: no funds\n    at pay (file:///shop/order.mjs:3:9)\n    at async run (node:internal/main:1:1)';

test('a dead letter shows its error, and keeps other fields that are named stack', () => {
  const event = { type: 'failed', error: { message: 'no funds', stack }, stack: 'plates' };
  const letter = { node: 'shop', atMs: 0, to: 'shop/order', incarnation: 1, reason: 'crashed', event };
  const [, row] = tableLines(deadLetterColumns(0), [letter], { paint: (_colour, text) => text });
  expect(row).toContain('{"type":"failed","error":{"message":"no funds"},"stack":"plates"}');
});

test('an exit whose message quotes a trace takes one line', () => {
  expect(lastExitText({ isolation: 'inline', lastExit: { type: 'error', detail: `${stack}\nretry later` } })).toBe(
    'Error: no funds retry later',
  );
});
