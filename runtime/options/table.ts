/**
 * The validation rule for each option of the runtime's public functions. Checks that depend on the machine or on
 * another option are done by the functions themselves. `lenient` rules only warn about harmless invalid values that
 * versions up to 0.5 accepted.
 */

import { shardCounts } from '../../storage/shardCounts.ts';
import { busyThresholdMs } from '../clock/busyThreshold.ts';
import { type Backoff, withBackoffDefaults } from './backoff.ts';
import type { OptionRule, OptionRules } from './check.ts';
import { overflowPolicies } from './overflow.ts';
import {
  allowNumericString,
  anything,
  callback,
  duration,
  flag,
  group,
  integerAtLeast,
  lenient,
  numberMatching,
  object,
  oneOf,
  required,
  rule,
  schema,
  stringList,
  text,
  withSynonyms,
} from './rules.ts';

/** Maximum length of a name. Names are restricted because they become parts of ids and NATS subjects. */
export const nameLengthMax = 128;
const namePattern = new RegExp(`^[\\w:-]{1,${nameLengthMax}}$`);
export const invalidNameMessage = `must be 1 to ${nameLengthMax} letters, digits or - _ :`;
export const isActorName = (name: unknown): boolean => typeof name === 'string' && namePattern.test(name);

/** The shortest history retention that nats-server accepts. */
const historyMsMin = 1_000;
const requestIdLengthMax = 1_000;

const name = rule(invalidNameMessage, isActorName);
const count = integerAtLeast(1);
const shards = numberMatching(`must be one of ${shardCounts.join(', ')}`, (value) => shardCounts.includes(value));
const isolation = oneOf('inline', 'thread', 'process');
const mailbox = group({ capacity: count, overflow: oneOf(...overflowPolicies) });
const shutdown = rule(
  "must be 'kill', 'infinity' or milliseconds ≥ 0",
  (value) => value === 'kill' || value === 'infinity' || duration.isValid(value),
);
const hungAfterMs = allowNumericString(
  numberMatching(
    `must be above ${busyThresholdMs}: a shorter delay only means a busy event loop`,
    (ms) => ms > busyThresholdMs,
  ),
);
const withinMs = withSynonyms(lenient(duration), 'timeout', 'timeoutMs');
const signal = lenient(object);
const limit = lenient(numberMatching('must be a number, 0 or more', (value) => value >= 0));

/**
 * The retention time of a result. Negative numbers, booleans and `null` only cause a warning, because they merely
 * expire the result at once. Strings and `NaN` are errors, because they would corrupt the stored expiry time.
 */
const keepMs = lenient(
  withSynonyms(
    numberMatching('must be a number of milliseconds, 0 or more, or Infinity', (ms) => ms >= 0),
    'ttl',
    'retentionMs',
  ),
  (value) => value === null || typeof value === 'boolean' || Number.isFinite(value),
);

const backoffMatching =
  (predicate: (backoff: Backoff) => boolean) =>
  (value: unknown): boolean =>
    value !== null && predicate(withBackoffDefaults(value as Partial<Backoff>));

const jitter = allowNumericString(
  numberMatching('must be between 0 and 1', (fraction) => fraction >= 0 && fraction <= 1),
);
const resetAfterMs = allowNumericString(numberMatching('must be 0 or more', (ms) => ms >= 0));

const backoff = {
  ...rule(
    'needs 0 ≤ minMs ≤ maxMs',
    backoffMatching(({ minMs, maxMs }) => duration.isValid(minMs) && duration.isValid(maxMs) && minMs <= maxMs),
  ),
  fields: { minMs: anything, maxMs: anything, jitter, resetAfterMs },
};

/**
 * Versions up to 0.5 did not validate the backoff of keyed actors. An invalid backoff therefore only causes a warning,
 * unless no valid delay can be computed from it.
 */
const keyedBackoff: OptionRule = {
  ...lenient(
    backoff,
    backoffMatching(({ minMs, maxMs }) => duration.isValid(Math.min(minMs, maxMs))),
  ),
  fields: { ...backoff.fields, resetAfterMs: lenient(resetAfterMs) },
};

const child = {
  name,
  restart: oneOf('permanent', 'transient', 'temporary'),
  shutdown,
  backoff,
  significant: lenient(flag, (value) => value === null),
  failures: rule('must be a list of rules', Array.isArray),
  isolation,
  promoteAfter: count,
  mailbox,
  heapMb: lenient(count, (value) => value === null || Number.isNaN(value) || Number(value) >= 1),
  hungAfterMs,
};

/** A function that may be switched off with `null`. */
const optionalCallback = lenient(callback, (value) => value === null);
const eventTypes = lenient(stringList, (value) => value === null);

const durable = {
  ...object,
  fields: {
    version: required(count),
    migrate: lenient(callback),
    renamed: object,
    except: lenient(stringList, Array.isArray),
    index: lenient(stringList),
    unreadable: oneOf('restart', 'refuse'),
    recover: lenient(callback),
  },
};

const restore = group({
  delays: lenient(object),
  idempotent: rule('must be true or a list of actor names', (value) => value === true || Array.isArray(value)),
  attempts: count,
  retriesErrors: flag,
  backoff: { ...object, fields: { minMs: duration, maxMs: duration } },
  concurrency: count,
  renew: callback,
});

/**
 * The rule for the `nats` option. It checks only field names, because the bus and the JetStream client validate the
 * values.
 */
const nats: OptionRule = {
  ...anything,
  fields: {
    servers: withSynonyms(anything, 'url'),
    seed: anything,
    creds: anything,
    user: anything,
    pass: withSynonyms(anything, 'password'),
    token: anything,
    tls: anything,
    insecure: anything,
    inboxPrefix: anything,
    whenAway: lenient(oneOf('wait', 'fail')),
    replicas: anything,
    maxBytes: anything,
    domain: anything,
  },
};

const customSubject = { subject: lenient(text), summary: lenient(text) };
const sendOptions = { to: lenient(text), format: lenient(oneOf('json', 'cbor')), traceparent: lenient(text) };

export const optionTable = {
  // ── Definitions ──
  defineActor: {
    name: required(name),
    machine: anything,
    input: lenient(callback),
    effects: optionalCallback,
    receives: optionalCallback,
    hears: optionalCallback,
    states: optionalCallback,
    answers: optionalCallback,
    serves: optionalCallback,
    defers: eventTypes,
    accepts: schema,
    operable: eventTypes,
    module: lenient(text),
    durable,
    every: lenient(object),
    restore,
    replies: lenient(object),
    errors: lenient(object),
  },
  defineJob: {
    name: required(name),
    module: lenient(text),
    run: required(callback),
    retries: integerAtLeast(0),
    retriesErrors: lenient(flag),
  },
  defineSupervisor: {
    name: required(name),
    strategy: required(oneOf('one_for_one', 'one_for_all', 'rest_for_one', 'dynamic')),
    intensity: required(integerAtLeast(0)),
    periodMs: required(numberMatching('must be positive', (ms) => Number.isFinite(ms) && ms > 0)),
    autoShutdown: oneOf('never', 'any', 'all'),
    children: anything,
    template: anything,
  },
  defineVerb: { ...customSubject, request: lenient(schema), reply: lenient(schema) },
  defineMessage: { ...customSubject, payload: lenient(schema) },
  fact: { same: lenient(callback), orphaned: anything },

  // ── Children ──
  child,
  actor: { ...child, input: anything },
  singleton: { ...child, input: anything, capacity: count },
  jobs: {
    ...child,
    workers: withSynonyms(count, 'concurrency'),
    queue: mailbox,
    keepMs,
    shards,
    runsHere: lenient(flag),
    attemptTimeoutMs: withSynonyms(
      numberMatching('must be a positive number of milliseconds, or Infinity', (ms) => ms > 0),
      'timeout',
      'timeoutMs',
    ),
  },
  keyed: {
    shutdown,
    backoff: keyedBackoff,
    idleMs: numberMatching('must be a positive number of milliseconds', (ms) => Number.isFinite(ms) && ms > 0),
    keepMs,
    historyMs: allowNumericString(
      numberMatching(`must be a number of milliseconds, at least ${historyMsMin}`, (ms) => ms >= historyMsMin),
    ),
    sanitize: lenient(callback),
    subject: lenient(text),
    project: callback,
    runsHere: lenient(flag),
    hungAfterMs,
    capacity: count,
    shards,
  },
  failureRule: {
    states: stringList,
    events: stringList,
    codes: stringList,
    reasons: stringList,
    remedy: required(oneOf('restart', 'resume', 'stop', 'escalate')),
  },

  // ── Systems ──
  createSystem: {
    tree: anything,
    children: withSynonyms(anything, 'actors'),
    inspect: lenient(flag),
    world: object,
    name: anything,
    store: withSynonyms(anything, 'storage', 'database', 'db'),
    nats,
    namespace: rule('must be at most 32 letters, digits or - _', (value) => /^[\w-]{0,32}$/.test(String(value))),
    log: lenient(object),
    metrics: lenient(object),
    metered: lenient(flag),
    attributeErrors: lenient(flag),
    staysUp: lenient(flag),
  },
  createVirtualWorld: {
    name: anything,
    seed: anything,
    startMs: lenient(duration),
    log: lenient(object),
    clock: lenient(object),
    hub: lenient(object),
  },
  createLog: {
    node: lenient(text),
    clock: lenient(object),
    level: anything,
    destination: anything,
    onError: lenient(callback),
    onLine: lenient(callback),
  },
  serveHealth: {
    host: lenient(text),
    port: anything,
    clock: lenient(object),
    metrics: lenient(object),
    checks: lenient(callback),
    about: lenient(object),
  },
  httpHandler: {
    authorize: required(rule('is missing: return true for each access that you allow', callback.isValid)),
    bodyBytesMax: numberMatching('must be a positive number of bytes', (bytes) => Number.isInteger(bytes) && bytes > 0),
    basePath: rule("must be a path that starts with '/'", (path) => typeof path === 'string' && path.startsWith('/')),
    streamsMax: count,
    subscriptionsMax: count,
    reauthorizeMs: numberMatching('must be a positive number of milliseconds', (ms) => Number.isFinite(ms) && ms > 0),
  },

  // ── Calls ──
  request: {
    // An empty id is most likely a missing value, and would make different requests look like retries.
    id: withSynonyms(
      rule(
        `must be a string of 1 to ${requestIdLengthMax} characters`,
        (id) => typeof id === 'string' && id.length > 0 && id.length <= requestIdLengthMax,
      ),
      'idempotencyKey',
      'requestId',
    ),
    withinMs,
    input: anything,
    until: rule(
      'must be the name of a state, or a function of the view',
      (value) => text.isValid(value) || callback.isValid(value),
    ),
  },
  wait: { withinMs, signal },
  run: { withinMs, signal, onProgress: lenient(callback), id: withSynonyms(anything, 'idempotencyKey', 'jobId') },
  submit: {
    withinMs,
    signal,
    delayMs: withSynonyms(duration, 'delay', 'startAfter'),
    id: withSynonyms(anything, 'idempotencyKey', 'jobId'),
  },
  fromJob: { pool: text, cancels: withSynonyms(flag, 'cancel') },
  resultOf: { withinMs, signal, onProgress: callback },
  ask: { ...sendOptions, timeoutMs: withSynonyms(anything, 'withinMs'), signal, also: lenient(callback) },
  say: { ...sendOptions, offline: lenient(oneOf('drop', 'keep')) },
  startChild: { name: anything, input: anything },
  stop: { withinMs },
  keys: {
    state: anything,
    status: lenient(oneOf('active', 'done', 'unreadable')),
    abandoned: flag,
    where: lenient(object),
    search: lenient(text),
    order: lenient(oneOf('oldest', 'newest')),
    after: lenient(text),
    limit,
  },
  history: { before: limit, limit },
  deadLetters: { id: lenient(text), limit },
  listDeadLetters: { key: anything, after: limit, limit },
  resendAll: { key: anything, mend: lenient(callback) },
} as const satisfies Readonly<Record<string, OptionRules>>;
