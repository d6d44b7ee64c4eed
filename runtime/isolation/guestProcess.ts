/**
 * The entry point of the child process (the guest) that runs an isolated actor. It is a process group leader, and exits
 * with its parent (the host). Blocking calls to the host use a dedicated pipe.
 */
import { readSync, writeSync } from 'node:fs';
import { deserialize } from 'node:v8';
import { isMainThread } from 'node:worker_threads';
import { isGuest } from '../base/builtModule.ts';
import { runGuest } from './guest.ts';
import {
  type CallResult,
  encodeFrame,
  frameHeaderBytes,
  type GuestPort,
  type MessageToGuest,
  type MessageToHost,
  syncCallFd,
} from './messages.ts';
import { prepareReceivedMessage, sendMessage } from './serialization.ts';

const readExactly = (bytes: number): Buffer => {
  const buffer = Buffer.alloc(bytes);
  for (let offset = 0; offset < bytes; ) {
    const bytesRead = readSync(syncCallFd, buffer, offset, bytes - offset, null);
    // The host is gone, so the guest exits too.
    if (bytesRead === 0) process.exit(1);
    offset += bytesRead;
  }
  return buffer;
};

const writeAll = (bytes: Uint8Array): void => {
  for (let written = 0; written < bytes.length; ) written += writeSync(syncCallFd, bytes, written);
};

/**
 * Terminates this process after the actor's `exit` handlers. `process.exit()` alone would wait for the watchdog thread,
 * which is slow while that thread is still starting, and would delay the actor's restart.
 */
const terminate = (): void => {
  process.once('exit', () => void process.kill(process.pid, 'SIGKILL'));
  process.exit();
};

const createProcessPort = (): GuestPort => {
  let pendingSends = 0;
  let onAllSent = (): void => {};
  const send = (message: MessageToHost): void => {
    // With a callback, `send` does not throw when the host is gone. The `disconnect` event follows instead.
    process.send?.(message, undefined, undefined, () => {
      pendingSends--;
      if (pendingSends === 0) onAllSent();
    });
    // Count only after `send`, because its callback is never called if it throws.
    pendingSends++;
  };
  return {
    send: (message) => sendMessage(message, send),
    onMessage: (handler) =>
      void process.on('message', (message) => handler(prepareReceivedMessage(message as MessageToGuest))),
    call: (call) => {
      writeAll(encodeFrame(call));
      const bodyBytes = readExactly(frameHeaderBytes).readUInt32LE();
      return deserialize(readExactly(bodyBytes)) as CallResult;
    },
    end: () => {
      onAllSent = terminate;
      if (pendingSends === 0) terminate();
    },
  };
};

/** Kills this process and its subprocesses when the host is gone. */
const killGroup = (): void => {
  try {
    process.kill(-process.pid, 'SIGKILL');
  } catch {
    // There is no process group to kill, as on Windows, so only this process exits.
    process.exit(1);
  }
};

// A bundler may inline this module into the application, so it must do nothing outside a guest.
if (isGuest && isMainThread) {
  // systemd signals every process of a service, as Ctrl-C does on Windows. Only the host decides when its guests end.
  for (const signal of ['SIGTERM', 'SIGINT', 'SIGBREAK']) process.on(signal, () => {});
  process.once('disconnect', killGroup);
  if (process.connected) runGuest(createProcessPort());
  else killGroup();
}
