/** Examples for each function of `isochron/node`, on a simulated cluster. They are included in docs/api/. */
import assert from 'node:assert/strict';
import { actor, defineActor, hears, task } from 'isochron';
import { askNode, nodeFacts } from 'isochron/node';
import { SimulatedCluster } from 'isochron/simulation';
import { setup } from 'xstate';

// ── askNode
const tokens = [];
const badge = defineActor({
  name: 'badge',
  machine: setup({ actors: { issue: task() } }).createMachine({
    initial: 'idle',
    states: {
      idle: { on: { keys: 'issuing' } },
      issuing: { invoke: { src: 'issue', input: ({ event }) => event.pseudonym, onDone: 'idle', onError: 'idle' } },
    },
  }),
  hears: () => [hears(nodeFacts.keys, (keys) => (keys === null ? undefined : { type: 'keys', ...keys }))],
  effects: ({ bus }) => ({
    issue: async (pseudonym) => {
      const keys = await askNode(bus, 'get_key_material', { pseudonym });
      tokens.push(await askNode(bus, 'issue_mat_token', keys));
    },
  }),
});
const children = ({ role }) => (role === 'device' ? [actor(badge)] : []);
const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', actors: children });
cluster.startAll();
await cluster.clock.advance(11_000);
assert.equal(tokens.at(-1).mat.epoch, 2);
