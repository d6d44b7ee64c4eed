/** Tests an application's actors on simulated nodes. */
import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { askNode, type NodeChildren, nodeFacts } from '../../../actors/application/index.ts';
import { builtInNames } from '../../../actors/application/supervisor.ts';
import { requestsInFlightMax } from '../../../bus/responder.ts';
import { actor, defineActor, defineVerb, hears } from '../../../index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { flattenTree } from '../../../runtime/observability/health.ts';
import { parseScenario, runScenario, type SimulatedCluster } from '../../../simulation/index.ts';
import { replyKey } from '../../support/cluster/replyKey.ts';
import { ask, grant, settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';

const recorder = defineActor({
  name: 'recorder',
  durable: { version: 1 },
  machine: createMachine({
    context: { epochs: [] as number[] },
    on: {
      epoch: { actions: assign({ epochs: ({ context, event }) => [...new Set([...context.epochs, event.epoch])] }) },
    },
  }),
  hears: () => [hears(nodeFacts.epoch, ({ epoch }) => ({ type: 'epoch', epoch }))],
  serves: ({ answer }, { bus }) => [
    answer(defineVerb('app.echo'), (_snapshot, { from, payload }) => ({ from, to: bus.node, payload })),
  ],
});
const actors: NodeChildren = () => [actor(recorder)];

const crash = (): never => {
  throw new Error('out of paper');
};
const failsToStart = defineActor({ name: 'failsToStart', machine: createMachine({ entry: crash }) });
const failsSoon = defineActor({ name: 'failsSoon', machine: createMachine({ after: { 1: { actions: crash } } }) });

/** Returns the bus that a node's actors receive. */
const actorBus = (cluster: SimulatedCluster, node: string) => cluster.system(node).supervisor(node).world.bus;

test("a device's actor gets its own keys, but can neither get another device's keys nor revoke a token", async () => {
  const cluster = await startSimulatedCluster({ actors, validators: 1, devices: 2 }, 4_000);
  const bus = actorBus(cluster, 'device-1');
  const pseudonymOf = (node: string) => cluster.facts(node).get(nodeFacts.keys)?.pseudonym;
  const otherDevice = { epoch: 0, deviceMac: toHex(cluster.member('device-2').mac) };
  const errorCode = (request: Promise<unknown>) =>
    settled(
      cluster,
      request.catch(({ code }) => code),
    );

  const ownKeys = askNode(bus, 'get_key_material', { pseudonym: pseudonymOf('device-1') });
  expect(await settled(cluster, ownKeys)).toMatchObject({ deviceMac: toHex(cluster.member('device-1').mac) });
  expect(await errorCode(askNode(bus, 'get_key_material', otherDevice))).toBe('KEYS_DENIED');
  expect(await errorCode(askNode(bus, 'generate_or_get_key_material', otherDevice))).toBe('KEYS_DENIED');
  expect(await errorCode(askNode(bus, 'get_key_material', { pseudonym: pseudonymOf('device-2') }))).toBe(
    'KEYS_NOT_FOUND',
  );
  expect(await errorCode(bus.ask('validator-1', 'keys.get', { ...otherDevice, replyKey }))).toBe('KEYS_DENIED');
  expect(await errorCode(cluster.connect('device-1').ask('validator-1', 'service.get_key_material', otherDevice))).toBe(
    'UNKNOWN_VERB',
  );
  expect(await errorCode(askNode(bus, 'revoke_mat_token', { matId: '00'.repeat(16) }))).toBe('ROLE_DENIED');
  expect(await errorCode(askNode(bus, 'get_key_material', {}))).toBe('BAD_REQUEST');
  const onValidator = askNode(actorBus(cluster, 'validator-1'), 'get_key_material', otherDevice);
  expect(await settled(cluster, onValidator)).toMatchObject({ pseudonym: pseudonymOf('device-2') });
});

test('actors call other nodes and their own in the same way, but only under the application prefix', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({ actors, validators: 1 }, 3_000);
  const bus = actorBus(cluster, 'device-1');
  for (const to of ['validator-1', 'device-1', 'any'])
    expect(await settled(cluster, bus.ask(to, 'app.echo', { bytes: new Uint8Array([1]) }))).toEqual({
      from: 'device-1',
      to: to === 'any' ? 'validator-1' : to,
      payload: { bytes: '01' },
    });
  await expect(bus.ask('validator-1', 'shop.price')).rejects.toThrow("starts with 'app.'");
  expect(() => bus.answer('app.price', () => ({}), { subject: 'shop.price' })).toThrow('no custom subject');
  expect(() => bus.say('app.changed', {}, { subject: 'shop.changed' })).toThrow('no custom subject');
  expect(() => bus.hear('app.changed', () => {}, { subject: 'shop.changed' })).toThrow('no custom subject');
  await expect(bus.ask('', 'app.price', {}, { subject: 'shop.price' })).rejects.toThrow('no custom subject');
});

test('every node reports the leader, its keys and revocations, even after an outage', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ actors }, 6_000);
  const { matId } = (await grant(cluster, 'validator-1')).mat;
  const reconnect = cluster.disconnect('device-1');
  await ask(cluster, 'validator-1', 'mat.revoke', { matId });
  cluster.crash('validator-2');
  await cluster.clock.advance(500);
  reconnect();
  await cluster.clock.advance(5_000);
  for (const node of ['validator-1', 'device-1']) {
    const facts = cluster.facts(node);
    expect(facts.get(nodeFacts.leader)).toMatchObject({ name: 'validator-1', self: node === 'validator-1' });
    expect(facts.get(nodeFacts.keys)).toMatchObject({ epoch: 2 });
    expect(facts.get(nodeFacts.revocations)).toEqual({ matIds: [matId] });
  }
  cluster.crash('validator-1');
  await cluster.clock.advance(40_000);
  expect(cluster.facts('device-1').get(nodeFacts.leader)).toBeNull();
  expect(cluster.facts('device-1').get(nodeFacts.keys)).toBeNull();
});

test('durable state survives a crash of the node', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ actors, validators: 1 }, 6_000);
  cluster.crash('device-1');
  cluster.start('device-1');
  await cluster.clock.advance(5_000);
  expect((await cluster.system('device-1').look('device-1/recorder')).context).toEqual({ epochs: [0, 1, 2] });
});

test('a crash loop restarts neither a built-in actor nor a sibling', async () => {
  const children = [actor(failsToStart), actor(failsSoon), actor(recorder)];
  const cluster = await startSimulatedCluster({ actors: () => children, validators: 1, devices: 0 }, 4_000);
  const tree = flattenTree(cluster.system('validator-1').tree());
  const restartedChildren = tree.filter(({ incarnation }) => incarnation !== 1);
  expect(restartedChildren.map(({ actor }) => actor)).toEqual(['failsToStart', 'failsSoon']);
  for (const { restarts } of restartedChildren) expect(restarts).toBeGreaterThan(6);
  expect(cluster.isSynchronized('validator-1')).toBe(true);
});

test('hanging handlers do not block the built-in RPC methods', { tags: 'slow' }, async () => {
  const hangs = defineActor({
    name: 'hangs',
    machine: createMachine({}),
    serves: ({ answer }) => [answer(defineVerb('app.hang'), () => new Promise(() => {}))],
  });
  const cluster = await startSimulatedCluster({ actors: () => [actor(hangs)], validators: 1 }, 3_000);
  const bus = actorBus(cluster, 'device-1');
  const callHandler = () => bus.ask('validator-1', 'app.hang', {}, { timeoutMs: 100 }).catch(({ code }) => code);
  await settled(cluster, Promise.all(Array.from({ length: requestsInFlightMax }, callHandler)));
  expect(await settled(cluster, callHandler())).toBe('BUSY');
  expect(await ask(cluster, 'validator-1', 'epoch.get', {})).toMatchObject({ synchronized: true });
});

test('an escalation restarts only the application, however often it happens', async () => {
  const children = [actor(failsToStart, { failures: [{ remedy: 'escalate' }] })];
  const cluster = await startSimulatedCluster({ actors: () => children, validators: 1, devices: 0 }, 3_000);
  const restartedChildren = cluster
    .system('validator-1')
    .tree()
    .children.filter(({ restarts }) => restarts > 0);
  expect(restartedChildren.map(({ id }) => id)).toEqual(['validator-1/app']);
  expect(restartedChildren[0]?.restarts).toBeGreaterThan(6);
  expect(cluster.failures).toEqual([]);
  expect(cluster.isSynchronized('validator-1')).toBe(true);
});

test('the name of every built-in actor is reserved', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster(
    { actors, validators: 3, ledger: true, air: true, radio: () => 'sim:' },
    0,
  );
  const names = cluster
    .system('validator-1')
    .tree()
    .children.flatMap(flattenTree)
    .map(({ id }) => id.replace('validator-1/', ''));
  expect(names.filter((name) => !builtInNames.has(name))).toEqual(['recorder']);
});

test('a simulation runs an isolated actor inline, and reports its crash', { tags: 'slow' }, async () => {
  const scenario = parseScenario({ preset: 'lab', validators: 1, devices: 0, durationMs: 1_000 });
  const isolatedChild = actor({ ...failsSoon, module: import.meta.url }, { isolation: 'thread' });
  const { violations } = await runScenario(scenario, { actors: () => [isolatedChild] });
  expect(violations).toMatchObject([
    { promise: 'no application actor crashes', what: expect.stringContaining('out of paper') },
  ]);
});
