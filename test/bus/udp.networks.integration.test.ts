/** Tests UDP beacons with several network interfaces, and with interfaces that appear and disappear. */
// @module-tag slow
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterEach, describe, expect, it } from 'vitest';
import { type Host, makeHost } from '../support/cluster/hosts.ts';
import { until } from '../support/until.ts';

const program = fileURLToPath(new URL('../support/servers/udpNode.mjs', import.meta.url));

interface Node {
  readonly at: readonly string[][];
  readonly heard: readonly number[];
}

const hosts: Host[] = [];
afterEach(async () => {
  await Promise.all(hosts.splice(0).map((host) => host.close()));
});

const makeHosts = async (count: number): Promise<readonly Host[]> => {
  hosts.push(...(await Promise.all(Array.from({ length: count }, makeHost))));
  return hosts;
};

const start = (host: Host, role: 'head' | 'device', address: string): Node => {
  const node = { at: [] as string[][], heard: [] as number[] };
  const { stdout } = host.start(process.execPath, [program, address, '4210', role]);
  if (stdout === null) throw new Error('no output');
  createInterface({ input: stdout }).on('line', (line) => {
    const { at, heard } = JSON.parse(line) as { readonly at?: string[]; readonly heard?: number };
    if (at !== undefined) node.at.push(at);
    if (heard !== undefined) node.heard.push(heard);
  });
  return node;
};

const receivesMore = ({ heard }: Node): Promise<true> => {
  const before = heard.length;
  return until('more datagrams', () => (heard.length > before + 1 ? true : undefined));
};

describe('datagrams between hosts', { tags: 'network-namespaces' }, () => {
  it.each(['10.77.1.255', '239.1.2.3'])(
    'datagrams to %s reach a device that started before its network, and again after its adapter returns',
    async (address) => {
      const [first, second] = await makeHosts(2);
      const device = start(second!, 'device', address);
      await until('the device to wait', () => device.at[0]);
      first!.connect(second!, 'net1', '10.77.1.1/24', '10.77.1.2/24');
      start(first!, 'head', address);
      await receivesMore(device);
      first!.run('ip link delete net1');
      first!.connect(second!, 'net1', '10.77.1.1/24', '10.77.1.2/24');
      await receivesMore(device);
    },
  );

  it.each(['255.255.255.255', '239.1.2.3'])(
    'datagrams to %s arrive exactly once on every network of the leader',
    async (address) => {
      const [head, left, right] = await makeHosts(3);
      head!.connect(left!, 'net1', '10.77.1.1/24', '10.77.1.2/24');
      head!.connect(right!, 'net2', '10.77.2.1/24', '10.77.2.2/24');
      head!.connect(right!, 'net3', '10.77.3.1/24', '10.77.3.2/24');
      const devices = [left!, right!].map((host) => start(host, 'device', address));
      start(head!, 'head', address);
      await Promise.all(devices.map(receivesMore));
      for (const { heard } of devices) expect(new Set(heard).size).toBe(heard.length);
    },
  );
});
