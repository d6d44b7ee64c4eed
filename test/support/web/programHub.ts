/** Runs the web UI endpoint that applications report to, on a standalone server. */
import { createServer } from 'node:http';
import { createProgramHub } from '../../../cluster/webUi/programs.ts';
import type { RunStore } from '../../../cluster/webUi/runStore.ts';
import { createClock } from '../../../index.ts';
import { listenOnPort } from '../../../runtime/observability/http.ts';

export const openHub = async (port = 0, runs?: RunStore): Promise<{ readonly url: string; close(): Promise<void> }> => {
  const hub = createProgramHub({ clock: createClock(), runs });
  const server = createServer((request, response) => void hub.handle(request, response));
  const url = await listenOnPort(server, '127.0.0.1', port);
  const close = async (): Promise<void> => {
    const hubClosed = hub.close();
    const serverClosed = new Promise((resolve) => server.close(resolve));
    server.closeAllConnections();
    await serverClosed;
    await hubClosed;
  };
  return { url, close };
};
