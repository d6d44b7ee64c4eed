import { expect, test, vi } from 'vitest';
import { createVirtualWorld } from '../../../index.ts';
import { readJson } from '../../../runtime/gateway/httpRequest.ts';

const bytesMax = 100;

const post = (body: string | ReadableStream, headers: Record<string, string>): Request =>
  new Request('http://localhost/', {
    method: 'POST',
    body,
    duplex: 'half',
    headers: { 'content-type': 'application/json', ...headers },
  });

const read = async (request: Request): Promise<unknown> => {
  const { clock } = createVirtualWorld();
  const result = readJson(request, bytesMax, clock).catch(({ code }) => code);
  await clock.settle();
  await clock.advance(10_000);
  return result;
};

test('a body of a declared length is read without its stream', async () => {
  const request = post('{"a":1}', { 'content-length': '7' });
  const getBody = vi.spyOn(request, 'body', 'get');
  expect(await read(request)).toEqual({ a: 1 });
  expect(getBody).not.toHaveBeenCalled();
});

test.each([{}, { 'content-length': '7' }])(
  'with the headers %j, a stalled, broken or long body is refused',
  async (headers) => {
    const broken = new ReadableStream({ start: (controller) => controller.error(new Error('reset')) });
    expect(await read(post(new ReadableStream(), headers))).toBe('BODY_INCOMPLETE');
    expect(await read(post(broken, headers))).toBe('BODY_INCOMPLETE');
    expect(await read(post(JSON.stringify('x'.repeat(bytesMax - 1)), headers))).toBe('PAYLOAD_TOO_LARGE');
    expect(await read(post(JSON.stringify('x'.repeat(bytesMax - 2)), headers))).toHaveLength(bytesMax - 2);
  },
);

test.each([{ 'content-encoding': 'gzip' }, { 'transfer-encoding': 'chunked' }])(
  'with the header %j, the declared length does not bound the body, so its bytes are counted',
  async (header) => {
    let chunkCount = 0;
    const pull = (controller: ReadableStreamDefaultController) =>
      ++chunkCount > 1_000 ? controller.close() : controller.enqueue(new Uint8Array(60));
    expect(await read(post(new ReadableStream({ pull }), { 'content-length': '7', ...header }))).toBe(
      'PAYLOAD_TOO_LARGE',
    );
    expect(chunkCount).toBeLessThan(5);
  },
);
