/** The thread of hangWatchdog.ts. It receives each test when the test starts, and null when it ends. */
import { writeSync } from 'node:fs';
import { parentPort } from 'node:worker_threads';

const standardError = 2;
let timer;

parentPort.on('message', (test) => {
  clearTimeout(timer);
  if (test === null) return;
  timer = setTimeout(() => {
    // A thread's `console` writes through the main thread, which is blocked.
    writeSync(standardError, `This test blocked its event loop, so its process was killed: ${test.name}\n`);
    process.kill(process.pid, 'SIGKILL');
  }, test.timeoutMs);
});
