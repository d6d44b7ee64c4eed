/** An application with every kind of durable actor in one SQLite file, and the check of what it has stored. */
import { assign, setup } from 'xstate';
import { action } from '../../../../dist/actor.js';
import {
  createSystem,
  defineActor,
  defineJob,
  defineSupervisor,
  jobs,
  keyed,
  singleton,
} from '../../../../dist/index.js';
import { silentLog } from '../../../../dist/runtime/observability/log/log.js';

const defineCounter = (name, effects) =>
  defineActor({
    name,
    durable: { version: 1, index: ['count'] },
    machine: setup({
      actions: {
        count: assign({ count: ({ context }) => context.count + 1, text: ({ event }) => event.text ?? '' }),
        tell: action(),
      },
    }).createMachine({
      context: { count: 0, text: '' },
      on: {
        add: { actions: ['count', { type: 'tell', params: ({ context }) => context.count }] },
        fail: {
          actions: () => {
            throw new Error('a bug');
          },
        },
      },
    }),
    effects: effects ?? (() => ({ tell: () => {} })),
  });

/**
 * @param life numbers the process, and becomes part of each job's outcome, so that a repeated job is noticed
 * @param onDelivered is called with each event that has left an outbox
 */
export const openApplication = async (store, life, onDelivered = () => {}) => {
  const ledger = defineActor({
    name: 'ledger',
    durable: { version: 1 },
    machine: setup({}).createMachine({ on: { note: { actions: ({ event }) => onDelivered(event) } } }),
  });
  const reportingAs = (name) => (world, key) => ({
    tell: (count) =>
      void world.actor(ledger, 'all').send({ type: 'note', name, key: name === 'till' ? '' : key, count }),
  });
  const definitions = {
    order: defineCounter('order', reportingAs('order')),
    cart: defineCounter('cart'),
    till: defineCounter('till', reportingAs('till')),
    mail: defineJob({
      name: 'mail',
      run: ({ fails }) => (fails ? Promise.reject(new Error(`life ${life}`)) : `life ${life}`),
    }),
  };
  const { order, cart, till, mail } = definitions;
  const children = [
    keyed(ledger),
    keyed(order, { historyMs: 86_400_000 }),
    keyed(cart, { idleMs: 5 }),
    singleton(till),
    jobs(mail, { keepMs: 86_400_000, isolation: 'inline', workers: 8 }),
  ];
  const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children });
  return { system: await createSystem({ tree, store, log: silentLog }), definitions };
};

export const outcomeOf = (result) => result.then(String, ({ message }) => message);

/** Returns the facts that a store contradicts. */
export const findLostFacts = async (store, facts) => {
  const { system, definitions } = await openApplication(store, 'after the power cut');
  const listLetters = async (name, key) =>
    (await system.deadLettersOf(definitions[name]).list({ ...(key && { key }), limit: 10_000 })).letters;
  const checks = {
    count: async ({ name, key, count }) => {
      const definition = definitions[name];
      const view = await (name === 'till' ? system.actor(definition).snapshot() : system.peek(definition, key));
      return view?.context.count >= count;
    },
    history: async ({ key, count }) =>
      (await system.history(definitions.order, key)).some((step) => step.snapshot.context?.count >= count),
    job: async ({ key, outcome }) => {
      const pool = system.pool(definitions.mail);
      return (await pool.statusOf(key)).state !== 'unknown' && (await outcomeOf(pool.resultOf(key))) === outcome;
    },
    letter: async ({ name, key, number }) => (await listLetters(name, key)).some((letter) => letter.number === number),
    forgotten: async ({ key }) =>
      (await system.peek(definitions.cart, key)) === undefined && (await listLetters('cart', key)).length === 0,
  };
  try {
    const results = await Promise.all(facts.map((fact) => checks[fact.type](fact)));
    return facts.filter((_, index) => !results[index]);
  } finally {
    await system.stop();
  }
};
