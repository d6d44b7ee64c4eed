/** The bus contract tests for request/reply. They run against both the in-memory bus and NATS. */
import { expect, it } from 'vitest';
import type { BusRefusal, BusRequest, Frame, HeaderList } from '../../../bus/bus.ts';
import type { BusOptions } from '../../../bus/core.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { Role } from '../../../protocol/roles.ts';
import { type BusUnderTest, code, createHeldHandler, inbox, prefix, text } from './busContractSupport.ts';

export const busAsksContract = (fixture: () => BusUnderTest): void => {
  const connect = (node: string, role: Role, options?: Partial<BusOptions>) => fixture().connect(node, role, options);
  const connectValidators = async () =>
    [await connect('validator-1', 'validator'), await connect('validator-2', 'validator')] as const;

  it('a request receives the reply of its handler, whether that is synchronous or asynchronous', async () => {
    const [caller, responder] = await connectValidators();
    const requests = inbox<BusRequest>();
    responder.answer('test.echo', (request) => {
      requests.push(request);
      return { echo: request.payload };
    });
    responder.answer('test.other', async () => [1, 2]);
    await responder.flush();
    expect(await caller.ask('validator-2', 'test.echo', { n: 1 })).toEqual({ echo: { n: 1 } });
    expect(await requests.next()).toEqual({
      timeoutMs: 5_000,
      from: 'validator-1',
      verb: 'test.echo',
      payload: { n: 1 },
      format: 'json',
    });
    expect(await caller.ask('validator-2', 'test.other')).toEqual([1, 2]);
  });

  it('a reply uses the format of its request', async () => {
    const [caller, responder] = await connectValidators();
    const client = await fixture().raw('client-1');
    const bytes = Uint8Array.of(1, 2);
    responder.answer('test.echo', () => ({ bytes }));
    await responder.flush();
    expect(await caller.ask('validator-2', 'test.echo')).toEqual({ bytes: '0102' });
    expect(await caller.ask('validator-2', 'test.echo', {}, { format: 'cbor' })).toEqual({ bytes });
    const replies = inbox<Frame>();
    client.subscribe('_INBOX.client-1.aaaaaaaaaaaaaaaa.*', replies.push);
    await client.flush();
    const ask = (data: string | Uint8Array, headers?: HeaderList) =>
      client.publish(
        `${prefix}ask.validator-2.client-1.test.echo`,
        data,
        headers,
        '_INBOX.client-1.aaaaaaaaaaaaaaaa.1',
      );
    ask('{}');
    expect(text(await replies.next())).toBe('{"bytes":"0102"}');
    ask('{}', [['Content-Type', 'application/json']]);
    expect((await replies.next()).headers?.get('Content-Type')).toBe('application/json');
    ask(Uint8Array.of(0xa0));
    const cbor = await replies.next();
    expect(cbor.headers?.get('Content-Type')).toBe('application/cbor');
    expect([...cbor.data]).toEqual([0xa1, 0x65, 0x62, 0x79, 0x74, 0x65, 0x73, 0x42, 1, 2]);
  });

  it('a request to any is answered by a ready validator, and never by one that is no longer ready', async () => {
    const [caller, responder] = await connectValidators();
    const device = await connect('device-1', 'device');
    const client = await connect('client-1', 'client');
    for (const bus of [caller, responder, device]) bus.answer('test.echo', () => ({ by: bus.node }));
    const collectResponders = async () =>
      new Set(
        (await Promise.all(Array.from({ length: 40 }, () => client.ask('any', 'test.echo')))).map(
          (reply) => (reply as { by: string }).by,
        ),
      );
    device.setReady(true);
    await device.flush();
    await expect(client.ask('any', 'test.echo')).rejects.toEqual(code('NO_RESPONDERS'));
    caller.setReady(true);
    responder.setReady(true);
    await Promise.all([caller.flush(), responder.flush()]);
    expect(await collectResponders()).toEqual(new Set(['validator-1', 'validator-2']));
    caller.setReady(false);
    await caller.flush();
    expect(await collectResponders()).toEqual(new Set(['validator-2']));
    expect(await caller.ask('any', 'test.echo')).toEqual({ by: 'validator-2' });
  });

  it('a read sent to any is answered by another validator while one hangs', async () => {
    const [hanging, responder] = await connectValidators();
    const idle = await connect('device-1', 'device');
    const client = await connect('client-1', 'client', { validators: ['device-1', 'validator-1', 'validator-2'] });
    const heldHandler = createHeldHandler();
    idle.answer('test.read', () => ({ isReady: false }));
    hanging.answer('test.read', heldHandler.wait);
    responder.answer('test.read', ({ any }) => ({ any }));
    for (const bus of [hanging, responder]) bus.setReady(true);
    await Promise.all([hanging.flush(), responder.flush(), idle.flush()]);
    const requests = Array.from({ length: 20 }, () => client.ask('any', 'test.read', {}, { timeoutMs: 2_000 }));
    expect(new Set((await Promise.all(requests)).map((reply) => JSON.stringify(reply)))).toEqual(
      new Set(['{"any":true}']),
    );
    heldHandler.release();
  });

  it('a request fails immediately if there is no responder, and times out if the reply is late', async () => {
    const [caller, responder] = await connectValidators();
    await expect(caller.ask('validator-2', 'test.echo')).rejects.toEqual(code('NO_RESPONDERS'));
    const heldHandler = createHeldHandler();
    responder.answer('test.late', heldHandler.wait);
    await responder.flush();
    await expect(caller.ask('validator-2', 'test.late', {}, { timeoutMs: 20 })).rejects.toMatchObject({
      code: 'ASK_TIMEOUT',
      details: { to: 'validator-2', verb: 'test.late', timeoutMs: 20 },
    });
    await expect(caller.ask('validator-2', 'test.late', {}, { timeoutMs: 60_000 })).rejects.toEqual(
      code('BUS_OPTION_INVALID'),
    );
    await expect(caller.ask('validator-2', 'test.late', {}, { timeoutMs: Number.NaN })).rejects.toEqual(
      code('BUS_OPTION_INVALID'),
    );
    heldHandler.release();
  });

  it('an aborted request rejects with the reason of its signal', async () => {
    const [caller, responder] = await connectValidators();
    const heldHandler = createHeldHandler();
    responder.answer('test.late', heldHandler.wait);
    await responder.flush();
    const controller = new AbortController();
    const reply = caller.ask('validator-2', 'test.late', {}, { signal: controller.signal });
    await heldHandler.waiting;
    controller.abort(new Error('enough'));
    await expect(reply).rejects.toThrow('enough');
    await expect(caller.ask('validator-2', 'test.late', {}, { signal: controller.signal })).rejects.toThrow('enough');
    heldHandler.release();
  });

  it('handler errors reach the caller with their code, and unexpected errors without their message', async () => {
    const refusals = inbox<BusRefusal>();
    const caller = await connect('validator-1', 'validator');
    const responder = await connect('validator-2', 'validator', { onRefused: refusals.push });
    responder.answer('test.echo', () => {
      throw new IsochronError('MAT_REVOKED', 410, 'revoked — in epoch 7', { details: { matId: 'abc', epoch: 7 } });
    });
    responder.answer('test.other', async () => {
      throw new Error('a secret path');
    });
    responder.answer('test.late', () => ({ loop: 10n }));
    await responder.flush();
    for (const format of ['json', 'cbor'] as const) {
      await expect(caller.ask('validator-2', 'test.echo', {}, { format })).rejects.toMatchObject({
        name: 'RemoteError',
        code: 'MAT_REVOKED',
        status: 410,
        message: 'revoked — in epoch 7',
        details: { matId: 'abc', epoch: 7 },
      });
    }
    await expect(caller.ask('validator-2', 'test.other')).rejects.toMatchObject({
      code: 'INTERNAL',
      status: 500,
      message: 'internal error',
    });
    expect(await refusals.next()).toMatchObject({ reason: 'handlerFailed', error: new Error('a secret path') });
    await expect(caller.ask('validator-2', 'test.late')).rejects.toEqual(code('PAYLOAD_UNENCODABLE'));
  });

  it('error replies carry the headers of NATS ADR-32 and a body with the code', async () => {
    const client = await fixture().raw('client-1');
    const responder = await connect('validator-2', 'validator');
    responder.answer('test.add', () => ({}));
    await responder.flush();
    const replies = inbox<Frame>();
    client.subscribe('_INBOX.client-1.aaaaaaaaaaaaaaaa.*', replies.push);
    await client.flush();
    const subject = `${prefix}ask.validator-2.client-1.test.add`;
    client.publish(subject, '{"a":1,"terms":[1,"x"]}', undefined, '_INBOX.client-1.aaaaaaaaaaaaaaaa.1');
    const reply = await replies.next();
    expect(reply.headers?.get('Nats-Service-Error-Code')).toBe('400');
    expect(reply.headers?.get('Nats-Service-Error')).toContain('terms.1');
    expect(JSON.parse(text(reply))).toEqual({
      error: { code: 'BAD_REQUEST', message: expect.stringContaining('terms.1: '), details: { field: 'terms.1' } },
    });
    client.publish(subject, '{"a":', undefined, '_INBOX.client-1.aaaaaaaaaaaaaaaa.2');
    expect(JSON.parse(text(await replies.next()))).toMatchObject({ error: { code: 'PAYLOAD_MALFORMED' } });
    client.publish(subject, 'x', [['Content-Type', 'text/plain']], '_INBOX.client-1.aaaaaaaaaaaaaaaa.3');
    const unsupported = await replies.next();
    expect(unsupported.headers?.get('Nats-Service-Error-Code')).toBe('415');
    expect(JSON.parse(text(unsupported))).toMatchObject({ error: { code: 'FORMAT_UNSUPPORTED' } });
  });

  it('a verb that is unknown or has no handler on the node returns 404', async () => {
    const [caller, responder] = await connectValidators();
    const host = await connect('host', 'host');
    responder.answer('test.echo', () => ({}));
    responder.setReady(true);
    await responder.flush();
    await expect(caller.ask('validator-2', 'test.other')).rejects.toMatchObject({ code: 'UNKNOWN_VERB', status: 404 });
    await expect(host.ask('any', 'test.other')).rejects.toMatchObject({ code: 'UNKNOWN_VERB', status: 404 });
    expect(() => responder.answer('no.verb', () => ({}))).toThrow(code('UNKNOWN_VERB'));
    expect(() => responder.answer('test.echo', () => ({}))).toThrow(code('VERB_TAKEN'));
  });

  it('decodes 8-byte CBOR integers as numbers, and names the field if one is not a safe integer', async () => {
    const [caller, responder] = await connectValidators();
    responder.answer('test.add', ({ payload }) => payload);
    await responder.flush();
    const add = (a: bigint, term: bigint) =>
      caller.ask('validator-2', 'test.add', { a, terms: [1, term] }, { format: 'cbor' });
    expect(await add(1_700_000_000_000n, -5_000_000_000n)).toEqual({
      a: 1_700_000_000_000,
      terms: [1, -5_000_000_000],
    });
    await expect(add(1n, 2n ** 53n)).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      message: 'terms.1: an integer beyond ±(2^53 - 1), which a JavaScript number cannot represent exactly',
      details: { field: 'terms.1' },
    });
  });

  it('the schema strips unknown fields before the handler sees the request', async () => {
    const [caller, responder] = await connectValidators();
    responder.answer('test.add', ({ payload }) => ({ payload }));
    await responder.flush();
    expect(await caller.ask('validator-2', 'test.add', { a: 1, terms: [], extra: true })).toEqual({
      payload: { a: 1, terms: [] },
    });
  });

  it('a message larger than max_payload is not sent, and an oversized reply becomes an error', async () => {
    const [caller, responder] = await connectValidators();
    const large = { text: 'x'.repeat(fixture().maxPayload) };
    expect(() => caller.say('test.news', large)).toThrow(code('PAYLOAD_TOO_LARGE'));
    expect(() => caller.tell('validator-2', 'test.note', new Uint8Array(fixture().maxPayload))).toThrow(
      code('PAYLOAD_TOO_LARGE'),
    );
    await expect(caller.ask('validator-2', 'test.echo', large)).rejects.toEqual(code('PAYLOAD_TOO_LARGE'));
    responder.answer('test.echo', () => large);
    responder.answer('test.other', () => ({ fits: true }));
    await responder.flush();
    await expect(caller.ask('validator-2', 'test.echo')).rejects.toMatchObject({
      name: 'RemoteError',
      code: 'PAYLOAD_TOO_LARGE',
      status: 413,
    });
    expect(await caller.ask('validator-2', 'test.other')).toEqual({ fits: true });
  });

  it('names that are not valid subject tokens are rejected before anything is sent', async () => {
    const caller = await connect('validator-1', 'validator');
    expect(() => caller.tell('any', 'test.note', {})).toThrow(code('NAME_INVALID'));
    expect(() => caller.tell('A.b', 'test.note', {})).toThrow(code('NAME_INVALID'));
    expect(() => caller.say('test.>', {})).toThrow(code('NAME_INVALID'));
    expect(() => caller.hear('test', () => undefined)).toThrow(code('NAME_INVALID'));
    await expect(caller.ask('validator-2', 'test.echo.more')).rejects.toEqual(code('NAME_INVALID'));
    await expect(caller.ask('no one', 'test.echo')).rejects.toEqual(code('NAME_INVALID'));
    expect(() => caller.live('../etc', {})).toThrow(code('NAME_INVALID'));
  });
};
