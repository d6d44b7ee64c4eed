/**
 * The `actors` module of a field site. Each validator adds to its own keyed counter, and the device renews its token.
 * Both log every result, so that a test has a record that no power cut affects.
 */
import { actor, defineActor, keyed, task } from 'isochron';
import { askNode, nodeFacts } from 'isochron/node';
import { assign, createMachine, setup } from 'xstate';

export const meter = defineActor({
  name: 'meter',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
  replies: { add: ({ context }) => context.count },
});

/** Defines an actor that calls `work` five times a second. */
const repeating = (name, work) =>
  defineActor({
    name,
    machine: setup({ actors: { work: task() } }).createMachine({
      initial: 'resting',
      states: {
        resting: { after: { 200: 'working' } },
        working: { invoke: { src: 'work', onDone: 'resting', onError: 'resting' } },
      },
    }),
    effects: (world) => ({ work: () => work(world) }),
  });

const feeder = repeating('feeder', async (world) => {
  const { outcome, reply } = await world
    .actor(meter, world.identity.name)
    .request({ type: 'add' }, { withinMs: 3_000 });
  if (outcome === 'handled') world.log.info('meter_counted', { count: reply });
});

const badge = repeating('badge', async ({ bus, facts, log }) => {
  const keys = await askNode(bus, 'get_key_material', { pseudonym: facts.get(nodeFacts.keys)?.pseudonym });
  const { token } = await askNode(bus, 'issue_mat_token', keys);
  const verdictOn = async (token) => (await askNode(bus, 'verify_mat_token', { token })).reason;
  const { EARLIER_BADGE: earlier } = process.env;
  // The log would redact a field that is named like a secret.
  log.info('badge_renewed', {
    badge: token,
    epoch: keys.epoch,
    verdict: await verdictOn(token),
    earlierVerdict: earlier && (await verdictOn(earlier)),
  });
});

/** Requests the keys of the devices in `KEY_DEVICES` for every epoch that is accepted, starting with the latest. */
const keyReader = repeating('keyReader', async ({ bus, log }) => {
  const { toleratedEpochs } = await askNode(bus, 'get_current_epoch', {});
  for (const epoch of toleratedEpochs.toReversed())
    for (const deviceMac of process.env.KEY_DEVICES.split(',')) {
      const { digest } = await askNode(bus, 'generate_or_get_key_material', { deviceMac, epoch });
      log.info('keys_read', { deviceMac, epoch, digest });
    }
});

const validatorChildren = [keyed(meter), actor(feeder), ...(process.env.KEY_DEVICES ? [actor(keyReader)] : [])];

export const children = ({ role }) => (role === 'validator' ? validatorChildren : [actor(badge)]);
