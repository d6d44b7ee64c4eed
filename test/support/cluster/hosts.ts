/** Simulates machines as Linux network namespaces, connected only by the veth links that a test creates. */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { existsSync, readlinkSync } from 'node:fs';
import { until } from '../until.ts';

/** Why this machine cannot create namespaces, or undefined if it can. */
export const noHosts = ((): string | undefined => {
  if (process.getuid?.() !== 0) return 'network namespaces need root';
  const probe = spawnSync('unshare', ['--net', 'ip', 'link', 'add', 'one', 'type', 'veth', 'peer', 'name', 'two']);
  return probe.status === 0 ? undefined : 'unshare and ip cannot create a network here';
})();

export interface Host {
  /** Runs a command on this host and waits for it to finish. */
  run(command: string): string;
  start(program: string, args: readonly string[]): ChildProcess;
  /** Links this host to another. Both ends get the interface name and, if given, an address with its prefix length. */
  connect(peer: Host, name: string, address?: string, peerAddress?: string): void;
  readonly pid: number;
  close(): Promise<void>;
}

const readNamespace = (pid: number | string): string => readlinkSync(`/proc/${pid}/ns/net`);

export const makeHost = async (): Promise<Host> => {
  const holder = spawn('unshare', ['--net', 'sleep', 'infinity'], { stdio: 'ignore' });
  const pid = holder.pid ?? 0;
  const started: ChildProcess[] = [holder];
  await until('the network of a host', () => (readNamespace(pid) === readNamespace('self') ? undefined : true));
  const nsenterArgs = ['--target', String(pid), '--net'];
  const run = (command: string): string =>
    execFileSync('nsenter', [...nsenterArgs, '/bin/sh', '-ec', command], { encoding: 'utf8' });
  run('ip link set lo up');
  return {
    pid,
    run,
    start: (program, args) => {
      const child = spawn('nsenter', [...nsenterArgs, program, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
      started.push(child);
      return child;
    },
    connect: (peer, name, address, peerAddress) => {
      run(`ip link add ${name} type veth peer name ${name} netns ${peer.pid}`);
      for (const [runOnHost, cidr] of [
        [run, address],
        [peer.run, peerAddress],
      ] as const)
        runOnHost(
          `${cidr === undefined ? '' : `ip address add ${cidr} broadcast + dev ${name};`} ip link set ${name} up`,
        );
    },
    close: async () => {
      for (const child of started) child.kill('SIGKILL');
      await until('a host to end', () =>
        existsSync(`/proc/${pid}/ns/net`) && holder.exitCode === null && holder.signalCode === null ? undefined : true,
      );
    },
  };
};
