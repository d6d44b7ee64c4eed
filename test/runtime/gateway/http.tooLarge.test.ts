import { describe, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { connect } from '../../../client/remote/index.ts';
import { defineActor } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { storageKinds } from '../../support/durable/deployment.ts';
import { startGateway } from '../../support/web/gateway.ts';

const machine = createMachine({
  context: { text: '' },
  on: { grow: { actions: assign({ text: ({ event }) => 'x'.repeat(event.bytes) }) } },
});
const page = defineActor({ name: 'page', machine, durable: { version: 1 }, operable: ['grow'] });

const sendError = { code: 'SEND_FAILED', details: { reason: 'crashed', code: 'STATE_TOO_LARGE' } };

describe.each(storageKinds)('on %s', (kind) => {
  // Different checks refuse these sizes: those of the record, of one entry, and of a value that is too large to copy.
  test.each([999_990, 1_100_000, 20_000_000])('every caller learns that %i bytes are too large', async (bytes) => {
    const gateway = await startGateway(page, { authorize: () => true }, { subject: 'page' }, kind);
    const { handler, hub, clock, settle, system } = gateway;
    const statuses: number[] = [];
    const fetch = async (url: string, init?: RequestInit) => {
      const response = await handler(new Request(url, init));
      statuses.push(response.status);
      return response;
    };
    const remote = connect('http://app', { fetch }).actor('page', 'a');
    const bus = hub.connect({ cluster: 'local', node: 'client', clock, random: createSeededRandom(7) });
    const event = { type: 'grow', bytes };
    const error = { code: 'STATE_TOO_LARGE', status: 413 };
    for (const request of [
      () => system.actor(page, 'a').request(event),
      () => remote.request(event),
      () => bus.ask('', 'page.send', { key: 'a', event }, { subject: 'page.send' }),
    ])
      expect(await settle(request())).toMatchObject({ outcome: 'failed', reason: 'crashed', error });
    await expect(settle(remote.send(event))).rejects.toMatchObject({ code: 'SEND_FAILED', details: { error } });
    await expect(settle(system.actor(page, 'a').send(event))).rejects.toMatchObject(sendError);
    expect(statuses).toEqual([413, 413]);
  });
});
