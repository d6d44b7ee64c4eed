/** Reads what processes have used from Linux's /proc, summed over all their threads. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { BenchError } from '../report.ts';

export interface Usage {
  readonly cpuMs: number;
  readonly wakeUps: number;
  /** The bytes passed to read and write calls, for files and sockets alike. */
  readonly readBytes: number;
  readonly writtenBytes: number;
  /** The bytes of the file pages that the processes have changed, without the file system's journal. */
  readonly diskBytes: number;
}

const readProc = (path: string): string => {
  try {
    return readFileSync(`/proc/${path}`, 'utf8');
  } catch (cause) {
    throw new BenchError(`cannot read /proc/${path}: this benchmark needs Linux`, { cause });
  }
};

const field = (text: string, name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(text)?.[1]);
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

const readUsage = (pids: readonly number[]): Usage => {
  const io = pids.map((pid) => readProc(`${pid}/io`));
  const threads = pids.flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((thread) => `${pid}/task/${thread}`));
  return {
    cpuMs: sum(threads.map((thread) => Number.parseInt(readProc(`${thread}/schedstat`), 10))) / 1e6,
    wakeUps: sum(threads.map((thread) => field(readProc(`${thread}/status`), 'voluntary_ctxt_switches'))),
    readBytes: sum(io.map((text) => field(text, 'rchar'))),
    writtenBytes: sum(io.map((text) => field(text, 'wchar'))),
    diskBytes: sum(io.map((text) => field(text, 'write_bytes'))),
  };
};

/** Returns what the processes use while `work` runs. */
export const measureUsage = async (pids: readonly number[], work: () => Promise<unknown>): Promise<Usage> => {
  const before = readUsage(pids);
  await work();
  const after = readUsage(pids);
  return {
    cpuMs: after.cpuMs - before.cpuMs,
    wakeUps: after.wakeUps - before.wakeUps,
    readBytes: after.readBytes - before.readBytes,
    writtenBytes: after.writtenBytes - before.writtenBytes,
    diskBytes: after.diskBytes - before.diskBytes,
  };
};

export const readResidentMb = (pid: number): number => (field(readProc(`${pid}/status`), 'VmRSS') * 1_024) / 1e6;

/** Returns the nats-servers among the descendants of a process. */
export const findServerPids = (ancestorPid: number): readonly number[] => {
  const lines = execFileSync('ps', ['-e', '-o', 'pid=,ppid=,comm='], { encoding: 'utf8' }).trim().split('\n');
  const processes = lines.map((line) => line.trim().split(/\s+/));
  const serversBelow = (parent: string): readonly number[] =>
    processes
      .filter(([, parentPid]) => parentPid === parent)
      .flatMap(([pid = '', , name]) => (name === 'nats-server' ? Number(pid) : serversBelow(pid)));
  const pids = serversBelow(String(ancestorPid));
  if (pids.length === 0) throw new BenchError(`process ${ancestorPid} runs no nats-server`);
  return pids;
};
