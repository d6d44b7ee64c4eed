import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../../index.ts';
import { toHex } from '../../../protocol/bytes.ts';

test('a seeded World has the same keys and deprecated identity fields as in version 0.4', () => {
  const { mac, peerId, role, rank } = createVirtualWorld({ seed: 7 }).world.identity;
  expect({ mac: toHex(mac), peerId, role, rank }).toEqual({
    mac: 'c62c6e7da02d',
    peerId: 'UCGLXL22IIK53TTC7ZLUKV5WENANII6N3XDROPIXEQX3Y6XW6FDQSB7H',
    role: 'validator',
    rank: 1,
  });
});
