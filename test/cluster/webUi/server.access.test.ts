/** Each access check of the web UI's server, on a loopback port. */
import { expect, onTestFinished, test } from 'vitest';
import { createProgramHub } from '../../../cluster/webUi/programs.ts';
import { serveWebUi } from '../../../cluster/webUi/server.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { httpVerdict } from '../../support/web/requests.ts';

const serve = async (): Promise<string> => {
  const clock = createVirtualClock({ startMs: 0 });
  const history = { isValidProof: (proof: string) => proof === 'proof', timeline: () => ({}), logs: () => [] };
  const cluster = { name: 'lab', systemKey: '', jetStreamNodes: [], websockets: () => [], history };
  const { url, close } = await serveWebUi({ clock, cluster, programs: createProgramHub({ clock }), port: 0 });
  onTestFinished(close);
  return url;
};

const upgrade = { connection: 'upgrade', upgrade: 'websocket' };
const ownPage = { host: 'localhost:1', origin: 'http://localhost:1' };
const otherLocalPage = { host: 'localhost:1', origin: 'http://localhost:2' };

test('the server listens only on the loopback interface', async () => {
  expect(new URL(await serve()).hostname).toBe('127.0.0.1');
});

test.each<[string, Record<string, string>, string | number]>([
  ['/about', { host: 'localhost' }, 200],
  ['/about', { host: '[::1]:1' }, 200],
  ['/about', { host: 'localhost.page.test' }, 'HOST_REFUSED'],
  ['/about', { host: '127.0.0.1.page.test' }, 'HOST_REFUSED'],
  ['/about', { host: 'not a host' }, 'HOST_REFUSED'],
  ['/index.html', {}, 200],
  ['/../webUi/index.html', {}, 'NOT_FOUND'],
  ['/assets/../index.html', {}, 'NOT_FOUND'],
  ['/timeline', { authorization: 'Bearer proof' }, 200],
  ['/timeline', { authorization: 'Bearer wrong' }, 'NOT_FOUND'],
  ['/logs', { authorization: 'Bearer proof' }, 200],
  ['/logs', {}, 'NOT_FOUND'],
  ['/programs/steps', { 'sec-fetch-site': 'cross-site' }, 'ORIGIN_DENIED'],
  ['/programs/steps', { 'sec-fetch-site': 'same-site' }, 'ORIGIN_DENIED'],
  ['/programs/steps', otherLocalPage, 'ORIGIN_DENIED'],
  ['/programs/stream', otherLocalPage, 'ORIGIN_DENIED'],
  ['/programs/events', otherLocalPage, 'ORIGIN_DENIED'],
  ['/programs/preview', otherLocalPage, 'ORIGIN_DENIED'],
  ['/programs/events', ownPage, 'METHOD_NOT_ALLOWED'],
  ['/programs/events', { 'sec-fetch-site': 'same-origin' }, 'METHOD_NOT_ALLOWED'],
  ['/programs/reports', otherLocalPage, 'METHOD_NOT_ALLOWED'],
  ['/programs/reports', { origin: 'http://page.test' }, 'ORIGIN_DENIED'],
  ['/programs/reports', { origin: 'null' }, 'ORIGIN_DENIED'],
])('GET %s with %j: %s', async (path, headers, verdict) => {
  expect(await httpVerdict(await serve(), path, headers)).toBe(verdict);
});

// The cluster has no servers, so an accepted WebSocket ends with 502.
test.each([
  ['/nats', ownPage, 502],
  ['/other', ownPage, 403],
  ['/nats', otherLocalPage, 403],
  ['/nats', { host: 'page.test', origin: 'http://page.test' }, 403],
])('a WebSocket to %s with %j: %i', async (path, headers, status) => {
  expect(await httpVerdict(await serve(), path, { ...upgrade, ...headers })).toBe(status);
});
