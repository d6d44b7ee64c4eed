/** The limits of the codec for thrown values. test/runtime/differential.integration.test.ts covers their shapes. */
import { expect, test } from 'vitest';
import { encodeCbor } from '../../../../bus/codec.ts';
import { errorText } from '../../../../protocol/errors.ts';
import { copyThrown, encodeValue } from '../../../../runtime/core/state/values.ts';
import { errorOfFailure, toStoredFailure } from '../../../../runtime/jobs/failures.ts';

const httpError = (data: unknown) => Object.assign(new Error('failed'), { response: { data, status: 502 }, code: 7 });

test.each([
  ['a long text', 'x'.repeat(5_000_000)],
  ['a long list', Array.from({ length: 100_000 }, (_, id) => ({ id }))],
  ['many bytes', Buffer.alloc(5_000_000)],
  ['a graph that doubles at each level', Array.from({ length: 40 }).reduce((part) => [part, part], {})],
])('a stored error with %s is bounded, and keeps the fields after it', (_name, data) => {
  expect(encodeCbor(encodeValue(httpError(data), 'error')).length).toBeLessThan(70_000);
  expect(copyThrown(httpError(data), 'storage')).toMatchObject({ response: { status: 502 }, code: 7 });
});

test('an error within the limit is not cut, and one that is only sent keeps its size and its credentials', () => {
  expect(copyThrown(httpError('x'.repeat(50_000)), 'storage')).toEqual(httpError('x'.repeat(50_000)));
  const data = { password: 'open sesame', body: 'x'.repeat(500_000) };
  expect(copyThrown(httpError(data), 'transport')).toMatchObject({ response: { data } });
});

test('a thrown instance of a class keeps its fields, including those of getters', () => {
  expect(copyThrown(new Response('gone', { status: 410 }), 'storage')).toMatchObject({ status: 410, ok: false });
});

test('a response object keeps its status and its headers, but not its cookies', () => {
  const response = new Response('', { status: 429, headers: { 'retry-after': '3', 'set-cookie': 'session=1' } });
  expect(copyThrown(Object.assign(new Error('failed'), { response }), 'storage')).toMatchObject({
    response: { status: 429, headers: { 'retry-after': '3', 'set-cookie': '[redacted]' } },
  });
});

test.each([
  Buffer.from('{"password":"sesame"}'),
  '<Login><Password>sesame</Password></Login>',
  `https://example.com/?key=AIzasesame${'x'.repeat(29)}`,
])('the credential in a body is not stored: %s', (data) => {
  expect(Buffer.from(encodeCbor(encodeValue(httpError(data), 'error'))).includes('sesame')).toBe(false);
});

test('a chain of causes of any length can be stored', () => {
  const error = Array.from({ length: 100 }).reduce((cause) => new Error('wrapped', { cause }), 'first');
  expect(() => encodeValue({ context: { error: toStoredFailure(error) } }, 'state')).not.toThrow();
});

test('the failure of a job that 0.9 has stored is read, and a new one has the fields that 0.9 reads', () => {
  const released = {
    message: 'declined',
    more: { name: 'CardError', stack: 'frames', code: 'NO', cause: { message: 'why' } },
  };
  const error = errorOfFailure(released);
  expect(error).toMatchObject({ name: 'CardError', message: 'declined', code: 'NO', cause: { message: 'why' } });
  expect(toStoredFailure(error)).toMatchObject(released);
});

test.each([
  [new AggregateError([new Error('refused ::1'), new Error('refused 127.0.0.1')]), 'refused ::1; refused 127.0.0.1'],
  [Object.assign(new Error(), { code: 'EPIPE' }), 'Error EPIPE'],
  [new TypeError('', { cause: new Error('reset') }), 'reset'],
  [{ message: '', code: 14 }, 'Error 14'],
  ['', 'a value without any text'],
])('the text of an error without a message is not empty', (error, text) => {
  expect(errorText(error)).toBe(text);
});
