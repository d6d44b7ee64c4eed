/** Which changes of its own entry make a node restart. */
import { expect, test } from 'vitest';
import { isNewIdentity } from '../../../cluster/membership/ownEntry.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import { firstSnapshot } from '../../support/cluster/testNode.ts';

const running = { ...getMemberByName(firstSnapshot, 'validator-1'), addresses: ['/dns4/v1.example.com/tcp/4222'] };

test.each<[string, boolean, object]>([
  ['no change', false, {}],
  ['a new rank', true, { rank: 9 }],
  ['a new MAC address', true, { mac: new Uint8Array(6) }],
  ['a new rank with new keys', false, { rank: 9, peerId: 'UOTHER' }],
  ['a new rank on another machine', false, { rank: 9, addresses: ['/dns4/v9.example.com/tcp/4222'] }],
])('%s needs a restart: %s', (_, expected, change) => {
  expect(isNewIdentity(running, { ...running, ...change }, 'tls://v1.example.com:4222')).toBe(expected);
});
