/**
 * Syncs a chain from three peers, one of which sends invalid blocks. The peers run in this process; in a real
 * application, `ask` would use the network.
 *
 *   node examples/ledger.mjs
 */
import { createSyncManager, honest, KeyValueMachine, liar, TestChain } from 'isochron/ledger';

const chain = new TestChain({ chain: 'orders' }).extend(5_000);
const peers = { anna: honest(chain), ben: honest(chain), mallory: liar(chain, 'corrupt') };

const manager = await createSyncManager({
  chain: 'orders',
  validators: chain.validators,
  link: { discover: () => Object.keys(peers), ask: async (peer, request) => peers[peer](request, 'me') },
  state: (store) => new KeyValueMachine(store),
});

await manager.startSync();
const { height, state } = await manager.getSyncStatus();
process.stdout.write(`${state} with ${height} blocks\n`);

chain.extend(1);
manager.noteNewBlock({ from: 'anna', ...chain.announcement() });
process.stdout.write(`received announced block ${manager.block(5_001)?.header.height}\n`);
process.stdout.write(`mallory: ${manager.context.peers.checkPeerHealth('mallory')}\n`);
await manager.close();
