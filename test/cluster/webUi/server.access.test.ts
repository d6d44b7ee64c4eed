/** Each access check of the web UI's server, on a loopback port. */
import { expect, onTestFinished, test } from 'vitest';
import { MemoryHub } from '../../../bus/memory.ts';
import { createProgramHub } from '../../../cluster/webUi/programs.ts';
import { serveWebUi } from '../../../cluster/webUi/server.ts';
import { localUpstream } from '../../../cluster/webUi/upstream.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { httpVerdict } from '../../support/web/requests.ts';

const serve = async (): Promise<string> => {
  const clock = createVirtualClock({ startMs: 0 });
  const history = { timeline: async () => ({}), logs: () => [] };
  const cluster = {
    name: 'lab',
    systemKey: '',
    readSite: () => ({ configuredServers: [], localNames: [], isLoopback: true }),
    history,
  };
  const upstream = localUpstream(new MemoryHub({ clock }));
  const { url, close } = await serveWebUi({
    clock,
    cluster,
    getUpstream: () => upstream,
    programs: createProgramHub({ clock }),
    port: 0,
  });
  onTestFinished(close);
  return url;
};

/** Sends a request, with the server's token in place of `/TOKEN`. */
const verdictOf = async (path: string, headers: Record<string, string>) => {
  const url = await serve();
  return httpVerdict(url, path.replace('/TOKEN', new URL(url).pathname), headers);
};

const endedToken = `/${'0'.repeat(32)}`;
const upgrade = { connection: 'upgrade', upgrade: 'websocket' };
const ownPage = { host: 'localhost:1', origin: 'http://localhost:1' };
const otherLocalPage = { host: 'localhost:1', origin: 'http://localhost:2' };
const proxiedPage = { host: 'page.test', origin: 'https://page.test' };
const rewrittenHost = { host: '127.0.0.1:1', origin: 'https://page.test' };

test('the server listens only on the loopback interface', async () => {
  expect(new URL(await serve()).hostname).toBe('127.0.0.1');
});

test.each<[string, Record<string, string>, string | number]>([
  ['/about', { host: 'localhost' }, 200],
  ['/about', { host: '[::1]:1' }, 200],
  ['/about', { host: 'localhost.page.test' }, 'HOST_REFUSED'],
  ['/about', { host: '127.0.0.1.page.test' }, 'HOST_REFUSED'],
  ['/about', { host: 'not a host' }, 'HOST_REFUSED'],
  ['/about', { host: 'app.localhost:1' }, 200],
  ['/about', { host: 'app.localhost.page.test' }, 'HOST_REFUSED'],
  ['/about', { host: 'applocalhost' }, 'HOST_REFUSED'],
  ['/TOKEN/about', proxiedPage, 200],
  [`${endedToken}/about`, proxiedPage, 'HOST_REFUSED'],
  ['/TOKEN', proxiedPage, 302],
  [endedToken, {}, 302],
  [endedToken, proxiedPage, 'HOST_REFUSED'],
  ['/index.html', {}, 200],
  ['/../webUi/index.html', {}, 'NOT_FOUND'],
  ['/assets/../index.html', {}, 'NOT_FOUND'],
  ['/TOKEN/timeline', {}, 200],
  ['/TOKEN/timeline', proxiedPage, 200],
  ['/TOKEN/timeline', rewrittenHost, 200],
  ['/timeline', rewrittenHost, 'KEY_DENIED'],
  [`${endedToken}/timeline`, {}, 'KEY_DENIED'],
  ['/TOKEN/logs', {}, 200],
  ['/logs', {}, 'KEY_DENIED'],
  ['/programs/steps', { 'sec-fetch-site': 'cross-site' }, 'ORIGIN_DENIED'],
  ['/programs/steps', { 'sec-fetch-site': 'same-site' }, 'ORIGIN_DENIED'],
  ['/programs/steps', otherLocalPage, 'ORIGIN_DENIED'],
  ['/programs/steps', proxiedPage, 'HOST_REFUSED'],
  [`${endedToken}/programs/events`, rewrittenHost, 'ORIGIN_DENIED'],
  ['/TOKEN/programs/events', proxiedPage, 'METHOD_NOT_ALLOWED'],
  ['/TOKEN/programs/events', rewrittenHost, 'METHOD_NOT_ALLOWED'],
  ['/programs/events', { host: 'app.localhost', origin: 'http://app.localhost' }, 'METHOD_NOT_ALLOWED'],
  ['/programs/events', { origin: 'http://app.localhost' }, 'ORIGIN_DENIED'],
  ['/programs/reports', { origin: 'http://app.localhost' }, 'METHOD_NOT_ALLOWED'],
  ['/programs/stream', otherLocalPage, 'ORIGIN_DENIED'],
  ['/programs/events', otherLocalPage, 'ORIGIN_DENIED'],
  ['/programs/preview', otherLocalPage, 'ORIGIN_DENIED'],
  ['/programs/events', ownPage, 'METHOD_NOT_ALLOWED'],
  ['/programs/events', { 'sec-fetch-site': 'same-origin' }, 'METHOD_NOT_ALLOWED'],
  ['/programs/reports', otherLocalPage, 'METHOD_NOT_ALLOWED'],
  ['/programs/reports', { origin: 'http://page.test' }, 'ORIGIN_DENIED'],
  ['/programs/reports', { origin: 'null' }, 'ORIGIN_DENIED'],
])('GET %s with %j: %s', async (path, headers, verdict) => {
  expect(await verdictOf(path, headers)).toBe(verdict);
});

// This handshake lacks its key, so an admitted caller gets status 400. Even the server's own user needs the token.
test.each([
  ['/TOKEN/bus', ownPage, 400],
  ['/bus', ownPage, 403],
  [`${endedToken}/bus`, ownPage, 403],
  ['/TOKEN/nats', ownPage, 403],
  ['/TOKEN/bus', proxiedPage, 400],
  ['/TOKEN/bus', rewrittenHost, 400],
  [`${endedToken}/bus`, rewrittenHost, 403],
])('a WebSocket to %s with %j: %i', async (path, headers, status) => {
  expect(await verdictOf(path, { ...upgrade, ...headers })).toBe(status);
});
