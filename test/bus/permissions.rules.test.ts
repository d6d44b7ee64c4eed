/**
 * States the access policy independently of the declarations from which it is generated, so that changing a role's
 * rights takes a deliberate edit here. permissions.integration.test.ts checks that a real server enforces it.
 */

import { beforeEach, describe, expect, test } from 'vitest';
import { validatorQueueGroup } from '../../bus/discovery.ts';
import { natsConfig } from '../../bus/nats/serverConfig.ts';
import { type Permissions, permissionsFor } from '../../bus/permissions.ts';
import { encodeNkeyPublic } from '../../protocol/nkeys.ts';
import { type Role, roles } from '../../protocol/roles.ts';
import type { Verb } from '../../protocol/verbs.ts';

const policy: [callers: readonly Role[], methods: Verb[]][] = [
  [
    roles,
    [
      'epoch.get',
      'epoch.valid',
      'config.get',
      'election.get',
      'membership.get',
      'membership.status',
      'membership.push',
      'presence.status',
      'mat.state',
      'mat.verify',
      'delivery.request',
      'delivery.batch',
      'delivery.confirm',
      'delivery.status',
      'delivery.contribute',
      'ledger.status',
      'ledger.show',
    ],
  ],
  [['host'], ['health.counters']],
  [
    ['validator', 'device'],
    ['membership.offer', 'presence.ping', 'health.get', 'keys.derive', 'keys.get', 'mat.issue'],
  ],
  [
    ['host', 'operator', 'viewer'],
    [
      'supervisor.tree',
      'supervisor.deadLetters',
      'supervisor.explain',
      'actor.snapshot',
      'actor.keys',
      'actor.history',
      'actor.letters',
      'lane.status',
      'actor.definition',
      'actor.preview',
      'live.watch',
      'hardware.status',
      'hardware.capture',
      'delivery.holders',
      'delivery.list',
      'delivery.log',
      'delivery.profile',
    ],
  ],
  [
    ['host', 'operator'],
    [
      'supervisor.restart',
      'supervisor.stop',
      'supervisor.start',
      'supervisor.kill',
      'log.read',
      'actor.send',
      'actor.interrupt',
      'actor.delete',
      'actor.resend',
      'actor.discard',
      'lane.pause',
      'lane.resume',
      'lane.cancelAll',
      'keys.enrol',
      'mat.grant',
      'delivery.keys',
      'delivery.deposit',
      'delivery.secret',
      'delivery.upgrade',
      'delivery.register',
      'delivery.reshare',
      'delivery.verify',
      'delivery.remove',
      'delivery.retry',
      'delivery.repair',
      'delivery.restore',
      'delivery.name',
      'ledger.start',
      'ledger.stop',
      'ledger.recover',
    ],
  ],
  [
    ['validator'],
    [
      'keys.enrolled',
      'keys.replicate',
      'signer.prepare',
      'signer.sign',
      'delivery.ready',
      'delivery.follow',
      'ledger.origin',
      'ledger.round',
    ],
  ],
  [['device'], ['keys.agree', 'keys.confirm']],
  [
    ['host', 'operator', 'validator'],
    ['mat.list', 'mat.revoke'],
  ],
  [['validator', 'device', 'client'], ['ledger.fetch']],
];

const inCluster = (...subjects: string[]): string[] => subjects.map((subject) => `iso.v1.lab.${subject}`);
const clusterEvents = ['epochBegan', 'leaderChanged', 'membershipChanged', 'tokenRevoked'];
const actorEvents = ['actorExited', 'actorRestarted'];
const eventsFrom = (node: string, types: readonly string[]): string[] =>
  inCluster(...types.map((type) => `say.${node}.event.${type}`));
const member = {
  publishDenied: eventsFrom('me', clusterEvents),
  publish: inCluster('say.me.>', 'tell.*.me.>', 'live.me.>'),
  subscribe: [...inCluster('say.>', 'tell.me.>', 'ask.me.>'), '$SRV.>', '_INBOX.me.>'],
  denied: [...inCluster('say.me.>', 'tell.me.me.>', 'ask.me.me.>', 'ask.any.me.>'), ...eventsFrom('*', actorEvents)],
  responds: true,
};
const observer = {
  publishDenied: [],
  publish: ['PING', 'INFO', 'STATS'].flatMap((kind) => [`$SRV.${kind}`, `$SRV.${kind}.>`]),
  subscribe: [...inCluster('say.>', 'live.>'), '_INBOX.me.>'],
  denied: [],
  responds: false,
};
const person = {
  ...observer,
  subscribe: [...observer.subscribe, ...inCluster('tell.*.*.election.*')],
};
const withoutMethods: Record<Role, Permissions> = {
  validator: {
    ...member,
    publishDenied: [],
    subscribe: [...member.subscribe, ...inCluster(`ask.any.> ${validatorQueueGroup}`)],
  },
  device: member,
  client: { ...member, publishDenied: eventsFrom('me', [...clusterEvents, ...actorEvents]) },
  host: {
    publishDenied: member.publishDenied,
    publish: [...member.publish, ...observer.publish],
    subscribe: [...member.subscribe, ...observer.subscribe],
    denied: [],
    responds: true,
  },
  operator: person,
  viewer: person,
};
const keyOf = (byte: number): string => encodeNkeyPublic(new Uint8Array(32).fill(byte));
const compact = (config: string): string => config.replace(/\s+/g, ' ');

describe.each(roles)('the role %s', (role) => {
  let actual: Permissions;
  beforeEach(() => {
    actual = permissionsFor('lab', 'me', role);
  });
  const expected = withoutMethods[role];

  test('publishes only under its own name, and calls only its own methods', () => {
    const requests = policy
      .flatMap(([callers, methods]) => (callers.includes(role) ? methods : []))
      .map((method) => `ask.*.me.${method}`);
    const applicationMethods = role === 'validator' || role === 'device' ? inCluster('ask.*.me.app.*') : [];
    expect(actual.publish.toSorted()).toEqual(
      [...expected.publish, ...applicationMethods, ...inCluster(...requests)].sort(),
    );
  });

  test('publishes only the events of its role', () => {
    expect(actual.publishDenied).toEqual(expected.publishDenied);
  });

  test('receives only the messages meant for it', () => {
    expect(new Set(actual.subscribe)).toEqual(new Set(expected.subscribe));
    expect(new Set(actual.denied)).toEqual(new Set(expected.denied));
  });

  test('has exactly these permissions in the server configuration', () => {
    const list = (subjects: readonly string[]): string => `[ "${subjects.join('" "')}" ]`;
    const deny = expected.denied.length === 0 ? '' : ` deny: ${list(actual.denied)}`;
    const publishDeny = expected.publishDenied.length === 0 ? '' : ` deny: ${list(actual.publishDenied)}`;
    const replies = expected.responds ? ' allow_responses: { max: 1, expires: "1m" }' : '';
    expect(compact(natsConfig({ cluster: 'lab', users: [{ name: 'me', role, natsKey: keyOf(1) }] }))).toContain(
      `nkey: ${keyOf(1)} permissions { publish { allow: ${list(actual.publish)}${publishDeny} } ` +
        `subscribe { allow: ${list(actual.subscribe)}${deny} }${replies} }`,
    );
  });
});

describe('the server configuration', () => {
  let config: string;
  beforeEach(() => {
    config = compact(
      natsConfig({
        cluster: 'lab',
        storeDirectory: 'store',
        systemKey: keyOf(4),
        users: [
          { name: 'validator-1', role: 'validator', natsKey: keyOf(1), storeKey: keyOf(2) },
          { name: 'device-1', role: 'device', natsKey: keyOf(3) },
        ],
        routes: { server: 'validator-1', port: 6222, secret: 'route-secret', others: [] },
        tls: { certFile: 'cert', keyFile: 'key', caFile: 'ca' },
      }),
    );
  });

  test('grants JetStream only to store keys', () => {
    expect(config.match(/jetstream: enabled users: \[.*?\]/g)).toEqual([
      `jetstream: enabled users: [ { nkey: ${keyOf(2)} } # validator-1 ]`,
    ]);
  });

  test('restricts the system user', () => {
    expect(config).toContain(
      `${keyOf(4)}, permissions: { publish: ["$SYS.REQ.SERVER.PING.JSZ", "$SYS.REQ.SERVER.PING.STATSZ", "$JS.API.SERVER.REMOVE", "$JS.API.SERVER.EVACUATE", "$JS.API.META.RESCUE", "$JS.API.META.LEADER.STEPDOWN"], subscribe: ["_INBOX.>"] }`,
    );
  });

  test('protects routes with the secret and TLS', () => {
    expect(config).toMatch(
      /authorization \{ user: server password: "route-secret" timeout: \d+ \} tls \{[^}]* ca_file: "ca"/,
    );
  });
});
