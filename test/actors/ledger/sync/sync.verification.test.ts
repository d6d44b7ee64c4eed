/** Tests each stage of a sync against a single bad reply, so that neither a later stage nor an honest peer masks it. */
import { describe, expect, test } from 'vitest';
import { ConflictError, NoPeerError } from '../../../../actors/ledger/errors.ts';
import { applyAnnouncedBlock } from '../../../../actors/ledger/sync/apply.ts';
import { conflictEvidenceKey, findSyncTarget, verifyProvenBlock } from '../../../../actors/ledger/sync/chainTips.ts';
import { createContext } from '../../../../actors/ledger/sync/context.ts';
import { HeadersFirstTransfer } from '../../../../actors/ledger/sync/download.ts';
import { fetchFromPeers } from '../../../../actors/ledger/sync/fetch.ts';
import { installBestSnapshot } from '../../../../actors/ledger/sync/snapshots.ts';
import { honest, KeyValueMachine, liar, type PeerMisbehaviour, TestChain, type TestPeer } from '../../../../ledger.ts';
import { utf8 } from '../../../../protocol/bytes.ts';
import { type Block, type BlockHeader, encodeBlock, noStateRoot } from '../../../../protocol/ledger/block.ts';
import { decodeProven, encodeProven } from '../../../../protocol/ledger/certificate.ts';
import { encodeChunk, encodeDelta } from '../../../../protocol/ledger/state.ts';
import { blockAt, createTestNetwork } from '../../../../simulation/ledger/testChain.ts';
import { filled, TestNode } from '../../../support/cluster/testNode.ts';
import { settled } from '../../../support/cluster/tokens.ts';

const { signal } = new AbortController();
const chain = new TestChain().extend(3);
const fork = new TestChain().extend(3, () => encodeDelta(new Map([['fork', utf8('1')]])));
const first = blockAt(chain, 1);

const createSync = (peers: Record<string, TestPeer> = {}) => {
  const node = new TestNode();
  const link = createTestNetwork(node.clock, peers);
  const context = createContext(
    { chain: 'test', validators: chain.validators, link, state: new KeyValueMachine(node.store) },
    node.world,
  );
  const poll = () => {
    const target = findSyncTarget(context, (bytes, peer) => verifyProvenBlock(context, peer, bytes, signal), signal);
    return settled<Awaited<typeof target>>(node, target);
  };
  const download = async (): Promise<void> => {
    await poll();
    const transfer = new HeadersFirstTransfer(context);
    await settled(node, transfer.linkHeaders(chain.proven(), signal));
    const blocks = fetchFromPeers(context, transfer.createRequest({ from: 1, to: 3 }), signal);
    await settled(node, blocks);
    await transfer.applyRanges([await blocks], chain.proven());
  };
  return { node, context, poll, download };
};

const announce = (block: Block, signers = chain) => ({
  block: encodeBlock(block),
  proof: encodeProven(signers.proven(block.header)),
});
const withHeader = (change: Partial<BlockHeader>): Block => ({ ...first, header: { ...first.header, ...change } });

test('announced blocks are applied once and in order', () => {
  const { context } = createSync();
  expect([2, 1, 1, 2].map((height) => applyAnnouncedBlock(context, announce(blockAt(chain, height))))).toEqual([
    'ahead',
    'applied',
    'known',
    'applied',
  ]);
});

test.each([
  ['the votes of strangers', announce(first, new TestChain({ seed: 2 })), 'bad_signature'],
  ['the proof of another block', { ...announce(first), block: encodeBlock(blockAt(fork, 1)) }, 'different block'],
  ['another parent', announce(withHeader({ parent: noStateRoot })), 'does not follow'],
  ['a wrong state root', announce(withHeader({ stateRoot: filled(32, 1) })), 'differs'],
])('an announced block with %s changes nothing', (_, announced, message) => {
  const { context } = createSync();
  const { root } = context.state!;
  expect(() => applyAnnouncedBlock(context, announced)).toThrow(message);
  expect([context.blocks.height, context.state!.root]).toEqual([0, root]);
});

test.each<PeerMisbehaviour>(['fewVotes', 'highHead'])(
  'an unproven tip (%s) is rejected every time, even after a valid one',
  async (lie) => {
    const { context } = createSync();
    applyAnnouncedBlock(context, announce(first));
    await verifyProvenBlock(context, 'peer', encodeProven(chain.proven()), signal);
    const { bytes } = await liar(chain, lie)({ want: 'head' }, 'me');
    await expect(verifyProvenBlock(context, 'peer', bytes!, signal)).rejects.toMatchObject({ reason: 'bad_proof' });
    await expect(verifyProvenBlock(context, 'peer', bytes!, signal)).rejects.toMatchObject({ reason: 'bad_proof' });
  },
);

test.each([
  [0, 0, false],
  [1, 2, true],
  [1, 3, false],
  [2, 5, true],
  [2, 6, false],
])('replies from %i of %i peers make the tip certain: %s', async (replies, count, isCertain) => {
  const peers = Array.from({ length: count }, (_, i) => [
    `peer-${i}`,
    i < replies ? honest(chain) : liar(chain, 'busy'),
  ]);
  expect(await createSync(Object.fromEntries(peers)).poll()).toMatchObject({ isCertain });
});

test.each(['a', 'b'])('the highest proven tip becomes the target when peer %s is behind', async (behind) => {
  const peers = { a: honest(chain), b: honest(chain), [behind]: honest(new TestChain().extend(1)) };
  const { target } = await createSync(peers).poll();
  expect(target?.header.height).toBe(3);
});

test('conflicting tips halt the sync and are stored as evidence', async () => {
  const { node, poll } = createSync({ one: honest(chain), other: honest(fork) });
  await expect(poll()).rejects.toThrow(ConflictError);
  expect(node.store.get(conflictEvidenceKey)).toMatchObject({ height: 3 });
});

test.each([[[1]], [[1, 2, 3]]])(
  'a proven chain that conflicts with the local blocks %j halts the sync',
  async (heights) => {
    const { context, poll, download } = createSync({ peer: honest(chain) });
    for (const height of heights) applyAnnouncedBlock(context, announce(blockAt(fork, height)));
    await expect(heights.length === 3 ? poll() : download()).rejects.toThrow(ConflictError);
  },
);

test('blocks from an honest peer are applied', async () => {
  const { context, download } = createSync({ peer: honest(chain) });
  await download();
  expect(context.state!.root).toEqual(chain.state!.root);
});

test.each<[string, TestPeer]>([
  ['the blocks of a fork', (question, from) => honest(question.want === 'head' ? chain : fork)(question, from)],
  ['damaged payloads', liar(chain, 'corrupt')],
  ['an oversized reply', liar(chain, 'huge')],
])('a peer that sends %s is banned, and nothing is applied', async (_, peer) => {
  const { context, download } = createSync({ peer });
  await expect(download()).rejects.toThrow(NoPeerError);
  expect([context.blocks.height, context.peers.checkPeerHealth('peer')]).toEqual([0, 'banned']);
});

test.each([
  [1, 2],
  [2, undefined],
])(
  'a tip of a later validator set counts only if the known set approved the change (chain %i)',
  async (seed, height) => {
    const { context, poll } = createSync({ peer: honest(new TestChain({ seed }).changeValidators(1).extend(1)) });
    expect((await poll()).target?.header.height).toBe(height);
    expect(context.peers.checkPeerHealth('peer') === 'banned').toBe(height === undefined);
  },
);

test.each([
  [1, true],
  [2, false],
])('one of %i validators is certain of the tip without any peer: %s', async (count, isCertain) => {
  const { clock, world } = new TestNode();
  const consensus = { pause: () => {}, resume: () => {} };
  const context = createContext(
    { chain: 'test', validators: chain.validators.slice(0, count), link: createTestNetwork(clock, {}), consensus },
    world,
  );
  expect(await findSyncTarget(context, decodeProven, signal)).toMatchObject({ isCertain });
});

describe('a snapshot', () => {
  const snapshotPeer =
    (source: TestChain): TestPeer =>
    ({ want }) => ({
      bytes: want === 'chunk' ? encodeChunk(source.state!.freeze().chunk(0, 1e6)) : encodeProven(chain.proven()),
    });

  test.each([
    ['the proven', chain, true],
    ['another', fork, false],
  ])('with %s state is verified before it is installed', async (_, source, isInstalled) => {
    const { node, context, poll } = createSync({ peer: snapshotPeer(source) });
    await poll();
    expect(await settled(node, installBestSnapshot(context, signal))).toBe(isInstalled);
    expect(context.blocks.height).toBe(isInstalled ? 3 : 0);
  });

  const installAfter = async (local: TestChain) => {
    const { node, context, poll } = createSync({ peer: snapshotPeer(chain) });
    await poll();
    for (const height of [1, 2, 3]) applyAnnouncedBlock(context, announce(blockAt(local, height)));
    return settled(node, installBestSnapshot(context, signal));
  };

  test('is ignored unless it is ahead of the local chain', async () => {
    expect(await installAfter(chain)).toBe(false);
  });

  test('halts the sync if it conflicts with a local block', async () => {
    await expect(installAfter(fork)).rejects.toThrow(ConflictError);
  });
});
