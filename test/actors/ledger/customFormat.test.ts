/** Sync for chains with their own block format and signatures. */
// @module-tag slow
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { createVirtualWorld } from '../../../index.ts';
import {
  type Block,
  type BlockFormat,
  createSyncManager,
  type SyncManager,
  type SyncManagerOptions,
  type SyncPeerRequest,
} from '../../../ledger.ts';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import { createSigner, ed25519Verify, sha256 } from '../../../protocol/crypto.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

interface Content {
  readonly height: number;
  readonly parent: string;
  /** The signer of the blocks after this one. */
  readonly signer: number;
  readonly text: string;
}

const signers = [1, 2, 3].map((seed) => createSigner(sha256(Uint8Array.of(seed))));
const hashOf = (content: unknown) => sha256(utf8(JSON.stringify(content)));
const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
const parse = (block: Uint8Array): { content: Content; signature: string } => JSON.parse(fromUtf8(block));

const signerAt = (height: number): number => Math.floor(height / 50) % signers.length;

/** Builds a chain with one signer per block. The signer changes every 50 blocks. */
const chainOf = (length: number, text = (height: number) => `block ${height}`, blocks: Uint8Array[] = []) => {
  for (let height = blocks.length + 1; height <= length; height++) {
    const before = blocks.at(-1);
    const last = before && parse(before).content;
    const content = {
      height,
      parent: last === undefined ? '' : hex(hashOf(last)),
      signer: signerAt(height),
      text: text(height),
    };
    const signature = signers[last?.signer ?? 0]?.sign(hashOf(content)) ?? new Uint8Array();
    blocks.push(utf8(JSON.stringify({ content, signature: hex(signature) })));
  }
  return blocks;
};

/** The current signer is known from the last applied block. A range reveals a signer only where it changes. */
const chainParts = (first = 0) => {
  const got: number[] = [];
  let signer = signerAt(first);
  const database = {
    height: () => Promise.resolve(got.at(-1) ?? first),
    apply: async (blocks: readonly Block[]) => {
      await Promise.resolve();
      for (const { header, payload } of blocks) {
        got.push(header.height);
        signer = parse(payload).content.signer;
      }
    },
  };
  const format: BlockFormat = {
    read: (block) => {
      const { content } = parse(block);
      return { height: content.height, hash: hashOf(content), parent: Buffer.from(content.parent, 'hex') };
    },
    isFinal: (blocks) => {
      const all = blocks.map(parse);
      const { content, signature } = all.pop() ?? expect.fail();
      const change = all.findLast((block) => block.content.height % 50 === 0);
      const key = signers[change?.content.signer ?? signer]?.publicKey ?? new Uint8Array();
      return ed25519Verify(key, hashOf(content), Buffer.from(signature, 'hex'));
    },
  };
  return { format, database, got };
};

const opened: SyncManager[] = [];
afterEach(() => Promise.all(opened.splice(0).map((manager) => manager.close())));

const open = async (peers: Readonly<Record<string, SyncManager>>, options: Partial<SyncManagerOptions> = {}) => {
  const { got: _, ...parts } = { ...chainParts(), ...options };
  const manager = await createSyncManager({
    chain: 'own',
    link: {
      discover: () => Object.keys(peers),
      ask: async (peer, question: SyncPeerRequest) => peers[peer]?.answer('me', question) ?? {},
    },
    config: { progressReportIntervalMs: 20, blockBatchSize: 30, strategySwitchThreshold: 3 },
    ...parts,
  });
  opened.push(manager);
  return manager;
};
const filled = async (blocks: readonly Uint8Array[], options: Partial<SyncManagerOptions> = {}) => {
  const manager = await open({}, options);
  await manager.fill(blocks);
  return manager;
};
const textOf = (manager: SyncManager, height: number) =>
  parse(manager.block(height)?.payload ?? utf8('{}')).content.text;

test('a node follows changing signers even if a peer offers unsigned blocks', async () => {
  const blocks = chainOf(500);
  const forged = chainOf(500, (height) => (height > 200 ? 'forged' : `block ${height}`)).map((block, i) =>
    i < 200 ? block : utf8(fromUtf8(block).replace(/"signature":"../, '"signature":"00')),
  );
  const anyFormat = { ...chainParts().format, isFinal: () => true };
  const honest = await filled(blocks);
  const liar = await filled(forged, { format: anyFormat });
  const asLiar = Object.assign(Object.create(liar) as SyncManager, {
    answer: (from: string, question: SyncPeerRequest) =>
      (question.want === 'head' ? honest : liar).answer(from, question),
  });
  // Peers are chosen by their measured speed, so a sync may finish without asking the liar for a forged block.
  let ban: string | undefined;
  for (let attempt = 0; attempt < 10 && ban === undefined; attempt++) {
    const manager = await open({ honest, liar: asLiar });
    await manager.startSync();
    expect(textOf(manager, 500)).toBe('block 500');
    expect(manager.verifyBlockChain([200, 201].flatMap((height) => manager.block(height) ?? []))).toBe(true);
    expect(manager.context.peers.bannedFor('honest')).toBeUndefined();
    ban = manager.context.peers.bannedFor('liar');
  }
  expect(ban).toBe('bad_proof');
});

test('parallel sync downloads a range with a bad signature only once more', async () => {
  const blocks = chainOf(120);
  const unsignedBlocks = blocks.map((block) => utf8(fromUtf8(block).replace(/"signature":"..../, '"signature":"0000')));
  const honest = await filled(blocks);
  const liar = await filled(unsignedBlocks, { format: { ...chainParts().format, isFinal: () => true } });
  const askedPeers: string[] = [];
  const ask = async (peer: string, question: SyncPeerRequest) => {
    if (question.want !== 'blocks' || question.from !== 31) return honest.answer('me', question);
    askedPeers.push(peer);
    // The first peer to be asked lies, so the result does not depend on how the peers are ranked.
    return (askedPeers.length === 1 ? liar : honest).answer('me', question);
  };
  const manager = await open({}, { link: { discover: () => ['a', 'b', 'c'], ask } });
  await manager.startSync();
  expect(textOf(manager, 120)).toBe('block 120');
  expect(askedPeers.map((peer) => manager.context.peers.bannedFor(peer))).toEqual(['bad_proof', undefined]);
});

test('a database gets each block after the trusted one once and in order, even after a failure', async () => {
  const blocks = chainOf(300);
  const { format, database, got } = chainParts(90);
  let failures = 0;
  const failing = {
    ...database,
    apply: (all: readonly Block[]) =>
      got.length > 0 && failures++ === 0 ? Promise.reject(new Error('the connection is lost')) : database.apply(all),
  };
  const manager = await open({ first: await filled(blocks) }, { after: blocks[89], format, database: failing });
  await until('the database to have all', () => got.length === 210 || undefined);
  expect(got).toEqual(Array.from({ length: 210 }, (_, i) => 91 + i));
  expect(manager.block(90)).toBeUndefined();
  manager.noteNewBlock({ from: 'first', block: chainOf(301, undefined, blocks).at(-1) ?? expect.fail() });
  await until('the announced block', () => got.at(-1) === 301 || undefined);
});

test('the first node buffers blocks that are announced faster than its database applies them', async () => {
  const blocks = chainOf(200);
  const { got, ...parts } = chainParts();
  const manager = await open({}, parts);
  for (const block of blocks) manager.noteNewBlock({ from: 'me', block });
  await until('all blocks', () => got.length === 200 || undefined);
  expect(manager.context.peers.bannedFor('me')).toBeUndefined();
});

test('a node finishes syncing despite database failures, even when earlier signers return', async () => {
  const first = await filled(chainOf(1_000));
  const { got, database, ...parts } = chainParts();
  let calls = 0;
  const apply = (all: readonly Block[]) =>
    [3, 7].includes(++calls) ? Promise.reject(new Error('the connection is lost')) : database.apply(all);
  const manager = await open({ first }, { ...parts, database: { ...database, apply } });
  await manager.startSync();
  expect(got.length).toBe(1_000);
});

test('blocks lost from the disk are fetched again', async () => {
  const first = await filled(chainOf(400));
  const store = join(temporaryDirectory(), 'blocks');
  const options = { ...chainParts(), store, config: { progressReportIntervalMs: 20, blockBatchSize: 400 } };
  const before = await open({ first }, options);
  await before.startSync();
  await opened.pop()?.close();
  rmSync(`${store}-bulk`);
  const after = await open({ first }, options);
  await until('block 7', () => (after.block(7) === undefined ? undefined : true));
  expect(textOf(after, 7)).toBe('block 7');
});

test('two final blocks at one height halt the sync, and a block that is not final is rejected', async () => {
  const one = await filled(chainOf(40));
  const other = await filled(chainOf(40, (height) => (height === 40 ? 'another' : `block ${height}`)));
  const manager = await open({ one });
  await manager.startSync();
  manager.context.link.ask = async (_peer, question) => other.answer('me', question);
  await until('it to halt', async () => (await manager.getSyncStatus()).state === 'halted' || undefined);
  const unsigned = chainOf(41).map((block) => utf8(fromUtf8(block).replace(/"signature":"../, '"signature":"00')));
  await expect(one.fill(unsigned.slice(40))).rejects.toThrow('block 41 is not final');
  await expect(one.fill(chainOf(50).slice(45))).rejects.toThrow('block 41 is missing');
});

describe('after the validators have changed', () => {
  const blocks = chainOf(500);
  /** A format that knows only the signer of the next block. */
  const currentOnly = (at = 500) => chainParts(at);

  test('the first node can be filled with blocks that its database has, or that lead to a final block', async () => {
    const known = await filled(blocks, currentOnly());
    expect(textOf(known, 7)).toBe('block 7');
    const { format } = currentOnly(499);
    const alone = await filled(blocks, { format, database: undefined });
    expect(textOf(alone, 7)).toBe('block 7');
    await expect(filled(blocks.slice(0, 400), { format, database: undefined })).rejects.toThrow(
      'block 390 is not final',
    );
  });

  test('a node that lost its store continues from its database and recovers the old blocks', async () => {
    const first = await filled(blocks, currentOnly());
    const { got, ...parts } = currentOnly(320);
    const manager = await open({ first }, parts);
    await manager.startSync();
    expect(got).toEqual(Array.from({ length: 180 }, (_, i) => 321 + i));
    expect([1, 320, 321, 500].map((height) => textOf(manager, height))).toEqual(
      [1, 320, 321, 500].map((height) => `block ${height}`),
    );
    expect(manager.context.peers.bannedFor('first')).toBeUndefined();
  });

  test('a node without a database trusts the chain tip and accepts only its ancestors', async () => {
    const forged = chainOf(500, (height) => (height > 200 ? 'forged' : `block ${height}`));
    const first = await filled(blocks, currentOnly());
    const liar = await filled(forged, currentOnly());
    const asLiar = Object.assign(Object.create(liar) as SyncManager, {
      answer: (from: string, question: SyncPeerRequest) =>
        (question.want === 'head' ? first : liar).answer(from, question),
    });
    const manager = await open({ first, liar: asLiar }, { format: currentOnly(499).format, database: undefined });
    await manager.startSync();
    const read = Array.from({ length: 500 }, (_, i) => textOf(manager, i + 1));
    expect(read).toEqual(blocks.map((_, i) => `block ${i + 1}`));
    expect(manager.context.peers.bannedFor('first')).toBeUndefined();
  });
});

test('the in-memory store accepts blocks of any size up to the limit', async () => {
  const sizes = [2_000, 200_000, 500_000];
  const blocks = chainOf(60, (height) => 'x'.repeat(sizes[height % 3] ?? 0));
  const manager = await filled(blocks, { config: { blockBatchSize: 4_096 } });
  expect(blocks.every((block, i) => Buffer.compare(block, manager.block(i + 1)?.payload ?? utf8('')) === 0)).toBe(true);
});

test('a chain that starts at height 0 gets a helpful error, and can pass that block as trusted', async () => {
  const { format } = chainParts();
  const fromZero: BlockFormat = {
    ...format,
    read: (block) => ({ ...format.read(block), height: parse(block).content.height - 1 }),
  };
  const blocks = chainOf(60);
  await expect(filled(blocks, { format: fromZero })).rejects.toThrow('the first block has height 0, expected 1');
  const { database } = chainParts();
  const manager = await filled(blocks, { format: { ...fromZero, isFinal: () => true }, database, after: blocks[0] });
  expect([manager.context.blocks.height, textOf(manager, 1)]).toEqual([59, 'block 2']);
});

test.each<readonly [string, string, (broken: () => never) => Partial<SyncManagerOptions>]>([
  ['database.apply', 'SYNC_LOCAL_FAULT', (apply) => ({ database: { height: () => 0, apply } })],
  ['database.height', 'SYNC_LOCAL_FAULT', (height) => ({ database: { height, apply: () => {} } })],
  ['link.discover', 'SYNC_LOCAL_FAULT', (discover) => ({ link: { discover, ask: async () => ({}) } })],
  ['link.ask', 'TOO_FEW_PEERS', (ask) => ({ link: { discover: () => ['first'], ask } })],
  ['format.isFinal', 'TOO_FEW_PEERS', (isFinal) => ({ format: { ...chainParts().format, isFinal } })],
  ['format.read', 'TOO_FEW_PEERS', (read) => ({ format: { ...chainParts().format, read } })],
])('an error thrown by `%s` rejects startSync and appears in the status', async (_, code, options) => {
  const first = await filled(chainOf(60));
  const { world, clock } = createVirtualWorld();
  const broken = () => {
    throw new Error('the wheel is broken');
  };
  const opening = open({ first }, { world, ...options(broken) });
  await clock.settle();
  const manager = await opening;
  const started = expect(manager.startSync()).rejects.toMatchObject({
    code,
    message: expect.stringContaining('the wheel is broken'),
    cause: expect.objectContaining({ message: expect.stringContaining('the wheel is broken') }),
  });
  await clock.advance(20_000);
  await started;
  const status = await manager.getSyncStatus();
  expect(status).toMatchObject({ reason: code, message: expect.stringContaining('the wheel is broken') });
});

test.each([
  ['after', { after: utf8('a block'), format: undefined }],
  ['link.discover', { link: {} as SyncManagerOptions['link'] }],
  ['chain', { chain: '' }],
])('an invalid `%s` option is rejected immediately', async (field, options) => {
  await expect(open({}, options)).rejects.toMatchObject({ code: 'SYNC_ARGUMENT_INVALID', details: { field } });
});
