/** The example messages of docs/asyncapi.yaml. test/docs/asyncapi.test.ts validates them against their schemas. */
import type { EventPayload, EventTopic } from '../../protocol/events.ts';
import type { Verb, VerbReply, VerbRequest } from '../../protocol/verbs.ts';

const matId = '3f9a1c0e5b7d42a68c1e0f4b9d2a7c55';
const atMs = 1_800_000_035_002;
const reporter = { node: 'validator-1', atMs };
const epochFields = { epoch: 7, epochStartMs: 1_800_000_035_000, epochDurationMs: 5_000, synchronized: true };
const actor = 'validator-1/gossip';
const order = { id: 'validator-1/order', key: 'A-17' };

export const eventExamples: { readonly [Topic in EventTopic]: EventPayload<Topic> } = {
  'event.epochBegan': { id: 'epochBegan:7', type: 'epochBegan', ...reporter, ...epochFields },
  'event.leaderChanged': {
    id: 'leaderChanged:513:validator-1',
    type: 'leaderChanged',
    ...reporter,
    leader: 'validator-1',
    term: 513,
  },
  'event.membershipChanged': {
    id: 'membershipChanged:2:9c41d07be2a35f68',
    type: 'membershipChanged',
    ...reporter,
    version: 2,
    added: ['device-2'],
    removed: [],
  },
  'event.tokenRevoked': { id: `tokenRevoked:${matId}`, type: 'tokenRevoked', ...reporter, matId },
  'event.actorExited': {
    id: 'actorExited:validator-1:1800000000000:1',
    type: 'actorExited',
    ...reporter,
    actor,
    incarnation: 1,
    reason: 'killed',
    willRestart: true,
  },
  'event.actorRestarted': {
    id: 'actorRestarted:validator-1:1800000000000:2',
    type: 'actorRestarted',
    ...reporter,
    actor,
    incarnation: 2,
  },
};

const control = { request: { id: actor }, reply: { done: true } } as const;
const running = { status: 'running', restarts: 0, incarnation: 1, mailbox: 0, uptimeMs: 35_000 } as const;
/** A real token is longer. */
const token = 'AQIDBAUGBwg=';

export const methodExamples: { readonly [V in Verb]?: { request: VerbRequest<V>; reply: VerbReply<V> } } = {
  'epoch.get': {
    request: {},
    reply: {
      ...epochFields,
      toleratedEpochs: [6, 7, 8],
      clusterHead: 'validator-1',
      term: 513,
      configVersion: 1,
      offsetMs: 0,
      lastBeaconMs: epochFields.epochStartMs,
      clocks: { systemMs: epochFields.epochStartMs + 500, earliestMs: epochFields.epochStartMs + 500 },
    },
  },
  'epoch.valid': { request: { epoch: 7 }, reply: { valid: true } },
  'election.get': {
    request: {},
    reply: {
      clusterHead: 'validator-1',
      term: 513,
      state: 'leading',
      sinceMs: 9_000,
      hadHead: true,
      headSilentMs: 0,
      fitness: 'full',
      uptimeMs: 12_000,
    },
  },
  'mat.grant': {
    request: { device: 'device-1', epoch: 7 },
    reply: {
      token,
      mat: {
        matId,
        issuers: ['validator-1'],
        devicePseudonym: '5be0c41a77d9023f6e8a1b94',
        epoch: 7,
        ttlMs: 10_000,
        region: 'lab',
        issuedAtMs: atMs,
      },
    },
  },
  'mat.verify': { request: { token }, reply: { valid: true, reason: 'ok' } },
  'mat.revoke': { request: { matId }, reply: { revoked: true } },
  'supervisor.tree': {
    request: {},
    reply: {
      id: 'validator-1',
      actor: 'node',
      state: 'running',
      ...running,
      isolation: 'process',
      pid: 4_711,
      children: [
        { id: actor, actor: 'gossip', state: 'idle', ...running, isolation: 'inline', pid: null, children: [] },
      ],
    },
  },
  'supervisor.restart': control,
  'supervisor.stop': control,
  'supervisor.start': control,
  'supervisor.kill': control,
  'actor.send': {
    request: { ...order, event: { type: 'pay', amount: 5 } },
    reply: { done: true, report: { effect: 'transition', from: 'placed', to: 'paid' } },
  },
  'actor.snapshot': {
    request: { ...order, wakes: false },
    reply: { id: order.id, actor: 'order', value: 'paid', tags: [], context: { amount: 5 }, operable: ['pay'] },
  },
  'actor.keys': { request: { id: order.id, state: 'paid' }, reply: { total: 1, keys: [order.key] } },
  'actor.delete': { request: order, reply: { deleted: true, deadLetters: 0 } },
  'live.watch': {
    request: { actor: 'election', ttlMs: 10_000, joins: true },
    reply: { subject: 'live.validator-1.election', ttlMs: 10_000 },
  },
};

const view = { status: 'active', value: 'paid', context: { amount: 5 }, tags: [], version: 2 };

export const keyedExamples = {
  send: {
    request: { key: order.key, id: 'payment-1', event: { type: 'pay', amount: 5 } },
    reply: { outcome: 'handled', view },
  },
  create: { request: { key: order.key, input: { amount: 5 } }, reply: { outcome: 'handled', view } },
  get: { request: { key: order.key }, reply: { key: order.key, view } },
};
