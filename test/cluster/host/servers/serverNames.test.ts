/** Tests the name, and with it the JetStream store, that a validator's server uses after leaving and rejoining. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  listPossibleServers,
  planPeerChanges,
  withCurrentServerName,
} from '../../../../cluster/host/servers/jetStreamPlan.ts';
import { peerIdOf } from '../../../../storage/jetstream/peers.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const membershipWith = (rank: number | undefined) =>
  ({ rankMax: 5, members: rank === undefined ? [] : [{ name: 'validator-1', rank }] }) as never;

it.each([
  { when: 'it has never left', rank: 1, peers: [], others: [], expected: undefined },
  { when: 'it rejoins while still a peer', rank: 4, peers: [''], others: [], expected: undefined },
  { when: 'it rejoins after its removal', rank: 4, peers: [], others: [''], expected: 4 },
  { when: 'it rejoins on a new machine', rank: 4, peers: [], others: [], expected: 4 },
  { when: 'it missed its removal and was renamed', rank: 4, peers: [''], others: ['-4'], expected: 4 },
  { when: 'it leaves a second time', rank: undefined, peers: ['-4'], others: [''], expected: 4 },
  { when: 'it rejoins a second time while still a peer', rank: 5, peers: ['-4'], others: [''], expected: 4 },
  { when: 'it rejoins after its second removal', rank: 5, peers: [''], others: ['-4'], expected: 5 },
])('the name suffix of a server is $expected when $when', ({ rank, peers, others, expected }) => {
  const storeDirectory = join(temporaryDirectory(), 'jetstream');
  for (const suffix of peers) mkdirSync(`${storeDirectory}${suffix}/jetstream/$SYS/_js_/_meta_`, { recursive: true });
  for (const suffix of others) mkdirSync(`${storeDirectory}${suffix}`);
  const routes = { server: 'validator-1', port: 1, secret: '', others: ['b:1', 'c:1'] };
  const config = withCurrentServerName({ cluster: 'lab', users: [], storeDirectory, routes }, membershipWith(rank));
  expect(config.routes?.life).toBe(expected);
});

it.each([
  { when: 'JetStream has removed its name', rank: 4, running: [''], peers: [], isRejected: true },
  {
    when: 'it is listed but has turned JetStream off',
    rank: 4,
    running: [''],
    peers: [''],
    isOff: true,
    isRejected: true,
  },
  { when: 'it is still a peer', rank: 4, running: [''], peers: [''], isRejected: false },
  { when: 'it is joining for the first time', rank: 1, running: [''], peers: [], isRejected: false },
  { when: 'it is joining under its new name', rank: 4, running: ['-4'], peers: [], isRejected: false },
  { when: 'a new machine has replaced it', rank: 4, running: ['', '-4'], peers: ['-4'], isRejected: false },
])('a server counts as rejected ($isRejected) when $when', ({ rank, running, peers, isOff, isRejected }) => {
  const nameOf = (suffix: string) => `isochron-lab-validator-1${suffix}`;
  const answering = new Set(running.map(nameOf));
  const ids = new Set(peers.map(nameOf).map(peerIdOf));
  const disabled = new Set(isOff ? answering : []);
  const membership = membershipWith(rank);
  const servers = listPossibleServers(membership, 'lab', 3);
  const plan = planPeerChanges(membership, servers, { answering, disabled, ids, streams: new Map() }, 3);
  expect(plan.rejectedServers).toHaveLength(isRejected ? 1 : 0);
});
