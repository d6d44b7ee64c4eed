/**
 * Examples for each function of `isochron/ledger`, with all peers in this process. They are included in docs/api/.
 */
import assert from 'node:assert/strict';
import {
  assertSyncConsistency,
  blockHash,
  certify,
  createBlockchainWithGaps,
  createSyncManager,
  createTestSyncManager,
  encodeBlock,
  encodeBlocks,
  encodeDelta,
  encodeProven,
  honest,
  KeyValueMachine,
  liar,
  originOf,
  simulateNetworkPartitionScenario,
  TestChain,
  votedBytes,
} from 'isochron/ledger';

// ── createSyncManager, honest
const chain = new TestChain({ chain: 'orders' }).extend(100);
const peers = { anna: honest(chain), ben: honest(chain) };
const manager = await createSyncManager({
  chain: 'orders',
  validators: chain.validators, // the initial validators: [{ key, power }]
  link: { discover: () => Object.keys(peers), ask: async (peer, request) => peers[peer](request, 'me') }, // your network
  state: (store) => new KeyValueMachine(store), // optional: without it, payloads are stored but not executed
});
await manager.startSync();
const [previous, block] = [manager.block(99), manager.block(100)];

// ── assertSyncConsistency
assertSyncConsistency(manager, 100);
await manager.close();

// ── blockHash
assert.deepEqual(blockHash(previous.header), block.header.parent);

// ── originOf
const [first] = createBlockchainWithGaps([1]);
assert.deepEqual(first.header.parent, originOf('test'));

// ── encodeBlock, encodeBlocks
// A reply from a node with its own block storage. Each block includes the signatures that finalise it.
const reply = { bytes: encodeBlocks([encodeBlock(block)]) };
assert.ok(reply.bytes.length > 164);

// ── encodeDelta
const delta = new Map([['order.7', new Uint8Array([1])]]);
const payload = encodeDelta(delta); // the payload of a block for `KeyValueMachine`
assert.ok(payload.length > 8);

// ── encodeProven
const proof = encodeProven(chain.proven()); // the `proof` for `noteNewBlock`
assert.ok(proof.length > 164);

// ── certify, votedBytes
const ballot = chain.certificate(block.header, 'prepare');
assert.ok(votedBytes('orders', ballot).length > 64); // the bytes that a validator signs
assert.equal(certify(ballot, [], chain.sets.newest).signatures.length, 0);

// ── createTestSyncManager, liar, simulateNetworkPartitionScenario
const test = await createTestSyncManager(chain, { peers: { a: honest(chain), mallory: liar(chain, 'corrupt') } });
await simulateNetworkPartitionScenario(5_000)(test);
await test.settle(100);
await test.close();

// ── createBlockchainWithGaps
assert.deepEqual(
  createBlockchainWithGaps([1, 3]).map(({ header }) => header.height),
  [1, 3],
);
