/** Tests the name, and with it the JetStream store, that a validator's server uses after leaving and rejoining. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { admit } from '../../../../cluster/host/servers/jetStreamStore.ts';
import { withServerIdentity } from '../../../../cluster/host/servers/serverIdentity.ts';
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
  for (const suffix of peers) admit(`${storeDirectory}${suffix}`);
  for (const suffix of others) mkdirSync(`${storeDirectory}${suffix}`);
  const routes = { server: 'validator-1', port: 1, secret: '', others: [], configured: ['b:1', 'c:1'] };
  const config = withServerIdentity({ cluster: 'lab', users: [], storeDirectory, routes }, membershipWith(rank));
  expect(config.routes?.life).toBe(expected);
});

it('an added validator runs JetStream only after its admission, and takes no replicas after its removal', () => {
  const storeDirectory = join(temporaryDirectory(), 'jetstream');
  const routes = { server: 'validator-3', port: 1, secret: '', others: [], configured: ['a:1'] };
  const configWith = (...members: readonly object[]) =>
    withServerIdentity({ cluster: 'lab', users: [], storeDirectory, routes }, { members, rankMax: 3 } as never);
  const member = { name: 'validator-3', rank: 3 };
  expect(configWith(member)).toMatchObject({ isJetStreamDisabled: true, routes: { life: 3 } });
  admit(`${storeDirectory}-3`);
  expect(configWith(member)).toMatchObject({ isJetStreamDisabled: false, routes: { life: 3 }, tags: ['rank:3'] });
  expect(configWith().tags).toEqual(['!jetstream']);
});
