/** An integer in JSON is either preserved or rejected. */
import { expect, test } from 'vitest';
import { parseJsonOption } from '../../cli/manifest/values.ts';
import { createClock } from '../../index.ts';
import { checkForRoundedInteger } from '../../protocol/exactNumbers.ts';
import { readJson } from '../../runtime/gateway/httpRequest.ts';
import { parseEventDraft } from '../../visualizer/webUi/actor/panes/eventDraft.ts';

test.each([
  '7205759403792793611',
  '-9007199254740993',
  '7205759403792793611.0',
  '7.205759403792793611e18',
  // This is 2^60. A number can hold it, but would be printed as 1152921504606847000.
  '1152921504606846976',
  '1e999',
  '9.007199254740993e15',
  '9.007199254740993E+15',
  '12345678901234567e0',
])('%s is rejected', (number) => {
  expect(checkForRoundedInteger(`{"a":["x\\"",{"id":${number}}]}`)).toContain(number);
});

test.each([
  '9007199254740991',
  '9007199254740992',
  '1152921504606847000',
  '1000000000000000000000000',
  '6.0221407599999999e+23',
  '9.007199254740992e15',
  '0.12345678901234567890',
  '"7205759403792793611"',
  '"a\\"7205759403792793611"',
])('%s is accepted', (value) => {
  expect(checkForRoundedInteger(`{"id":${value}}`)).toBeUndefined();
});

test('the message names the number that a client would read back', () => {
  expect(checkForRoundedInteger('1152921504606846976')).toContain('would be read back as 1152921504606847000');
});

test('every float is accepted in the form that JSON.stringify prints', () => {
  const floats = Array.from({ length: 640 }, (_, i) => -(3 ** i));
  expect(checkForRoundedInteger(JSON.stringify(floats))).toBeUndefined();
});

test('the CLI, the web UI and the HTTP handler reject an integer that they would round', async () => {
  const body = '{"id":7205759403792793611}';
  expect(() => parseJsonOption('--data', body)).toThrow(/^--data: the number 7205759403792793611 .*string/);
  expect(parseEventDraft('pay', body)).toEqual({ errorMessage: expect.stringContaining('7205759403792793611') });
  const request = new Request('http://localhost/', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  });
  await expect(readJson(request, 1_000, createClock())).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});
