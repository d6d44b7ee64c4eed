/** Connects a node process to the `isochron up` process that started it, through IPC and the watchdog's pipe. */

import type { WatchdogOptions } from '../../runtime/watchdog/watchdog.ts';

export type NodeMessage = { readonly type: 'ready' };

/** `up` sets this variable to the file descriptor of the watchdog's pipe. */
export const watchdogFdEnvVar = 'ISOCHRON_WATCH_FD';
/** The first file descriptor after `[stdin, stdout, stderr, ipc]`. */
export const watchdogFd = 4;
/** The exit code of a node whose parent has exited. */
const orphanedExitCode = 1;

export interface ParentLink {
  /** False if a user or systemd started the node. */
  readonly isPresent: boolean;
  /** The watchdog options, which are empty without a parent. */
  readonly watch: Pick<WatchdogOptions, 'watchFd' | 'parentPid'>;
  /** Tells the parent that all actors of the node have started. */
  ready(): void;
}

/**
 * Connects a node to the `up` that started it, through an IPC channel and a pipe for the watchdog's heartbeats. The
 * channel closes even if the parent is killed with SIGKILL, and the node then exits immediately. Without a parent, this
 * does nothing.
 */
export const connectToParent = (env: Readonly<Record<string, string | undefined>>): ParentLink => {
  if (process.send === undefined) return { isPresent: false, watch: {}, ready: () => undefined };
  process.once('disconnect', () => process.exit(orphanedExitCode));
  if (!process.connected) process.exit(orphanedExitCode);
  return {
    isPresent: true,
    watch: {
      parentPid: process.ppid,
      ...(env[watchdogFdEnvVar] === String(watchdogFd) ? { watchFd: watchdogFd } : {}),
    },
    ready: () => {
      const message: NodeMessage = { type: 'ready' };
      process.send?.(message, undefined, undefined, () => undefined);
    },
  };
};
