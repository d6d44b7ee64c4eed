/**
 * Measures the memory and CPU use of the processes in a supervision tree. It measures only on request and runs no
 * timer, so it costs nothing while no client is watching. CPU use is therefore the average since an earlier request.
 */
import { readFile } from 'node:fs/promises';
import type { ProcessUsage, TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { Clock } from '../../timing/clock.ts';

type Reading = Pick<ProcessUsage, 'memoryBytes' | 'cpuMs'>;
/** Reads the counters of several processes. A process that has exited is omitted. */
type ProcessReader = (pids: readonly number[]) => Promise<ReadonlyMap<number, Reading>>;

interface Sample {
  /** Monotonic time. */
  readonly atMs: number;
  readonly cpuMs: number;
  readonly cpuPercent: number | undefined;
}

/** The kernel counts CPU time in steps of 10 ms, so a shorter interval would give a noisy percentage. */
const intervalMinMs = 500;
/** An average over a longer interval would not describe the current load. */
const intervalMaxMs = 20_000;

export class UsageMeter {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #read: ProcessReader;
  #samples: ReadonlyMap<number, Sample> = new Map();

  constructor(clock: Pick<Clock, 'elapsed'>, read: ProcessReader = readProcesses) {
    this.#clock = clock;
    this.#read = read;
  }

  /** Returns a copy of the tree in which every running process has its `usage`. */
  async addUsage(tree: TreeNode): Promise<TreeNode> {
    const readings = await this.#read([...new Set(pidsOf(tree))]);
    const samples = new Map([...readings].map(([pid, { cpuMs }]) => [pid, this.#nextSample(pid, cpuMs)]));
    this.#samples = samples;
    const withUsage = (node: TreeNode): TreeNode => {
      const pid = ownPidOf(node) ?? Number.NaN;
      const reading = readings.get(pid);
      const cpuPercent = samples.get(pid)?.cpuPercent;
      const usage = reading && { ...reading, ...(cpuPercent !== undefined && { cpuPercent }) };
      return { ...node, ...(usage && { usage }), children: node.children.map(withUsage) };
    };
    return withUsage(tree);
  }

  #nextSample(pid: number, cpuMs: number): Sample {
    const atMs = this.#clock.elapsed();
    const last = this.#samples.get(pid);
    if (last === undefined || atMs - last.atMs > intervalMaxMs) return { atMs, cpuMs, cpuPercent: undefined };
    if (atMs - last.atMs < intervalMinMs) return last;
    const cores = Math.max(0, cpuMs - last.cpuMs) / (atMs - last.atMs);
    return { atMs, cpuMs, cpuPercent: Math.round(1_000 * cores) / 10 };
  }
}

/** Returns the pid of a child that has a process of its own. */
const ownPidOf = ({ isolation, pid }: TreeNode): number | null => (isolation === 'process' ? pid : null);

const pidsOf = (node: TreeNode): readonly number[] => {
  const pid = ownPidOf(node);
  return [...(pid === null ? [] : [pid]), ...node.children.flatMap(pidsOf)];
};

// ── Reading the operating system's counters ─────────────────────────────────

const readProcesses: ProcessReader = async (pids) => {
  const otherPids = pids.filter((pid) => pid !== process.pid);
  const readOthers = process.platform === 'linux' ? readFromProc : readFromPs;
  const others = otherPids.length === 0 ? [] : await readOthers(otherPids);
  const { user, system } = process.cpuUsage();
  const own = { memoryBytes: process.memoryUsage.rss(), cpuMs: Math.round((user + system) / 1_000) };
  return new Map([...others, [process.pid, own]]);
};

/** The unit of CPU time in /proc, which is 1/100 s on every architecture that Node.js supports. */
const tickMs = 10;
/** The positions of utime and stime after the program name: fields 14 and 15 of proc_pid_stat(5). */
const cpuTickFields = [11, 12];
const kibibyte = 1_024;

const readFromProc: ProcessReader = async (pids) => {
  const entries = pids.map(async (pid) => {
    // The files disappear when the process exits.
    const [stat, status] = await Promise.all(
      ['stat', 'status'].map((file) => readFile(`/proc/${pid}/${file}`, 'utf8').catch(() => undefined)),
    );
    const residentKib = status?.match(/^VmRSS:\s*(\d+)/m)?.[1];
    if (stat === undefined || residentKib === undefined) return [];
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const ticks = cpuTickFields.reduce((sum, index) => sum + Number(fields[index]), 0);
    return [[pid, { memoryBytes: Number(residentKib) * kibibyte, cpuMs: ticks * tickMs }] as const];
  });
  return new Map((await Promise.all(entries)).flat());
};

/** The time limit for `ps`. It is below the request timeout, so that a slow `ps` does not make the node look hung. */
const psTimeoutMs = 500;

const readFromPs: ProcessReader = async (pids) => {
  const { execFile } = await import('node:child_process');
  const args = ['-o', 'pid=', '-o', 'rss=', '-o', 'time=', '-p', pids.join(',')];
  // `ps` fails if a process has exited. The usage of a process that it does not list is reported as unknown.
  return new Promise((resolve) => {
    execFile('ps', args, { timeout: psTimeoutMs }, (_error, output) => resolve(parsePsOutput(output)));
  });
};

/** Parses lines such as `4711 51200 1:02.50`. The time is `[[days-]hours:]minutes:seconds`. */
export const parsePsOutput = (output: string): ReadonlyMap<number, Reading> =>
  new Map(
    [...output.matchAll(/^\s*(\d+)\s+(\d+)\s+(?:(\d+)-)?([\d:.]+)\s*$/gm)].map(([, pid, kib, days = 0, time = '']) => {
      const seconds = time.split(':').reduce((sum, part) => sum * 60 + Number(part), 0) + Number(days) * 86_400;
      return [Number(pid), { memoryBytes: Number(kib) * kibibyte, cpuMs: Math.round(seconds * 1_000) }];
    }),
  );
