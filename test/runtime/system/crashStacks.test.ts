/** A crash in the application's code shows its stack to operators, and never to callers over HTTP. */
// @module-tag slow

import { describe, expect, it } from 'vitest';
import { assign, createMachine, fromPromise } from 'xstate';
import { askVerb } from '../../../bus/askVerb.ts';
import {
  actor,
  checkTree,
  defineActor,
  defineJob,
  defineSupervisor,
  httpHandler,
  IsochronError,
  jobs,
  keyed,
  singleton,
  supervisor,
} from '../../../index.ts';
import type { VerbRequest } from '../../../protocol/verbs.ts';
import { withNewestStacks } from '../../../runtime/system/operatorStacks.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';
import { connectOperator } from '../../support/runtime/operator.ts';

type Verb = 'supervisor.tree' | 'supervisor.deadLetters' | 'actor.history' | 'actor.letters';

function readRate(): never {
  throw new TypeError('no rate', { cause: new Error('cannot reach postgres://ann:hunter2@db') });
}

const fullStack =
  /^TypeError: no rate\n {4}at (?:\w+\.)?readRate .*crashStacks\.test\.ts:\d+.*\nCaused by: Error: cannot reach postgres:\/\/\[redacted\]@db\n/s;
const anyFrame = /readRate|\.ts:\d/;

const machine = createMachine({
  context: {} as { error?: unknown },
  initial: 'idle',
  states: {
    idle: {
      on: {
        crash: { actions: readRate },
        refuse: {
          actions: () => {
            throw new IsochronError('REFUSED', 422, 'no', { details: { cause: new Error('inner') as never } });
          },
        },
        work: 'working',
        wait: 'waiting',
        tolerate: 'tolerating',
      },
    },
    working: { invoke: { src: fromPromise(async () => readRate()) } },
    waiting: { after: { 10: { actions: readRate } } },
    tolerating: {
      invoke: {
        src: fromPromise(async () => readRate()),
        onError: { target: 'idle', actions: assign({ error: ({ event }) => event.error }) },
      },
    },
  },
});
const operable = ['crash', 'refuse', 'tolerate'];
const rates = defineActor({ name: 'rates', machine, durable: { version: 1 }, restore: { idempotent: [] }, operable });
const convert = defineJob({ name: 'convert', run: readRate });

const setUp = async (children: Parameters<ReturnType<typeof createDeployment>['start']>[0], kind?: StorageKind) => {
  const deployment = createDeployment(kind ?? 'a local store');
  const process = await deployment.start(children);
  const bus = connectOperator(process.hub, deployment.clock);
  const ask = <V extends Verb>(method: V, request: VerbRequest<V>) =>
    deployment.settle(askVerb(bus, 'one', method, request));
  const loggedStacks = (action = 'unit_exited') => process.logged(action).map(({ fields }) => fields.stack);
  return { ...process, ...deployment, ask, loggedStacks };
};

describe('an inline actor', () => {
  it('has its stack in the log, its last exit, its history and its dead letter', async () => {
    const { system, settle, ask, loggedStacks } = await setUp([actor(rates)]);
    await settle(system.actor(rates).send({ type: 'crash' }));
    const tree = await ask('supervisor.tree', { stackOf: 'one/rates' });
    const { steps } = await ask('actor.history', { id: 'one/rates' });
    const { letters } = await ask('supervisor.deadLetters', {});
    const failedStep = steps.find(({ snapshot }) => snapshot.status === 'error');
    for (const stack of [
      loggedStacks()[0],
      tree.children[0]?.lastExit?.stack,
      failedStep?.snapshot.stack,
      letters[0]?.stack,
    ]) {
      expect(stack).toMatch(fullStack);
      expect(stack).not.toMatch(/node_modules|instance\.ts/);
    }
  });

  it('has no stack in a tree or a readiness check, which may be served over HTTP', async () => {
    const { system, settle, ask } = await setUp([actor(rates)]);
    const notices: unknown[] = [];
    system.onNotice((notice) => void notices.push(notice));
    await settle(system.actor(rates).send({ type: 'crash' }));
    const text = JSON.stringify([system.tree(), checkTree(system.tree()), await ask('supervisor.tree', {}), notices]);
    expect(text).toContain('no rate');
    expect(text).not.toMatch(anyFrame);
  });

  it('without states records its crash in the flight recorder', async () => {
    const printer = defineActor({ name: 'printer', machine: createMachine({ on: { staple: { actions: readRate } } }) });
    const { system, settle, ask } = await setUp([actor(printer)]);
    await settle(system.actor(printer).send({ type: 'staple' }));
    expect((await ask('actor.history', { id: 'one/printer' })).steps).toMatchObject([
      { event: { type: 'staple' }, snapshot: { status: 'error', stack: expect.stringMatching(fullStack) } },
    ]);
  });

  it('passes its stack to the supervisor that escalates', async () => {
    const inner = defineSupervisor({ name: 'inner', strategy: 'one_for_one', intensity: 0, children: [actor(rates)] });
    const { system, settle, ask } = await setUp([supervisor(inner)]);
    await settle(system.actor(rates).send({ type: 'crash' }));
    expect((await ask('supervisor.tree', { stackOf: 'one/inner' })).children[0]?.lastExit?.stack).toMatch(fullStack);
    expect((await ask('supervisor.tree', { stackOf: 'one/rates' })).detachedCrashes?.[0]?.exit.stack).toMatch(
      fullStack,
    );
  });
});

it.each([
  ['its input', { input: readRate }],
  ['its effects', { effects: readRate }],
  ['an entry action', { machine: createMachine({ entry: readRate }) }],
])('an actor that crashes at the start, in %s, logs its stack', async (_, parts) => {
  const broken = defineActor({ name: 'broken', machine, ...(parts as object) });
  const { launch, settle } = createDeployment('a local store');
  const { starting, logged } = launch([actor(broken)]);
  await expect(settle(starting)).rejects.toMatchObject({ code: 'START_FAILED' });
  expect(logged('unit_exited')[0]?.fields.stack).toMatch(fullStack);
});

describe.each(storageKinds)('on %s', (kind) => {
  const cases = ['keyed', 'singleton'].flatMap((form) =>
    ['crash', 'work', 'wait'].map((type) => [form, type] as const),
  );
  it.each(cases)('a %s actor that fails after %s logs and stores its stack', async (form, type) => {
    const child = form === 'keyed' ? keyed(rates) : singleton(rates);
    const { system, settle, clock, ask, loggedStacks } = await setUp([child], kind);
    await settle(wasHandled(system.actor(rates, form === 'keyed' ? 'a' : undefined).send({ type })));
    await clock.advance(type === 'wait' ? 180_000 : 5_000);
    expect(loggedStacks()[0]).toMatch(fullStack);
    expect((await ask('actor.letters', { id: 'one/rates' })).letters[0]?.stack).toMatch(fullStack);
  });

  it('a keyed actor that crashes at the start logs and stores its stack', async () => {
    const broken = defineActor({
      name: 'broken',
      machine,
      durable: { version: 1 },
      restore: { idempotent: [] },
      effects: readRate,
    });
    const { system, settle, loggedStacks } = await setUp([keyed(broken)], kind);
    await settle(wasHandled(system.actor(broken, 'a').send({ type: 'work' })));
    expect(loggedStacks()[0]).toMatch(fullStack);
    expect((await settle(system.deadLettersOf(broken).list())).letters[0]?.stack).toMatch(fullStack);
  });

  it('a durable job logs and stores its stack, which its state does not show over HTTP', async () => {
    const { system, settle, loggedStacks } = await setUp(
      [jobs(convert, { isolation: 'inline', keepMs: 60_000 })],
      kind,
    );
    await expect(settle(system.pool(convert).run(undefined, { id: 'a' }))).rejects.toThrow('no rate');
    expect(loggedStacks('job_failed')).toEqual([expect.stringMatching(fullStack)]);
    expect((await settle(system.deadLettersOf(convert).list())).letters[0]?.stack).toMatch(fullStack);
    const handler = httpHandler(system, { convert: convert as never }, { authorize: () => true });
    const text = await (await settle(handler(new Request('http://app/convert/a')))).text();
    expect(text).toContain('no rate');
    expect(text).not.toMatch(anyFrame);
  });

  it('no response, event stream or history has a stack', async () => {
    const { system, settle, clock } = await setUp([keyed(rates, { historyMs: 60_000, project: (view) => view })], kind);
    await settle(system.create(rates, 'a'));
    const handler = httpHandler(system, { rates }, { authorize: () => true });
    const call = (init?: RequestInit) => settle(handler(new Request('http://app/rates/a', init)));
    const texts: string[] = [];
    for (const type of [...operable, ...operable]) {
      const headers = { 'content-type': 'application/json', 'idempotency-key': type };
      texts.push(await (await call({ method: 'POST', headers, body: JSON.stringify({ type }) })).text());
    }
    await clock.advance(100);
    const reader = (await call({ headers: { accept: 'text/event-stream' } })).body!.getReader();
    const stateTexts = [
      await (await call()).text(),
      new TextDecoder().decode((await settle(reader.read())).value),
      JSON.stringify(await settle(system.history(rates, 'a'))),
    ];
    await reader.cancel();
    for (const text of stateTexts) expect(text).toContain('no rate');
    expect(texts.join()).toMatch(/crashed.*REFUSED/);
    expect([...texts, ...stateTexts].join()).not.toMatch(anyFrame);
  });
});

it('a list of recent dead letters keeps the newest stacks that fit into a message', () => {
  const letter = { atMs: 0, to: 'one/a', incarnation: 1, event: {}, reason: 'crashed', stack: 'é'.repeat(2_000) };
  const letters = withNewestStacks(Array(1_000).fill(letter));
  expect(letters.map(({ stack }) => stack !== undefined)).toEqual([...Array(975).fill(false), ...Array(25).fill(true)]);
});
