/**
 * The differential property: the same calls give the same results, errors and traces as a task and as a job, inline, in
 * a thread and in a process, durable or not. Each call has a tenant of its own, which no other call may ever see.
 */
import assert from 'node:assert/strict';
import { inspect } from 'node:util';
import { context, trace } from '@opentelemetry/api';
import fc from 'fast-check';
import { createMachine } from 'xstate';
import { actor, createSystem, defineActor, jobs, keyed } from '../../../../dist/index.js';
import { caller, durableCaller, observe, registerSdk, tenants, work } from './definitions.mjs';
import { build, credentials, describe, secret, unstorableKinds } from './values.mjs';

// ── Generators ──────────────────────────────────────────────────────────────

const recipeOf = (kind, fields) => fc.record({ kind: fc.constant(kind), isForeign: fc.boolean(), ...fields });
const fieldsOf = (value) =>
  fc.dictionary(fc.constantFrom('code', 'status', 'response', 'config', 'details', 'errno'), value, { maxKeys: 4 });
const message = fc.constantFrom('', 'the card was declined', 'connect ECONNREFUSED ::1:5432', 'line one\nline two');
const primitive = recipeOf('primitive', {
  value: fc.constantFrom(402, 11000, 0, 1.5, 2n ** 70n, 'ECONNRESET', '', 'süß', true, false, null),
});

const { storable, thrown } = fc.letrec((tie) => {
  const containers = (part, fields) => [
    recipeOf('date', { ms: fc.nat() }),
    recipeOf('bytes', { bytes: fc.array(fc.nat(255), { maxLength: 3 }), isBuffer: fc.boolean() }),
    ...['list', 'map'].map((kind) => recipeOf(kind, { items: fc.array(part, { maxLength: 2 }) })),
    recipeOf('set', { items: fc.array(primitive, { maxLength: 2 }) }),
    recipeOf('object', { fields: fieldsOf(fields) }),
  ];
  const unstorable = recipeOf('unstorable', { what: fc.constantFrom(...unstorableKinds) });
  const secrets = recipeOf('credentials', { place: fc.constantFrom(...Object.keys(credentials)) });
  const field = fc.oneof(tie('part'), unstorable, secrets);
  const optional = (value) => fc.option(value, { nil: undefined, freq: 2 });
  return {
    storable: fc.oneof({ maxDepth: 3 }, primitive, ...containers(tie('storable'), tie('storable'))),
    part: fc.oneof({ maxDepth: 2 }, primitive, ...containers(tie('part'), field)),
    thrown: fc.oneof(
      { maxDepth: 2 },
      fc.oneof(primitive, recipeOf('domException', { message })),
      recipeOf('object', { fields: fieldsOf(field) }),
      {
        weight: 4,
        arbitrary: recipeOf('error', {
          base: fc.constantFrom('Error', 'TypeError', 'RangeError'),
          name: optional(fc.constantFrom('AxiosError', 'MongoServerError')),
          message,
          statusCode: optional(fc.constant(503)),
          fields: fieldsOf(field),
          cause: optional(tie('thrown')),
          members: optional(fc.array(tie('thrown'), { maxLength: 2 })),
        }),
      },
    ),
  };
});

const behaviour = { waits: fc.boolean(), isDelayed: fc.boolean(), entersTenant: fc.boolean() };
const callsArbitrary = fc.array(
  fc.oneof(
    fc.record({ ...behaviour, throws: fc.constant(false), recipe: storable }),
    fc.record({ ...behaviour, throws: fc.constant(true), recipe: thrown }),
  ),
  { minLength: 2, maxLength: 4 },
);

// ── The ways to run a call ──────────────────────────────────────────────────

const isolations = ['inline', 'thread', 'process'];
const isErrorRecipe = ({ kind }) => kind === 'error' || kind === 'domException';

const expectValue = (actual, call, form) => assert.deepEqual(describe(actual), describe(build(call.recipe, form)));

/** A job always fails with an `Error`, which has the fields of a thrown object, or any other value as its cause. */
const expectJobError = (error, call, form) => {
  assert.ok(error instanceof Error);
  if (isErrorRecipe(call.recipe)) return expectValue(error, call, form);
  assert.notEqual(error.message, '');
  if (call.recipe.kind === 'object') return expectValue({ ...error }, call, form);
  const { value } = call.recipe;
  return typeof value === 'string' ? assert.ok(error.message.includes(value)) : assert.equal(error.cause, value);
};

const expectDeadLetter = async (queue, key, check) => {
  let letter;
  while (letter === undefined) {
    await new Promise(setImmediate);
    [letter] = (await queue.list({ key })).letters;
  }
  assert.notEqual(letter.error.trim(), '');
  assert.ok(!inspect(letter, { depth: null, showHidden: true }).includes(secret));
  check(letter);
  await queue.remove(letter.number);
};

const runAsJob = (isolation, isDurable) => async (system, call) => {
  const pool = system.pool(work, isolation);
  const outcome = await pool.run(call, isDurable ? { id: call.id } : {}).then(
    (value) => ({ value }),
    (error) => ({ error }),
  );
  assert.equal('error' in outcome, call.throws, inspect(outcome));
  if (!call.throws) return expectValue(outcome.value, call, 'original');
  expectJobError(outcome.error, call, isDurable ? 'stored' : 'sent');
  if (!isDurable) return;
  expectJobError((await pool.statusOf(call.id)).error, call, 'stored');
  await expectDeadLetter(system.deadLettersOf(work, isolation), call.id, (letter) =>
    expectJobError(letter.thrown, call, 'stored'),
  );
};

const runAsTask = (getRef, form) => async (system, call, runId) => {
  // Only an `Error` may hold unstorable parts in a context or an event.
  const taskCall =
    call.throws && call.recipe.kind === 'object' ? { ...call, recipe: { ...call.recipe, fields: {} } } : call;
  const ref = getRef(system, runId);
  const { event, tenant } = await new Promise((resolve) => {
    const unsubscribe = ref.on('finished', (event) => {
      if (event.id !== call.id) return;
      unsubscribe();
      resolve({ event, tenant: observe('listener').tenant });
    });
    void ref.send({ type: 'run', call: taskCall });
  });
  assert.equal(tenant, call.id, 'a listener runs in the context that has registered it');
  // An inline actor passes the thrown value itself.
  if (form !== 'original' || !call.throws) expectValue(event.value, taskCall, form);
};

const runAsUnhandledTask = async (system, call) => {
  await system.actor(durableCaller, call.id).send({ type: 'run', call: { ...call, becomesDeadLetter: true } });
  if (!call.throws) return;
  await expectDeadLetter(system.deadLettersOf(durableCaller), call.id, ({ event }) =>
    expectValue(event.error, call, 'stored'),
  );
};

const ways = {
  ...Object.fromEntries(
    isolations.flatMap((isolation) => [
      [`job-${isolation}`, runAsJob(isolation, false)],
      [`durable-job-${isolation}`, runAsJob(isolation, true)],
      [
        `task-${isolation}`,
        runAsTask(
          (system) => system.actor(caller, `caller-${isolation}`),
          isolation === 'inline' ? 'original' : 'sent',
        ),
      ],
    ]),
  ),
  'durable-task': runAsTask((system, runId) => system.actor(durableCaller, runId), 'stored'),
  'unhandled-task': runAsUnhandledTask,
};

// ── The property ────────────────────────────────────────────────────────────

/** A timer starts a new trace, and so does a deferred event. Everything else continues its caller's trace. */
const expectOwnContext = (call, isFirst, way, traceId, observations) => {
  for (const seen of observations) {
    const description = `${seen.step} of ${call.id}`;
    assert.equal(
      seen.tenant,
      call.entersTenant && seen.step === 'end' ? call.id : null,
      `the tenant in ${description}`,
    );
    const isDirect = isFirst && (!call.isDelayed || seen.step === 'guard' || seen.step === 'action');
    if (way.includes('job') || isDirect) assert.equal(seen.traceId, traceId, `the trace in ${description}`);
    else assert.ok(seen.traceId === null || seen.traceId === traceId, `the trace in ${description}`);
  }
};

const startSystem = (onSeen, store) => {
  const collector = defineActor({
    name: 'collector',
    machine: createMachine({ on: { seen: { actions: ({ event }) => onSeen(event) } } }),
  });
  const limits = { hungAfterMs: 120_000 };
  const children = isolations.flatMap((isolation) => [
    actor(caller, { name: `caller-${isolation}`, isolation, ...limits }),
    jobs(work, { name: isolation, isolation, workers: 1, keepMs: 60_000, ...limits }),
  ]);
  const log = { debug() {}, info() {}, warn() {}, error() {}, child: () => log };
  // A server may create its system during its first request.
  return tenants.run('the first request', () =>
    createSystem({ children: [actor(collector), ...children, keyed(durableCaller)], store, log }),
  );
};

export const checkDifferentialProperty = async ({ runs, store }) => {
  registerSdk();
  const observations = new Map();
  const system = await startSystem(({ id, seen }) => observations.get(id)?.push(seen), store);
  let runCount = 0;
  const runCall = (way, call, runId, isFirst) =>
    tenants.run(call.id, () =>
      trace.getTracer('server').startActiveSpan('request', async (span) => {
        const seen = [];
        observations.set(call.id, seen);
        await ways[way](system, call, runId);
        while (!seen.some(({ step }) => step === 'end')) await new Promise(setImmediate);
        observations.delete(call.id);
        expectOwnContext(call, isFirst, way, span.spanContext().traceId, seen);
      }),
    );
  const checkCalls = async (calls) => {
    const runs = Object.keys(ways).flatMap((way) => {
      const runId = `${way}-${++runCount}`;
      return calls.map((call, index) => runCall(way, { ...call, id: `${runId}-${index}` }, runId, index === 0));
    });
    for (const { reason } of await Promise.allSettled(runs)) if (reason !== undefined) throw reason;
  };
  try {
    const options = { numRuns: runs, seed: Number(process.env.FC_SEED ?? 1), timeout: 60_000, endOnFailure: true };
    await fc.assert(fc.asyncProperty(callsArbitrary, checkCalls), options);
  } finally {
    await system.stop();
    trace.disable();
    context.disable();
  }
};
