/** Process stalls. To kill a process, use its own `kill('SIGKILL')`. */
import { sendSignal } from '../../../runtime/isolation/childProcess.ts';
import type { EndFault } from './lift.ts';

/**
 * Freezes processes as if their machine were suspended.
 * @throws Error if a process ID is missing
 */
export const freeze = (...pids: readonly (number | null | undefined)[]): EndFault => {
  const signal = (name: 'SIGSTOP' | 'SIGCONT'): void => {
    for (const pid of pids) {
      // Signalling process ID 0 would stop the caller's own process group.
      if (!pid) throw new Error('there is no process to freeze');
      sendSignal(pid, name);
    }
  };
  signal('SIGSTOP');
  return () => signal('SIGCONT');
};
