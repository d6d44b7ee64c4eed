/** Examples for each function of `isochron/remote`. They are included in docs/api/. */
import assert from 'node:assert/strict';
import { createSystem, defineActor, defineSupervisor, httpHandler, keyed } from 'isochron';
import { connect } from 'isochron/remote';
import { createMachine } from 'xstate';

const machine = createMachine({ initial: 'off', states: { off: { on: { press: 'on' } }, on: {} } });
const lamp = defineActor({ name: 'lamp', machine, durable: { version: 1 }, operable: ['press'] });
const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [keyed(lamp)] });
const system = await createSystem({ tree, store: ':memory:' });
const handler = httpHandler(system, { lamp }, { authorize: () => true });

// ── connect
// This `fetch` calls the handler directly. Omit it to use the network.
const house = connect('http://localhost/actors', { fetch: (url, init) => handler(new Request(url, init)) });
const { outcome, view } = await house.actor('lamp', 'hall').request({ type: 'press' });
assert.deepEqual([outcome, view.value], ['handled', 'on']);
await system.stop();
