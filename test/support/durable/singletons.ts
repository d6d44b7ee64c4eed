/**
 * Runs several processes with one singleton, kills its owner repeatedly, and checks what the processes have recorded.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { temporaryDirectory } from '../temporary.ts';
import { until } from '../until.ts';

const program = fileURLToPath(new URL('./singletonProgram.mjs', import.meta.url));
const nsPerMs = 1e6;
const overlapMs = 1_000;
/** A task whose process keeps dying within three seconds of its restart is quarantined as a poison message. */
const provenHarmlessMs = 4_000;

interface Work {
  readonly sender: string;
  readonly atMs: number;
}
interface Context {
  readonly last: Readonly<Record<string, number>>;
  readonly faults: readonly string[];
}
type Report = { readonly sender: string; readonly accepted: number } | { readonly context: Context };

export const runSingletons = (servers: string) => {
  const file = join(temporaryDirectory(), 'work');
  writeFileSync(file, '');
  const accepted = new Map<string, number>();
  const running = new Map<string, ChildProcess>();

  const start = (name: string): void => {
    const child = fork(program, [name, servers, file]);
    running.set(name, child);
    child.on('message', (report: Report) => {
      if ('accepted' in report) accepted.set(report.sender, report.accepted);
    });
  };
  const work = (): readonly Work[] =>
    readFileSync(file, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => {
        const [sender = '', atNs] = line.split(' ');
        return { sender, atMs: Number(atNs) / nsPerMs };
      });
  const workingSince = (sender: string | undefined) =>
    until('another process runs the actor', () => {
      const last = work().at(-1);
      return last !== undefined && last.sender !== sender ? last.sender : undefined;
    });

  return {
    start,
    /** Ends the process that runs the actor, and restarts it. Returns the actor's downtime in milliseconds. */
    end: async (signal: NodeJS.Signals): Promise<number> => {
      const isUp = ([name, { pid }]: readonly [string, ChildProcess]): boolean => accepted.has(`${name}-${pid}`);
      await until('all processes have sent an event', () => [...running].every(isUp) || undefined);
      const holder = await workingSince(undefined);
      await until('the task has run for a while', () => {
        const timesMs = work().flatMap(({ atMs, sender }) => (sender === holder ? atMs : []));
        return Math.max(...timesMs) - Math.min(...timesMs) > provenHarmlessMs || undefined;
      });
      const name = holder.slice(0, holder.indexOf('-'));
      running.get(name)?.kill(signal);
      const next = await workingSince(holder);
      const entries = work();
      const first = entries.findIndex(({ sender }, index) => sender === next && entries[index - 1]?.sender === holder);
      start(name);
      return (entries[first]?.atMs ?? Number.NaN) - (entries[first - 1]?.atMs ?? 0);
    },
    /** Returns the processes that ran the actor at the same time. A lost lease is never regained within a second. */
    overlaps: (): readonly string[] => {
      const inOrder = [...work()].sort((a, b) => a.atMs - b.atMs);
      return inOrder.flatMap(({ sender, atMs }, index) => {
        const before = inOrder[index - 1];
        if (before === undefined || before.sender === sender) return [];
        const again = inOrder.slice(index).find((entry) => entry.sender === before.sender);
        return again !== undefined && again.atMs - atMs < overlapMs ? [`${before.sender} and ${sender}`] : [];
      });
    },
    /** Returns the actor's context once it has handled every accepted event. */
    context: async (): Promise<Context> => {
      const child = [...running.values()].find(({ connected }) => connected);
      const answer = new Promise<Context>((resolve, reject) => {
        child?.on('message', (report: Report) => {
          if ('context' in report) resolve(report.context);
        });
        child?.once('exit', () => reject(new Error('the process exited before every accepted event was handled')));
      });
      await until('all processes have sent an event', () => accepted.size > 0 || undefined);
      child?.send(Object.fromEntries(accepted));
      return answer;
    },
    stop: async (): Promise<void> => {
      const liveChildren = [...running.values()].filter(
        ({ exitCode, signalCode }) => exitCode === null && signalCode === null,
      );
      const exits = liveChildren.map((child) => new Promise((resolve) => child.once('exit', resolve)));
      for (const child of liveChildren) child.kill('SIGKILL');
      await Promise.all(exits);
    },
  };
};
