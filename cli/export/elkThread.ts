/** A worker thread that runs the ELK layout engine, whose script is written for web workers. */
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { parentPort } from 'node:worker_threads';

/** The web worker globals that ELK's script uses. */
interface WorkerScope {
  onmessage?: (message: { readonly data: unknown }) => void;
  readonly postMessage: (data: unknown) => void;
}

/** The path of ELK's script. It exists only in `dist/`, from which this thread is always loaded. */
const script = new URL('../../visualizer/webUi/elk-worker.min.js', import.meta.url);

const scope: WorkerScope = { postMessage: (data) => parentPort?.postMessage(data) };
compileFunction(readFileSync(script, 'utf8'), ['self'])(scope);
parentPort?.on('message', (data) => scope.onmessage?.({ data }));
