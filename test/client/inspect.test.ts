/**
 * Tests `isochron/inspect` over real HTTP: what the web UI sees of an XState application, and how it sends events to
 * it.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { request } from 'node:http';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { assign, createActor, createMachine, fromCallback, fromPromise, setup } from 'xstate';
import { createInspect } from '../../client/inspect.ts';
import { http } from '../../client/inspectHttp.ts';
import { ProgramRegistry } from '../../cluster/webUi/programRegistry.ts';
import type { ProgramEnvelope, ProgramUpdate } from '../../protocol/programs/reports.ts';
import { openHub } from '../support/web/programHub.ts';

let url: string;
let close: () => Promise<void>;

const open = async (port?: number): Promise<void> => {
  ({ url, close } = await openHub(port));
};
beforeEach(() => open());
afterEach(() => close());

/** Opens the web UI's update stream and records what it receives. */
const openPage = () => {
  const news: Partial<ProgramUpdate>[] = [];
  const ended = http
    .listen(
      `${url}/programs/stream`,
      () => {},
      (data) => news.push(JSON.parse(data)),
    )
    .catch(() => {});
  const envelopes = (): readonly ProgramEnvelope[] => news.flatMap((one) => one.envelopes ?? []);
  return {
    news,
    ended,
    envelopes,
    find: (wanted: (envelope: ProgramEnvelope) => boolean) =>
      expect
        .poll(() => envelopes().find(wanted))
        .toBeDefined()
        .then(() => envelopes().find(wanted) as ProgramEnvelope),
    send: (actor: string, type: string) =>
      http.post(`${url}/programs/events`, JSON.stringify({ actor, event: { type } })),
  };
};

/** Fetches the steps that the web UI shows when it opens an actor. */
const stepsOf = async (
  id: string,
  tell: (step: ProgramEnvelope) => unknown = ({ snapshot }) => snapshot?.value,
): Promise<readonly unknown[]> => {
  const response = await fetch(`${url}/programs/steps?actor=${id}`);
  return ((await response.json()) as { readonly steps: readonly ProgramEnvelope[] }).steps.map(tell);
};

const bell = fromCallback(({ sendBack }) => {
  const timer = setTimeout(sendBack, 10, { type: 'ring' });
  return () => clearTimeout(timer);
});

const lamp = setup({
  types: { context: {} as { presses: number; power?: unknown } },
  actors: { warmUp: fromPromise(async () => 'warm') },
  actions: { count: assign({ presses: ({ context }) => context.presses + 1 }) },
}).createMachine({
  id: 'lamp',
  context: { presses: 0 },
  initial: 'off',
  states: {
    off: { on: { press: { target: 'on', actions: 'count' } } },
    on: { invoke: { src: 'warmUp', id: 'warming' }, on: { press: 'off' } },
  },
});

describe('an inspected application', () => {
  test('reports its actors, statecharts and transitions, and receives events from the web UI', {
    tags: 'slow',
  }, async () => {
    const page = openPage();
    const actor = createActor(lamp, { inspect: createInspect({ url, name: 'lamps' }) }).start();
    const { actor: id, definition = '' } = await page.find(({ name }) => name === 'lamp');
    const body = JSON.stringify({ actor: id, event: { type: 'press' } });
    const preview = await fetch(`${url}/programs/preview`, { method: 'POST', body });
    expect(await preview.json()).toMatchObject({ value: 'on', changed: true, taken: [{ from: 'off', to: ['on'] }] });
    expect(actor.getSnapshot().value).toBe('off');
    await page.send(id, 'press');
    const step = await page.find(({ type, event }) => type === '@xstate.snapshot' && event?.type === 'press');
    expect(step).toMatchObject({
      actor: id,
      snapshot: { value: 'on', status: 'active', context: { presses: 1 } },
      taken: [{ from: 'off', to: ['on'], event: 'press' }],
    });
    expect(actor.getSnapshot().value).toBe('on');
    const warming = await page.find(({ name }) => name === 'warming');
    expect(warming).toMatchObject({ parent: id });
    expect(warming.definition).toBeUndefined();
    await page.find(({ actor: one, snapshot }) => one === warming.actor && snapshot?.status === 'done');
    const definitions = Object.assign({}, ...page.news.map((one) => one.definitions));
    expect(definitions[definition]).toMatchObject({
      id: 'lamp',
      initial: 'off',
      states: { on: { on: { press: 'off' } } },
    });
    expect(page.news.flatMap((one) => one.programs ?? []).at(-1)).toMatchObject({ name: 'lamps', isConnected: true });
    actor.stop();
    await page.find(({ actor: one, snapshot }) => one === id && snapshot?.status === 'stopped');
    await expect(page.send(id, 'press')).rejects.toThrow('409');
  });

  test('runs without the web UI, sends all steps on the first connection, and sends the current state after a reconnect', {
    tags: 'slow',
  }, async () => {
    const port = Number(new URL(url).port);
    await close();
    const inspect = createInspect({ url });
    const actor = createActor(lamp, { inspect }).start();
    createActor(lamp, { inspect });
    createActor(lamp, { inspect }).start().stop();
    for (let i = 0; i < 3; i++) actor.send({ type: 'press' });
    await open(port);
    const { actor: id } = await openPage().find(({ snapshot }) => snapshot?.value === 'on');
    expect((await stepsOf(id)).slice(0, 5)).toEqual(['off', 'off', 'on', 'off', 'on']);
    await close();
    await open(port);
    const page = openPage();
    expect((await page.find(({ name }) => name === 'lamp')).snapshot).toMatchObject({ value: 'on' });
    // The other actors were never started or have stopped.
    expect(page.envelopes().filter(({ name }) => name === 'lamp')).toHaveLength(1);
  });

  test('reports the sender of each event', { tags: 'slow' }, async () => {
    const door = createMachine({
      id: 'door',
      initial: 'shut',
      states: { shut: { invoke: { src: bell, id: 'bell' }, on: { ring: 'open' } }, open: { on: { push: 'shut' } } },
    });
    const actor = createActor(door, { inspect: createInspect({ url, name: 'house' }) }).start();
    const page = openPage();
    const { actor: id } = await page.find(({ name }) => name === 'door');
    await expect.poll(() => actor.getSnapshot().value).toBe('open');
    actor.send({ type: 'push' });
    await expect.poll(() => actor.getSnapshot().value).toBe('open');
    await page.send(id, 'push');
    const senders = async () => (await stepsOf(id, ({ sender }) => sender)).filter(Boolean);
    await expect.poll(senders).toEqual(['bell', 'house', 'bell', 'web UI', 'bell']);
  });

  test('reports an event that arrives after its actor finished, and one that crashes it', {
    tags: 'slow',
  }, async () => {
    const inspect = createInspect({ url });
    const boom = () => {
      throw new Error('no such press');
    };
    const button = createMachine({
      id: 'button',
      initial: 'on',
      states: { on: { on: { off: 'over', press: { actions: boom } } }, over: { type: 'final' } },
    });
    const page = openPage();
    const [first, second] = [createActor(button, { inspect }).start(), createActor(button, { inspect })];
    second.subscribe({ error: () => {} });
    second.start();
    await expect.poll(() => page.envelopes().filter(({ name }) => name === 'button')).toHaveLength(2);
    const [ended = '', crashed = ''] = page.envelopes().flatMap(({ actor, name }) => (name === 'button' ? actor : []));
    for (const type of ['off', 'press']) first.send({ type });
    for (const type of ['press', 'off']) second.send({ type });
    const lastSteps = (id: string) =>
      stepsOf(id, ({ event, snapshot, taken }) => [event?.type, snapshot?.status, taken?.length]).then((all) =>
        all.slice(-2),
      );
    await expect
      .poll(() => lastSteps(ended))
      .toEqual([
        ['off', 'done', 1],
        ['press', 'done', 0],
      ]);
    await expect
      .poll(() => lastSteps(crashed))
      .toEqual([
        ['press', 'error', 0],
        ['off', 'error', 0],
      ]);
  });

  test('reports one actor when React strict mode starts, stops and restarts it', { tags: 'slow' }, async () => {
    const page = openPage();
    const actor = createActor(lamp, { inspect: createInspect({ url }) });
    const initial = actor.getSnapshot();
    actor.start();
    await page.find(({ name }) => name === 'lamp');
    actor.stop();
    Object.assign(actor, { _processingStatus: 0, _snapshot: initial });
    actor.start().send({ type: 'press' });
    await page.find(({ event, snapshot }) => event?.type === 'press' && snapshot?.value === 'on');
    const roots = page.envelopes().filter(({ name }) => name === 'lamp');
    expect(new Set(roots.map(({ actor: id }) => id)).size).toBe(1);
  });

  test('handles a large, circular or unreadable context, and can redact secrets', { tags: 'slow' }, async () => {
    const page = openPage();
    const meter = {
      get volts(): never {
        throw new Error('no meter');
      },
    };
    const context: Record<string, unknown> = {
      meter,
      card: '4111',
      password: 'hunter2',
      rows: Array.from({ length: 100_000 }, Math.sqrt),
    };
    context.self = context;
    const sanitize = (value: unknown) => ({ ...(value as object), card: '***' });
    createActor(createMachine({ id: 'heavy', context }), { inspect: createInspect({ url, sanitize }) }).start();
    const { snapshot } = await page.find(({ name }) => name === 'heavy');
    expect(snapshot).toMatchObject({
      cut: true,
      context: { meter: { volts: '(unreadable)' }, card: '***', password: '[redacted]' },
    });
    expect(JSON.stringify(snapshot).length).toBeLessThan(200_000);
  });

  test('handles many actors, and drops steps of one that is too busy', { tags: 'slow' }, async () => {
    const counter = createMachine({
      context: { count: 0 },
      on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
    });
    const inspect = createInspect({ url });
    const many = Array.from({ length: 700 }, () => createActor(counter, { inspect }).start());
    const page = openPage();
    await expect.poll(() => new Set(page.envelopes().map(({ actor }) => actor)).size).toBe(many.length);
    for (let i = 0; i < 3_000; i++) many[0]?.send({ type: 'add' });
    const last = await page.find(({ snapshot }) => (snapshot?.context as { count?: number })?.count === 3_000);
    expect(last.dropped).toBeGreaterThan(1_000);
    for (const one of many) one.stop();
  });
});

test('createInspect rejects an invalid URL immediately', () => {
  for (const wrong of ['nonsense', 'https://127.0.0.1', 'ws://127.0.0.1:4290'])
    expect(() => createInspect({ url: wrong })).toThrow(/^url: expected an HTTP address such as http:.*, got '/);
});

describe('several runs of one application', () => {
  const program = (id: string) => ({ id, name: 'shop', runtime: 'node', startedAtMs: 0 });
  const inbox = (id: string) => `${url}/programs/inbox?program=${encodeURIComponent(JSON.stringify(program(id)))}`;

  test('are shown side by side, including one that has ended', { tags: 'slow' }, async () => {
    const page = openPage();
    const known = () => {
      const ids = new Map<string, boolean>();
      for (const { programs = [], forgotten = [] } of page.news) {
        for (const { id, isConnected } of programs) ids.set(id, isConnected);
        for (const id of forgotten) ids.delete(id);
      }
      return Object.fromEntries(ids);
    };
    const first = request(inbox('first')).on('error', () => {});
    first.end();
    void http
      .listen(
        inbox('copy'),
        () => {},
        () => {},
      )
      .catch(() => {});
    await expect.poll(known).toEqual({ first: true, copy: true });
    first.destroy();
    await expect.poll(known).toEqual({ first: false, copy: true });
    void http
      .listen(
        inbox('second'),
        () => {},
        () => {},
      )
      .catch(() => {});
    await expect.poll(known).toEqual({ first: false, copy: true, second: true });
  });
});

test('runs from before the server started are sent only to listeners that request them', () => {
  const book = new ProgramRegistry({ clock: { now: () => 0 } });
  const program = { id: 'old', name: 'light', runtime: 'node', startedAtMs: 0 };
  const actors = [{ v: 1, type: '@xstate.actor', actor: 'old/1', atMs: 0, name: 'light' } as const];
  const received: Record<string, (string | undefined)[]> = { all: [], present: [] };
  const listenerFor = (who: string) => (news: Partial<ProgramUpdate>) =>
    void received[who]?.push(
      ...(news.programs ?? []).map(({ name }) => name),
      ...(news.envelopes ?? []).map(({ name }) => name),
    );
  book.listen(listenerFor('all'));
  book.listen(listenerFor('present'), false);
  book.restore({ program, endedAtMs: 1, definitions: {}, actors, steps: [] });
  book.listen(listenerFor('all'));
  book.listen(listenerFor('present'), false);
  expect(received).toEqual({ all: ['light', 'light', 'light', 'light'], present: [] });
});

test('retained runs and machine definitions are bounded, even for applications that never connect their inbox', {
  tags: 'slow',
}, () => {
  const book = new ProgramRegistry({ clock: { now: () => 0 } });
  const forgotten = new Set<string>();
  book.listen((news) => {
    for (const id of news.forgotten ?? []) forgotten.add(id);
  });
  const kept = () => {
    let known: Partial<ProgramUpdate> = {};
    book.listen((news) => {
      known = news;
    })();
    return known;
  };
  const program = (id: string) => ({ id, name: 'shop', runtime: 'node', startedAtMs: 0 });
  const actor = (id: string, definition?: string) => ({
    ...({ v: 1, type: '@xstate.actor', actor: id, atMs: 0, ...(definition && { definition }) } as const),
    snapshot: { value: 'on', tags: [], status: 'active' },
  });
  for (let i = 0; i < 60; i++)
    book.report({ program: program(`p${i}`), definitions: {}, envelopes: [actor(`p${i}/1`)] });
  expect(kept().programs).toHaveLength(10);
  expect(forgotten.size).toBe(50);
  book.join(program('live'), () => {});
  const large = { id: 'x'.repeat(10_000_000) };
  for (let i = 1; i <= 10; i++) {
    const [key, id] = [`live/machine-${i}`, `live/${i}`];
    const ended = { ...actor(id, key), snapshot: { value: 'on', tags: [], status: i === 1 ? 'active' : 'done' } };
    book.report({ program: program('live'), definitions: { [key]: large, 'p59/stolen': large }, envelopes: [ended] });
  }
  const { definitions = {}, envelopes = [] } = kept();
  expect(Object.keys(definitions).length).toBeLessThanOrEqual(6);
  expect(envelopes.at(-1)).toMatchObject({ actor: 'live/10' });
  expect(Object.keys(definitions)).toContain('live/machine-10');
});

describe('untrusted requests', () => {
  const ask = (path: string, headers: Record<string, string>, method = 'GET', body = '') =>
    new Promise<{ status: number | undefined; allowed: string | undefined; text: string }>((resolve, reject) => {
      const sent = request(`${url}${path}`, { method, headers }, (response) => {
        const allowed = response.headers['access-control-allow-origin'];
        let text = '';
        response.on('data', (chunk) => {
          text += chunk;
        });
        response.on('end', () => resolve({ status: response.statusCode, allowed, text }));
      });
      sent.on('error', reject);
      sent.end(body);
    });
  const report = JSON.stringify({ program: { id: 'a', name: 'a', runtime: 'browser', startedAtMs: 0 }, envelopes: [] });

  test('are rejected if they come from another origin or use a foreign host name', async () => {
    const dev = { Origin: 'http://localhost:5173' };
    expect(await ask('/programs/stream', dev)).toMatchObject({ status: 403, allowed: undefined });
    expect(await ask('/programs/events', dev, 'POST', '{}')).toMatchObject({ status: 403 });
    expect(await ask('/programs/stream', { Host: 'evil.example' })).toMatchObject({ status: 403 });
    for (const Origin of ['https://evil.example', 'null'])
      expect(await ask('/programs/reports', { Origin }, 'POST', report)).toMatchObject({
        status: 403,
        allowed: undefined,
      });
  });

  test('are rejected if they are cross-site without an Origin header, as for an image', async () => {
    const image = { 'Sec-Fetch-Site': 'cross-site' };
    const about = encodeURIComponent(JSON.stringify({ id: 'a', name: 'a', runtime: 'browser', startedAtMs: 0 }));
    expect(await ask(`/programs/inbox?program=${about}`, image)).toMatchObject({ status: 403 });
    expect(await ask('/programs/stream', { 'Sec-Fetch-Site': 'same-site' })).toMatchObject({ status: 403 });
  });

  test('from other local users are rejected, and applications do not report to a web UI of another user', {
    tags: 'slow',
  }, async ({ skip }) => {
    const isLinux = process.platform === 'linux';
    const own = process.getuid?.() ?? 0;
    // Only root can start a process as another user, so other users fake a different UID instead.
    if (own !== 0) vi.spyOn(process, 'getuid').mockReturnValue(own + 1);
    const script = `
      const server = require('node:http').createServer((_, response) => response.writeHead(200, { 'Content-Type': 'text/event-stream' }).end());
      server.listen(0, '127.0.0.1', () => fetch(process.argv[1]).then(({ status }) => console.log(status, server.address().port)));`;
    const stranger = spawn(
      process.execPath,
      ['-e', script, `${url}/programs/stream`],
      own === 0 ? { uid: 65_534, gid: 65_534 } : {},
    );
    const output = await Promise.race([once(stranger.stdout, 'data'), once(stranger, 'error')]);
    if (output[0] instanceof Error) skip(`other users cannot run this Node: ${output[0].message}`);
    const [status, port] = String(output[0]).trim().split(' ');
    expect(status).toBe(isLinux ? '403' : '200');
    const reported = http
      .listen(
        `http://127.0.0.1:${port}`,
        () => {},
        () => {},
      )
      .then(
        () => 'reported',
        ({ message }) => message,
      );
    expect(await reported).toBe(isLinux ? 'the web UI belongs to another user' : 'reported');
    stranger.kill();
    vi.restoreAllMocks();
  });

  test('from a local development server may post reports, and get an error for an invalid one', async () => {
    const dev = { Origin: 'http://localhost:5173' };
    expect(await ask('/programs/reports', dev, 'POST', report)).toMatchObject({ status: 200, allowed: dev.Origin });
    const { status, text } = await ask('/programs/reports', dev, 'POST', '{"program":{"id":7}}');
    expect({ status, text }).toMatchObject({
      status: 400,
      text: expect.stringContaining('program.id: expected string'),
    });
    expect((await ask('/programs/nothing', {})).status).toBe(404);
    expect((await ask('/programs/reports', {})).status).toBe(405);
  });
});
