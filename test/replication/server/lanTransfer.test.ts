/** Tests direct LAN transfers between replicas. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { pieceBytes } from '../../../replication/messages/content.ts';
import { LanPeers, localPeerAddresses, PeerListener } from '../../../replication/server/lanTransfer.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { realWorld } from '../../support/replication/realWorld.ts';

const contents: Readonly<Record<string, Uint8Array>> = {
  piece: new Uint8Array(pieceBytes).fill(1),
  rest: new Uint8Array(70_000).fill(2),
  small: new Uint8Array(3).fill(3),
};

const openListener = () => {
  const listener = new PeerListener((name) => contents[name]?.slice(), realWorld);
  const neighbours = new LanPeers(realWorld.clock);
  onTestFinished(async () => {
    neighbours.close();
    await listener.close();
  });
  return { listener, neighbours };
};

it('several blobs are fetched concurrently and intact, and a missing one is undefined', async () => {
  const { listener, neighbours } = openListener();
  const resolveEndpoint = vi.fn(() => listener.open());
  const names = ['piece', 'small', 'none', 'rest', 'piece'];
  const loaded = await Promise.all(names.map((name) => neighbours.load('eu', name, resolveEndpoint)));
  expect(loaded.map((one, i) => one !== undefined && Buffer.compare(one, contents[names[i]!]!))).toEqual([
    0,
    0,
    false,
    0,
    0,
  ]);
  expect(resolveEndpoint).toHaveBeenCalledTimes(1);
});

it('the client reconnects after the peer has restarted', async () => {
  const { listener, neighbours } = openListener();
  expect(await neighbours.load('eu', 'small', () => listener.open())).toEqual(contents.small);
  await listener.close();
  await vi.waitFor(async () =>
    expect(await neighbours.load('eu', 'small', () => listener.open())).toEqual(contents.small),
  );
});

it('after the key expires, a removed member loses its connection and a current member reconnects', async () => {
  const clock = createVirtualClock({ startMs: 0 });
  const listener = new PeerListener((name) => contents[name]?.slice(), { ...realWorld, clock });
  const [removed, member] = [new LanPeers(realWorld.clock), new LanPeers(realWorld.clock)];
  onTestFinished(async () => {
    for (const one of [removed, member]) one.close();
    await listener.close();
  });
  const where = await listener.open();
  expect(await removed.load('eu', 'small', async () => where)).toEqual(contents.small);
  expect(await member.load('eu', 'small', () => listener.open())).toEqual(contents.small);
  await clock.advance(60_000);
  await vi.waitFor(async () => expect(await member.load('eu', 'small', () => listener.open())).toEqual(contents.small));
  expect(await removed.load('eu', 'small', async () => where)).toBe(undefined);
});

it('a client without the key or without an endpoint gets nothing', async () => {
  const { listener, neighbours } = openListener();
  const [port, key = '', ...addresses] = (await listener.open()).split(' ');
  const other = [port, '00'.repeat(key.length / 2), ...addresses].join(' ');
  expect(await neighbours.load('other key', 'small', async () => other)).toBe(undefined);
  expect(await neighbours.load('old', 'small', async () => '')).toBe(undefined);
});

it('only IP addresses on a local subnet are selected for a connection', () => {
  const interfaces = [
    { address: '192.0.2.7', cidr: '192.0.2.7/24' },
    { address: '2001:db8:1::7', cidr: '2001:db8:1::7/64' },
    { address: '198.51.100.7', cidr: null },
  ];
  const advertised = ['203.0.113.9', 'host', '192.0.2.9', '198.51.100.9', '2001:db8:1::9', '2001:db8:2::9'];
  expect(localPeerAddresses(advertised, interfaces)).toEqual(['192.0.2.9', '2001:db8:1::9']);
});
