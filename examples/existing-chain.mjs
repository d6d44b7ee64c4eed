/**
 * Syncs an existing chain, whose JSON blocks are signed by its own Ed25519 validators. The first node is loaded with
 * the existing blocks. The second starts from a trusted block, fetches the rest, and stores balances in a database.
 * See docs/ledger-sync.md.
 *
 *   node examples/existing-chain.mjs
 */
import { createHash, generateKeyPairSync, sign, verify } from 'node:crypto';
import { createSyncManager } from 'isochron/ledger';

// ── The existing chain ──────────────────────────────────────────────────────

const validators = Array.from({ length: 4 }, () => generateKeyPairSync('ed25519'));
const hashOf = (content) => createHash('sha256').update(JSON.stringify(content)).digest();

const chain = [];
const appendBlock = (transfer) => {
  const content = { number: chain.length, previous: chain.at(-1)?.hash ?? '', transfer };
  const hash = hashOf(content);
  const signatures = validators.map(({ privateKey }) => sign(null, hash, privateKey).toString('base64'));
  chain.push({ hash: hash.toString('hex'), bytes: Buffer.from(JSON.stringify({ content, signatures })) });
};
for (let i = 0; i < 2_000; i++) appendBlock({ to: `account-${i % 3}`, amount: i });

// ── Block format adapter  ───────────────────────────────────────────────────

const format = {
  read: (block) => {
    const { content } = JSON.parse(Buffer.from(block));
    // This chain numbers its blocks from 0, and Isochron numbers them from 1.
    return { height: content.number + 1, hash: hashOf(content), parent: Buffer.from(content.previous, 'hex') };
  },
  isFinal: (blocks) => {
    const { content, signatures } = JSON.parse(Buffer.from(blocks.at(-1)));
    const isSigned = ({ publicKey }, i) =>
      verify(null, hashOf(content), publicKey, Buffer.from(signatures[i], 'base64'));
    // A block is final once more than two thirds of the validators have signed it.
    return validators.filter(isSigned).length * 3 > validators.length * 2;
  },
};

// ── A full node, and a node that trusts block 1,000 ─────────────────────────

const fullNode = await createSyncManager({ chain: 'transfers', format, link: { discover: () => [] } });
await fullNode.fill(chain.map(({ bytes }) => bytes));

const database = { height: 1_000, balances: {} };
const newNode = await createSyncManager({
  chain: 'transfers',
  format,
  after: chain[999].bytes,
  link: { discover: () => ['first'], ask: async (_peer, request) => fullNode.answer('second', request) },
  database: {
    height: () => database.height,
    apply: async (blocks) => {
      for (const { header, payload } of blocks) {
        const { to, amount } = JSON.parse(Buffer.from(payload)).content.transfer;
        database.balances[to] = (database.balances[to] ?? 0) + amount;
        database.height = header.height;
      }
    },
  },
});
await newNode.startSync();
process.stdout.write(`${database.height} blocks, ${JSON.stringify(database.balances)}\n`);

appendBlock({ to: 'account-0', amount: 5 });
await fullNode.fill([chain.at(-1).bytes]);
newNode.noteNewBlock({ from: 'first', block: chain.at(-1).bytes });
await newNode.startSync(2_001);
process.stdout.write(`received announced block ${newNode.block(2_001).header.height}\n`);
await Promise.all([fullNode.close(), newNode.close()]);
