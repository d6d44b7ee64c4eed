/** The entry point of an isolated actor's worker thread. Blocking calls wait on shared memory. */
import { isMainThread, type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { isGuest } from '../base/builtModule.ts';
import { setBoard } from '../watchdog/activityBoard.ts';
import { runGuest } from './guest.ts';
import type { CallResult, GuestPort, MessageToGuest, ThreadData } from './messages.ts';
import { prepareReceivedMessage, sendMessage, transferListOf } from './serialization.ts';

const createThreadPort = (): GuestPort => {
  const { calls: callPort, signal: replyReadyBuffer, shared: activityBoardBuffer } = workerData as ThreadData;
  const port = parentPort as MessagePort;
  const replyReady = new Int32Array(replyReadyBuffer);
  setBoard(activityBoardBuffer);
  return {
    send: (message) => sendMessage(message, (cloneable) => port.postMessage(cloneable, transferListOf(cloneable))),
    onMessage: (handler) =>
      void port.on('message', (message: MessageToGuest) => handler(prepareReceivedMessage(message))),
    call: (call) => {
      callPort.postMessage(call);
      Atomics.wait(replyReady, 0, 0);
      Atomics.store(replyReady, 0, 0);
      return receiveMessageOnPort(callPort)?.message as CallResult;
    },
    end: () => process.exit(),
  };
};

// A bundler may inline this module into the application, so it must do nothing outside a guest.
if (isGuest && !isMainThread) runGuest(createThreadPort());
