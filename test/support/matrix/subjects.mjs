/**
 * The actor and the job of the option matrix. Threads and processes load this file, so it is JavaScript, and the query
 * of its URL selects the values of the definition's fields.
 */
import { assign, setup } from 'xstate';
import { action, defineJob, fact, hears } from '../../../dist/actor.js';

const append = assign({ items: ({ context, event }) => [...context.items, event.item] });
const fail = () => {
  throw new Error('failed on purpose');
};

/** The placeholder must come from the copy of the runtime that runs the machine: the sources, or the build. */
export const createSubjectMachine = (forward) =>
  setup({ actions: { forward } }).createMachine({
    context: ({ input }) => ({ input, items: [], scratch: 0 }),
    initial: 'closed',
    on: {
      add: { actions: [append, { type: 'forward', params: ({ event }) => event.item }] },
      fail: { actions: fail },
      tick: { actions: [] },
      finish: '.finished',
    },
    states: {
      closed: { on: { open: 'open' } },
      open: { on: { later: { actions: append } } },
      finished: { type: 'final' },
    },
  });

const effects = (world) => ({
  forward: (item) => void world.actor({ name: 'witness' }, 'a key').send({ type: 'add', item }),
});
const size = fact('subject.size');
const liveOnly = ['keyed'];

export const fieldRows = {
  name: { refused: ['', 'a/b', 7] },
  machine: { refused: [{}] },
  module: { refused: [7], isNotRun: true },
  effects: { refused: [{}] },
  input: { works: [() => 'from the definition'] },
  receives: { works: [() => ({})], refused: [{}], refusedBy: liveOnly },
  hears: { works: [() => [hears(fact('other.value'), () => undefined)]], refused: [[]], refusedBy: liveOnly },
  states: {
    works: [(state) => [state(size, ({ context }) => context.items.length)]],
    refused: [[]],
    refusedBy: liveOnly,
  },
  answers: { works: [() => ({ 'subject.ping': async () => ({}) })], refused: [{}], refusedBy: liveOnly },
  serves: { works: [() => []], refused: [[]], refusedBy: liveOnly },
  defers: { works: [['later']], refused: ['later', ['unknown']] },
  accepts: {
    works: [{ '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value: { ...value } }) } }],
    refused: [{}],
  },
  operable: { works: [[], ['add']], refused: ['add'] },
  every: { works: [{ tick: '0 0 29 2 *' }], refused: [{ tick: 'often' }], refusedBy: ['actor'] },
  replies: { works: [{ add: ({ event }) => event.item }], refused: [{ add: 1 }] },
  errors: { works: [{ later: () => ({ code: 'CLOSED' }) }], refused: [{ later: 1 }] },
  'durable.version': { works: [Number.MAX_SAFE_INTEGER], refused: [0, 1.5, Number.NaN, '1'] },
  'durable.migrate': { works: [(old) => old], refused: [{}] },
  'durable.renamed': { works: [{ shut: 'closed' }], refused: ['closed', { shut: 'gone' }, { open: 'closed' }] },
  'durable.except': { works: [[], ['scratch']], refused: ['scratch'] },
  'durable.index': { works: [[], ['items']], refused: [['items.length']] },
  'durable.unreadable': { works: ['restart', 'refuse'], refused: ['ignore'] },
  'durable.recover': { works: [(setAside) => setAside], refused: [true] },
  'restore.delays': { works: [{ '*': 'deadline' }, { '*': 'remaining' }], refused: [{ '*': 'never' }] },
  'restore.idempotent': { works: [true, []], refused: [false, ['unknown']] },
  'restore.attempts': { works: [1], refused: [0, Number.NaN, '3'] },
  'restore.retriesErrors': { works: [true, false], refused: [1] },
  'restore.backoff.minMs': { works: [0], refused: [-1, Number.NaN] },
  'restore.backoff.maxMs': { works: [0], refused: [-1, Number.POSITIVE_INFINITY] },
  'restore.concurrency': { works: [1], refused: [0, 1.5, Number.NaN] },
  'restore.renew': { works: [(context) => ({ ...context, scratch: 1 })], refused: [{}] },
};

export const jobRows = {
  name: fieldRows.name,
  module: fieldRows.module,
  run: { refused: [{}] },
  retries: { works: [0, 2], refused: [-1, Number.NaN, Number.POSITIVE_INFINITY] },
  retriesErrors: { works: [true, false], refused: [1] },
};

export const valuesOf = ({ works = [], refused = [] }) => [...works, ...refused];

const withField = (object, [name, ...rest], value) => ({
  ...object,
  [name]: rest.length === 0 ? value : withField(object?.[name], rest, value),
});

export const withChoices = (base, rows, choices) => {
  let result = { ...base };
  for (const [path, index] of Object.entries(choices))
    result = withField(result, path.split('.'), valuesOf(rows[path])[index]);
  return result;
};

const url = new URL(import.meta.url);

export const describeSubject = (machine, name, kind, choices) => {
  const module = new URL(`?${new URLSearchParams({ subject: JSON.stringify([name, kind, choices]) })}`, url).href;
  if (kind.endsWith('job'))
    return withChoices({ name, module, run: (input) => (input === 'fail' ? fail() : input) }, jobRows, choices);
  const limitsTasks = Object.keys(choices).some((path) =>
    /^restore\.(attempts|retriesErrors|backoff|concurrency)/.test(path),
  );
  return withChoices(
    {
      name,
      module,
      machine,
      effects,
      ...(kind !== 'actor' && { durable: { version: 1 } }),
      ...(limitsTasks && { restore: { idempotent: true } }),
    },
    fieldRows,
    choices,
  );
};

const selected = url.searchParams.has('subject')
  ? describeSubject(createSubjectMachine(action()), ...JSON.parse(url.searchParams.get('subject')))
  : undefined;

export const subject = selected?.run === undefined ? selected : defineJob(selected);
