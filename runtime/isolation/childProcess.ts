/**
 * Detects the exit of a child process or thread (a node, a nats-server or an isolated actor) and derives its exit
 * reason. An exit that was not announced is never considered normal.
 */
import type { ChildProcess } from 'node:child_process';
import type { Clock } from '../../timing/clock.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import { toExitReason } from '../core/errors.ts';

/** How long to keep reading a process's pipes after its exit. Another process may still hold them open. */
const drainTimeoutMs = 500;

/** Sends a signal to a process, or to its group with `-pid`. Returns false if there is no such process. */
export const sendSignal = (pid: number, signal: NodeJS.Signals): boolean => {
  try {
    return process.kill(pid, signal);
  } catch {
    // The process has already exited, or is not ours to signal.
    return false;
  }
};

/**
 * Calls `onExit` once, after the process has exited and its output has been read, or if it failed to spawn. `getExitReason`
 * is called at that point, so that it can use the last output.
 */
export const onProcessExit = (
  child: ChildProcess,
  clock: Clock,
  getExitReason: (code: number | null, signal: string | null) => ExitReason,
  onExit: (reason: ExitReason) => void,
): void => {
  const reportExit = (reason: ExitReason): void => {
    for (const stream of child.stdio ?? []) stream?.destroy();
    if (child.connected) child.disconnect();
    onExit(reason);
  };
  child.on('error', ({ message }) => {
    // Without a pid, the spawn failed. Otherwise the error only means that a signal or a message was not delivered.
    if (child.pid === undefined) reportExit({ type: 'error', code: 'SPAWN', message });
  });
  child.once('exit', (code, signal) => {
    // Wait for the standard streams to close, and for the IPC channel if there is one.
    let openChannels = child.connected ? 2 : 1;
    const finish = (): void => {
      openChannels = 0;
      clock.cancel(drainTimer);
      reportExit(getExitReason(code, signal));
    };
    const onChannelClosed = (): void => {
      openChannels--;
      if (openChannels === 0) finish();
    };
    const drainTimer = clock.after(drainTimeoutMs, finish);
    child.once('close', onChannelClosed);
    if (child.connected) child.once('disconnect', onChannelClosed);
  });
};

// ── Exit reasons ────────────────────────────────────────────────────────────

/** Derives a process's exit reason from its signal or exit code and its last output. */
export const processExitReason = (code: number | null, signal: string | null, lastOutput: string): ExitReason =>
  signal === null
    ? { type: 'error', code: `EXIT_${code ?? 'UNKNOWN'}`, message: lastOutput || `ended with code ${code}` }
    : { type: 'killed', signal };

/**
 * Derives the exit reason of an actor's thread or process. Even exit code 0 is an error, because an actor must never
 * call `process.exit()`.
 */
const actorExitReason = (code: number | null, signal: string | null, lastOutput: string): ExitReason =>
  code === 0
    ? {
        type: 'error',
        code: 'UNEXPECTED_EXIT',
        message: 'ended with code 0 and without an exit reason: its code calls process.exit()',
      }
    : processExitReason(code, signal, lastOutput);

/** Derives the exit reason of an actor's thread that did not report one, from its last error or its exit code. */
export const guestThreadExitReason = (code: number, error: unknown): ExitReason => {
  if (error === undefined) return actorExitReason(code, null, '');
  const isOutOfMemory = (error as { readonly code?: unknown } | null)?.code === 'ERR_WORKER_OUT_OF_MEMORY';
  return isOutOfMemory ? { type: 'outOfMemory' } : toExitReason(error);
};

/** The exit codes of an abort without a signal: 128 + SIGABRT from a shell or Windows, and Windows's STATUS_BREAKPOINT. */
const abortExitCodes: readonly unknown[] = [134, 0x8000_0003];
/** Matches V8's out-of-memory messages. */
const outOfMemoryPattern = /heap out of memory|Fatal \w+ (?:OOM|out of memory)|Array buffer allocation failed/;

/** Derives the exit reason of an actor's process that did not report one. */
export const guestProcessExitReason = (code: number | null, signal: string | null, stderrTail: string): ExitReason => {
  const wasAborted =
    signal === 'SIGABRT' || signal === 'SIGTRAP' || signal === 'SIGILL' || abortExitCodes.includes(code);
  if (wasAborted && outOfMemoryPattern.test(stderrTail)) return { type: 'outOfMemory' };
  return actorExitReason(code, signal, stderrTail.trim().split('\n').at(-1) ?? '');
};
