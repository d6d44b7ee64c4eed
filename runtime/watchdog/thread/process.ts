/** How the watchdog thread writes output and kills the process, without help from the blocked main thread. */
import { writeSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';

export const stderr = 2;

/**
 * Writes text synchronously to a pipe, and returns false if the pipe has no reader. If the pipe is full, because the
 * parent has been stopped for minutes, this blocks until the parent continues or exits.
 */
export const write = (fd: number | undefined, text: string): boolean => {
  if (fd === undefined) return false;
  try {
    writeSync(fd, text);
    return true;
  } catch {
    // The reader is gone.
    return false;
  }
};

export const killProcess = ({ withGroup }: { readonly withGroup: boolean }): void => {
  if (withGroup) {
    try {
      process.kill(-process.pid, 'SIGKILL');
    } catch {
      // There is no such group, so only the process is killed.
    }
  }
  process.kill(process.pid, 'SIGKILL');
  terminatePid1();
};

/**
 * Terminates this process if it is PID 1 in a container, which ignores every signal sent from inside the container,
 * even SIGKILL. Hitting a breakpoint without a debugger exits with code 133, because the kernel does not let a process
 * ignore its own faults.
 */
const terminatePid1 = (): void => {
  setFlagsFromString('--allow-natives-syntax');
  new Function('%SystemBreak()')();
};
