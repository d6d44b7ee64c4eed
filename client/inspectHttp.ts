/** The inspector's HTTP transport, with one implementation for Node.js and one for browsers. */
import { createParser } from 'eventsource-parser';
import { isOwnSocket, isOwnSocketInTables, socketTablePaths } from '../runtime/inspect/socketUsers.ts';

interface HttpTransport {
  /**
   * The maximum delay between connection attempts. It is longer in browsers, which log every failed attempt to the
   * console.
   */
  readonly retryMsMax: number;
  /**
   * Reads server-sent events and resolves when the stream ends. Calls `onOpen` once the stream has started.
   * @throws if the server does not reply with an event stream
   */
  listen(url: string, onOpen: () => void, onData: (data: string) => void): Promise<void>;
  /** @throws if the server rejects the report */
  post(url: string, body: string): Promise<void>;
  /** Arranges for the final reports to be sent before the application exits. */
  onExit(reporter: ExitReporter): void;
}

interface ExitReporter {
  /** The URL that reports are posted to. */
  readonly url: string;
  /** Called when the event loop has drained. The process stays alive until the report is sent. */
  reportExit(code: number): void;
  /**
   * Called on immediate exit to get the final reports. `error` is the uncaught exception; browsers have no exit code.
   */
  finalReports(code?: number, error?: unknown): readonly string[];
}

/** Returns a chunk handler that calls `onData` for each complete event. */
const createSseParser = (onData: (data: string) => void): ((chunk: string) => void) =>
  createParser({ onEvent: ({ data }) => onData(data) }).feed;

/** Timeout for sending the final report on exit. */
const finalReportTimeoutMs = 2_000;

const isEventStream = (status: number | undefined, type: string | null | undefined): boolean =>
  status === 200 && type?.startsWith('text/event-stream') === true;

const browserHttp: HttpTransport = {
  retryMsMax: 20_000,
  listen: async (url, onOpen, onData) => {
    const { body, status, headers } = await fetch(url);
    if (body === null || !isEventStream(status, headers.get('content-type'))) throw new Error('no web UI at this URL');
    onOpen();
    const parseChunk = createSseParser(onData);
    const decoder = new TextDecoder();
    const reader = body.getReader();
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      parseChunk(decoder.decode(part.value, { stream: true }));
    }
  },
  post: async (url, body) => {
    // A plain-text body avoids a CORS preflight request.
    const { ok, status } = await fetch(url, { method: 'POST', body });
    if (!ok) throw new Error(`report rejected with HTTP ${status}`);
  },
  onExit: ({ finalReports, url }) => {
    const { addEventListener, navigator } = globalThis as Partial<BrowserPage>;
    // A page that enters the back/forward cache is also reported as ended. It reconnects when it is restored.
    addEventListener?.('pagehide', () => {
      for (const body of finalReports()) navigator?.sendBeacon(url, body);
    });
  },
};

/** The browser globals used here. Web workers lack some of them. */
interface BrowserPage {
  readonly addEventListener: (type: 'pagehide', listener: () => void) => void;
  readonly navigator: { sendBeacon(url: string, body: string): boolean };
}

/** Source of the worker thread that posts the final reports while the exiting main thread waits. */
const exitReportWorkerSource = `const { workerData: { url, bodies, done } } = require('node:worker_threads');
const post = () => {
  const body = bodies.shift();
  if (body !== undefined) {
    const sent = require('node:http').request(url, { method: 'POST', agent: false }, (answer) => answer.resume().on('end', post));
    return sent.on('error', post).end(body);
  }
  Atomics.store(done, 0, 1);
  Atomics.notify(done, 0);
};
post();`;

/** Uses `node:http` because its sockets can be unreferenced, whereas `fetch` would keep the process alive. */
const createNodeHttp = (loadBuiltin: typeof process.getBuiltinModule): HttpTransport => {
  const { request } = loadBuiltin('node:http');
  const { promises, readFileSync } = loadBuiltin('node:fs');
  let isExiting = false;
  /** Returns the port of the web UI if it is on a loopback address. */
  const localEndpointOf = (url: string) => {
    const { hostname, port } = new URL(url);
    const isLoopback = /^(localhost|\[::1\]|127(\.\d+){3})$/.test(hostname);
    return isLoopback ? { port: Number(port || 80), remotePort: 0 } : undefined;
  };
  /** Checks whether another local user owns the web UI's port, and could therefore read the reports. */
  const isPortOwnedByOtherUser = async (url: string): Promise<boolean> => {
    const endpoint = localEndpointOf(url);
    return endpoint !== undefined && (await isOwnSocket(promises.readFile, endpoint)) === false;
  };
  const readOrEmpty = (file: string): string => {
    try {
      return readFileSync(file, 'utf8');
    } catch {
      // A missing socket table counts as empty. The IPv6 table does not exist if IPv6 is disabled.
      return '';
    }
  };
  /** Sends the final reports synchronously, because no asynchronous code runs after the `exit` event. */
  const postSync = ({ finalReports, url }: ExitReporter, code: number, error: unknown): void => {
    try {
      const endpoint = localEndpointOf(url);
      const isTrustedEndpoint =
        endpoint === undefined ||
        process.platform !== 'linux' ||
        isOwnSocketInTables(socketTablePaths.map(readOrEmpty), endpoint);
      const bodies = isTrustedEndpoint ? finalReports(code, error) : [];
      if (bodies.length === 0) return;
      const done = new Int32Array(new SharedArrayBuffer(4));
      const { Worker } = loadBuiltin('node:worker_threads');
      new Worker(exitReportWorkerSource, { eval: true, execArgv: [], env: {}, workerData: { url, bodies, done } });
      Atomics.wait(done, 0, 0, finalReportTimeoutMs);
    } catch {
      // A failed report must not affect how the application exits.
    }
  };
  const exitReporters: ExitReporter[] = [];
  const watchExit = (): void => {
    let uncaughtError: unknown;
    process.on('uncaughtExceptionMonitor', (error) => {
      uncaughtError = error;
    });
    process.on('beforeExit', (code) => {
      isExiting = true;
      for (const { reportExit } of exitReporters) reportExit(code);
    });
    process.on('exit', (code) => {
      for (const reporter of exitReporters) postSync(reporter, code, code === 0 ? undefined : uncaughtError);
    });
  };
  const sendRequest = (url: string, method: string, body = ''): Promise<import('node:http').IncomingMessage> =>
    new Promise((resolve, reject) => {
      const outgoingRequest = request(
        url,
        { method, agent: false, headers: { 'Content-Type': 'text/plain' } },
        resolve,
      );
      outgoingRequest.on('socket', (socket) => {
        if (isExiting) socket.setTimeout(finalReportTimeoutMs, () => socket.destroy());
        else socket.unref();
      });
      outgoingRequest.on('error', reject);
      outgoingRequest.end(body);
    });
  return {
    retryMsMax: 3_000,
    listen: async (url, onOpen, onData) => {
      if (await isPortOwnedByOtherUser(url)) throw new Error('the web UI belongs to another user');
      const response = await sendRequest(url, 'GET');
      if (!isEventStream(response.statusCode, response.headers['content-type'])) {
        response.destroy();
        throw new Error('no web UI at this URL');
      }
      onOpen();
      const parseChunk = createSseParser(onData);
      response.setEncoding('utf8');
      for await (const chunk of response) parseChunk(chunk as string);
    },
    post: async (url, body) => {
      const response = await sendRequest(url, 'POST', body);
      response.resume();
      if (response.statusCode !== 200) throw new Error(`report rejected with HTTP ${response.statusCode}`);
    },
    onExit: (reporter) => {
      if (exitReporters.push(reporter) === 1) watchExit();
    },
  };
};

/** Node's modules are loaded at run time because browser bundlers would try to resolve an import. */
const { getBuiltinModule } = typeof process === 'undefined' ? {} : process;

export const http: HttpTransport = getBuiltinModule === undefined ? browserHttp : createNodeHttp(getBuiltinModule);
