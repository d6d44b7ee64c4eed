/** Runs the UDP contract tests on real sockets, and tests nodes that have no NATS server. */
// @module-tag slow
import { createSocket } from 'node:dgram';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type DatagramTransport, openUdp, parseUdpAddress } from '../../bus/udp.ts';
import { createClock } from '../../index.ts';
import { decodeMessage } from '../../protocol/wire.ts';
import { type Cli, createCli, type RunningCommand } from '../support/cli.ts';
import { datagramTransportContract } from '../support/contracts/airContract.ts';
import { until } from '../support/until.ts';

/** Returns a port that was free a moment ago. */
const freePort = (): Promise<number> =>
  new Promise((resolve) => {
    const socket = createSocket('udp4');
    socket.bind(0, '127.0.0.1', () => {
      const { port } = socket.address();
      socket.close(() => resolve(port));
    });
  });

/** The loopback broadcast address, which reaches several sockets on one machine. */
const loopbackBroadcast = '127.255.255.255';
const clock = createClock();
const port = await freePort();
datagramTransportContract('UDP', () => openUdp({ address: loopbackBroadcast, port, leads: true, clock }));

describe('a UDP address', () => {
  it.each(['', '127.0.0.1', '127.0.0.1:0', '127.0.0.1:65536', '300.0.0.1:1', 'localhost:4210', '[::1]:4210'])(
    '%j is invalid',
    (text) => expect(parseUdpAddress(text)).toBeUndefined(),
  );

  it('a unicast address can be bound by only one node', async () => {
    const options = { address: '127.0.0.1', port: await freePort(), leads: false, clock };
    const first = await openUdp(options);
    await expect(openUdp(options)).rejects.toMatchObject({ code: 'AIR_UNAVAILABLE', status: 503 });
    await first.close();
  });
});

describe('nodes without a server', () => {
  let cli: Cli;
  let listener: DatagramTransport | undefined;
  beforeEach(async () => {
    cli = createCli();
    expect(await cli.call('init', 'lab', '--validators', '1')).toMatchObject({ code: 0 });
  });
  afterEach(() => listener?.close());
  const nodeDir = (name: string): string => join(cli.root, 'lab', 'nodes', name);
  const logged = (running: RunningCommand, action: string) =>
    until(`${action} in the log`, () => running.lines().find((line) => line.action === action));
  const isReady = async (url: unknown): Promise<true | undefined> =>
    (await fetch(`${url}/readyz`)).status === 200 ? true : undefined;

  it('a device synchronises from UDP beacons alone', async () => {
    const where = `${loopbackBroadcast}:${await freePort()}`;
    const file = join(nodeDir('device-1'), 'isochron.json');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), udp: where }));
    const device = cli.start(['node', nodeDir('device-1'), '--health-port', '0']);
    const { url } = await logged(device, 'health_served');
    await logged(device, 'started');
    expect((await fetch(`${url}/readyz`)).status).toBe(503);
    const validator = cli.start(['node', nodeDir('validator-1'), '--udp', where]);
    await until('the device to be synchronised', () => isReady(url));
    expect([device, validator].flatMap((node) => node.lines()).some(({ action }) => action === 'bus_connected')).toBe(
      false,
    );
  });

  it('a leader can send to a unicast address, with one beacon per datagram', async () => {
    const options = { address: '127.0.0.1', port: await freePort() };
    listener = await openUdp({ ...options, leads: false, clock });
    const first = new Promise<Uint8Array>((resolve) => void listener?.hear(resolve));
    cli.start(['node', nodeDir('validator-1'), '--udp', `${options.address}:${options.port}`]);
    expect(decodeMessage(await first)).toMatchObject({ type: 'beacon', beaconSeq: 1 });
  });

  it('an invalid address is rejected before anything starts', async () => {
    const { code, stderr } = await cli.run('node', nodeDir('device-1'), '--udp', 'everybody');
    expect(code).toBe(2);
    expect(stderr).toContain('expected an IPv4 address and a port');
  });
});
