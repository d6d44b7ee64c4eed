/** An operator accepts a loss at a generated moment, while several processes keep sending events. */
// @module-tag slow

import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { acceptLosses } from '../../../cli/commands/actors/acceptLoss.ts';
import { countStuckActors } from '../../../cli/stuckActors.ts';
import { defineActor, defineJob, jobs, keyed, singleton } from '../../../index.ts';
import { problemsOf } from '../../../protocol/supervisor/problems.ts';
import { findDataLosses } from '../../../storage/distributed/losses.ts';
import { commandContext } from '../../support/commandContext.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';
import { connectOperator } from '../../support/runtime/operator.ts';

const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  machine: createMachine({
    context: { sum: 0 },
    on: { add: { actions: assign({ sum: ({ context }) => context.sum + 1 }) } },
  }),
});
const other = defineActor({ name: 'other', durable: { version: 1 }, machine: counter.machine });
const add = { type: 'add' } as const;

/** This is longer than the intervals at which watermarks are saved and checked. */
const noticeMs = 12_000;

const pauseMs = fc.constantFrom(0, 300, 2_000, 6_000);
const stories = fc.record({
  isKeyed: fc.boolean(),
  processCount: fc.integer({ min: 1, max: 2 }),
  pausesAfterWritesMs: fc.array(pauseMs, { minLength: 2, maxLength: 5 }),
  lostStreams: fc.constantFrom(/-log-\d$|-actor-\w+$/, /-(log|records)-\d$/, /./),
  losesBucketLater: fc.boolean(),
  hasTraffic: fc.boolean(),
  operatorDelayMs: pauseMs,
  hasOtherApplication: fc.boolean(),
  // Without proven reads, each check of a loss takes a second, during which a watermark can arrive.
  provesReads: fc.boolean(),
});
type Story = typeof stories extends fc.Arbitrary<infer Value> ? Value : never;
/**
 * The writer resumes during the command's wait, during its checks, or after it has exited. The odd offset keeps it from
 * saving at the very instant of the command's last read.
 */
const stallsMs = fc.integer({ min: 12, max: 32 }).map((halfSeconds) => halfSeconds * 500 + 253);

/** The command lists only the other application's loss, and the stalled writer saves before that loss is accepted. */
const savesAfterListing: [story: Story, stallMs: number] = [
  {
    isKeyed: false,
    processCount: 1,
    pausesAfterWritesMs: [0, 0],
    lostStreams: /-actor-\w+$/,
    losesBucketLater: false,
    hasTraffic: false,
    operatorDelayMs: 2_000,
    hasOtherApplication: true,
    provesReads: false,
  },
  11_253,
];

/** Plays a story up to the operator's command. The first process stalls for `stallMs` after its last write. */
const loseStreams = async (story: Story, stallMs = 0) => {
  const { clock, connect, server, settle, start } = createDeployment();
  server.shardCount = 4;
  server.provesReads = story.provesReads;
  const children = [story.isKeyed ? keyed(counter) : singleton(counter)];
  const first = await start(children);
  const processes = story.processCount === 1 ? [first] : [first, await start(children)];
  if (story.hasOtherApplication) {
    const otherProcess = await start([singleton(other)], { name: 'two', tree: 'other' });
    await settle(Promise.resolve(otherProcess.system.actor(other).send(add)));
    processes.push(otherProcess);
  }
  const addTo = async (key: number) =>
    wasHandled((story.isKeyed ? first.system.actor(counter, `key-${key}`) : first.system.actor(counter)).send(add));
  for (const [key, ms] of story.pausesAfterWritesMs.entries()) {
    await settle(addTo(key));
    if (stallMs > 0 && key === story.pausesAfterWritesMs.length - 1) first.clock.stall(stallMs);
    await clock.advance(ms);
  }
  for (const name of server.streams.keys()) if (story.lostStreams.test(name)) server.streams.delete(name);
  const traffic = story.hasTraffic ? addTo(0) : undefined;
  await clock.advance(story.operatorDelayMs);
  if (story.losesBucketLater) server.streams.delete('KV_isochron-local-actors');

  const target = { broker: connect(), cluster: 'local' };
  /** `lostAtPrompt` matches the streams that are deleted once the command has listed the losses. */
  const runCommand = async (lostAtPrompt?: RegExp) => {
    const { context, messages, terminal } = commandContext({ globals: { yes: true } });
    const printResult = vi.spyOn(context.output, 'result');
    vi.spyOn(context.output, 'message').mockImplementation((message) => {
      messages.push(message);
      if (lostAtPrompt === undefined || !message.startsWith('Acknowledged data is missing')) return;
      for (const name of server.streams.keys()) if (lostAtPrompt.test(name)) server.streams.delete(name);
    });
    const exitCode = (await settle(acceptLosses({ ...context, clock }, target))) ?? 0;
    const [{ accepted }] = printResult.mock.calls[0] as unknown as [{ accepted: { stream: string }[] }];
    const listing = messages.find((message) => message.startsWith('Acknowledged data is missing'));
    return { exitCode, text: terminal.text() + messages.join(''), accepted, listing };
  };
  const letWritersCatchUp = async () => {
    await settle(Promise.resolve(traffic));
    await clock.advance(stallMs + noticeMs);
  };
  const expectActorsToWork = async () => {
    for (const key of story.pausesAfterWritesMs.keys()) expect(await settle(addTo(key))).toBe(true);
    for (const { stop } of processes) await stop();
  };
  const listLosses = () => settle(findDataLosses({ ...target, clock }));
  const listProblems = () =>
    problemsOf(processes.map(({ system }) => system.tree())).flatMap(({ text, isFailure }) => (isFailure ? text : []));
  return { runCommand, letWritersCatchUp, expectActorsToWork, listLosses, listProblems };
};

test('accepting a loss once lets every actor work, however recent its last write is', { timeout: 300_000 }, () =>
  fc.assert(
    fc.asyncProperty(stories, async (story) => {
      const { runCommand, letWritersCatchUp, expectActorsToWork } = await loseStreams(story);
      expect((await runCommand()).exitCode).toBe(0);
      await letWritersCatchUp();
      await expectActorsToWork();
    }),
    { numRuns: 100 },
  ),
);

test('a loss is a problem for `status` until it is accepted', { timeout: 300_000 }, () =>
  fc.assert(
    fc.asyncProperty(stories, async (story) => {
      const { runCommand, letWritersCatchUp, listLosses, listProblems } = await loseStreams(story);
      for (let period = 0; period < 2; period++) {
        await letWritersCatchUp();
        for (const { actor } of await listLosses())
          expect(listProblems()).toContainEqual(expect.stringMatching(`/${actor} refuses events: .*accept-loss`));
      }
      expect((await runCommand()).exitCode).toBe(0);
      await letWritersCatchUp();
      expect(listProblems()).toEqual([]);
    }),
    { numRuns: 60 },
  ),
);

test('the command claims only what it has observed, however late a writer saves', { timeout: 300_000 }, () =>
  fc.assert(
    fc.asyncProperty(stories, stallsMs, async (story, stallMs) => {
      const { runCommand, letWritersCatchUp, expectActorsToWork, listLosses } = await loseStreams(story, stallMs);
      const { exitCode, text } = await runCommand();
      expect(exitCode).toBe((await listLosses()).length === 0 ? 0 : 1);
      await letWritersCatchUp();
      // A writer that is stalled until the command exits may leave no trace on the server, so a second run is needed.
      if ((await listLosses()).length > 0) {
        expect(text).toContain('run this command again');
        expect((await runCommand()).exitCode).toBe(0);
        await letWritersCatchUp();
      }
      await expectActorsToWork();
    }),
    { numRuns: 100, examples: [savesAfterListing] },
  ),
);

test('the command accepts only the losses that the operator was shown', { timeout: 300_000 }, () =>
  fc.assert(
    fc.asyncProperty(stories, fc.constantFrom(/-records-\d$/, /^(?!KV_)/), async (story, lostAtPrompt) => {
      const { runCommand, letWritersCatchUp, expectActorsToWork, listLosses } = await loseStreams(story);
      const { exitCode, accepted, listing } = await runCommand(lostAtPrompt);
      for (const { stream } of accepted) expect(listing).toContain(`the stream ${stream} `);
      expect(exitCode).toBe((await listLosses()).length === 0 ? 0 : 1);
      await letWritersCatchUp();
      expect((await runCommand()).exitCode).toBe(0);
      await letWritersCatchUp();
      await expectActorsToWork();
    }),
    { numRuns: 60 },
  ),
);

test('no spelling of a definition hides the loss that blocks it', { timeout: 300_000 }, () =>
  fc.assert(
    fc.asyncProperty(
      fc.constantFrom(undefined, 'shop'),
      fc.constantFrom('counter', 'shop=counter', 'other=counter', 'countr', 'shop', 'other'),
      fc.boolean(),
      async (namespace, typedName, isKeyed) => {
        const { clock, connect, server, settle, start } = createDeployment();
        server.shardCount = 1;
        const { system, stop } = await start(
          [isKeyed ? keyed(counter) : singleton(counter), singleton(other)],
          namespace === undefined ? {} : { namespace },
        );
        await settle(Promise.resolve((isKeyed ? system.actor(counter, 'a') : system.actor(counter)).send(add)));
        await settle(Promise.resolve(system.actor(other).send(add)));
        await clock.advance(noticeMs);
        await stop();
        for (const name of server.streams.keys()) if (!/^KV_|other$/.test(name)) server.streams.delete(name);

        const target = { broker: connect(), cluster: 'local' };
        const { context, messages } = commandContext({ globals: { yes: true } });
        const exitCode = (await settle(acceptLosses({ ...context, clock }, target, typedName))) ?? 0;
        const storedName = namespace === undefined ? 'counter' : `${namespace}=counter`;
        const isBlocked = (await settle(findDataLosses({ ...target, clock }))).length > 0;
        expect(isBlocked).toBe(typedName !== storedName);
        if (isBlocked) expect(messages.join('')).toContain(`'${storedName}'`);
        const isHealthyDefinition = namespace === undefined && typedName === 'other';
        expect(exitCode).toBe(isBlocked && !isHealthyDefinition ? 1 : 0);
      },
    ),
    { numRuns: 60 },
  ),
);

test('a pool that has lost its durable jobs is a problem for `status`', async () => {
  const { clock, server, settle, start } = createDeployment();
  const echo = defineJob({ name: 'echo', run: (input: number) => input });
  const { system, hub, stop } = await start([jobs(echo, { isolation: 'inline', keepMs: 3_600_000 })]);
  await settle(system.pool(echo).run(1, { id: 'first' }));
  await clock.advance(2 * noticeMs);
  for (const name of server.streams.keys()) if (/-(log|records)-\d$/.test(name)) server.streams.delete(name);

  // The command's own count can see the loss before the application has reported it.
  const counts = await settle(
    countStuckActors(commandContext().context, { bus: connectOperator(hub, clock) }, [system.tree()]),
  );
  expect(counts).toEqual([expect.objectContaining({ id: 'one/echo', hasLostData: true })]);
  await clock.advance(noticeMs);
  expect(problemsOf([system.tree()])).toEqual([
    expect.objectContaining({ isFailure: true, text: expect.stringMatching('/echo refuses events: .*accept-loss') }),
  ]);
  await stop();
});
