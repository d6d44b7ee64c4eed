/** Repeatedly kills a process that is syncing a chain, and verifies what it leaves on disk. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BlockStore } from '../../../actors/ledger/blockStore.ts';
import { KeyValueMachine, TestChain } from '../../../ledger.ts';
import { findPayloadFault, HeaderBatch, originOf } from '../../../protocol/ledger/block.ts';
import { encodeDelta } from '../../../protocol/ledger/state.ts';
import type { SyncPeerRequest } from '../../../protocol/ledger/verbs.ts';
import { openStore } from '../../../storage/sqlite/store.ts';

const chainLength = 12_000;
/** The process is killed within this time after its first request. */
const killWithinMs = 600;
const filler = new Uint8Array(300);

/** @throws Error for a gap, a block from another chain, or a state that does not match the last block */
const verifyStore = (file: string, chain: TestChain): number => {
  const store = openStore(file);
  try {
    const blocks = new BlockStore(store, originOf(chain.chain));
    for (let next = 1; next <= blocks.height; ) {
      const headers = new HeaderBatch(blocks.headers(next, blocks.height, 500));
      const isSame = Buffer.compare(headers.bytes, chain.blocks.headers(next, blocks.height, 500)) === 0;
      const payloads = blocks.payloads(next, next + headers.count - 1, 1e9);
      if (!isSame || findPayloadFault(headers, payloads) !== undefined)
        throw new Error(`a wrong block from ${next} on`);
      next += headers.count;
    }
    const { root } = new KeyValueMachine(store);
    const { last } = blocks;
    if (last !== undefined && Buffer.compare(root, last.stateRoot) !== 0) throw new Error('a wrong state');
    return blocks.height;
  } finally {
    store.close();
  }
};

export interface KillRunResult {
  readonly kills: number;
  /** How many times the sync reached the end of the chain. */
  readonly finished: number;
}

/** Resumes from disk after each kill, and starts from scratch once the whole chain has been synced. */
export const killRepeatedly = async (
  directory: string,
  kills: number,
  random: () => number,
): Promise<KillRunResult> => {
  const chain = new TestChain().extend(chainLength, (height) =>
    encodeDelta(new Map([[`key-${height % 40}`, Uint8Array.of(...filler, height >> 8, height & 0xff)]])),
  );
  const file = join(directory, 'blocks');
  let killed = 0;
  let finished = 0;
  let previousHeight = 0;
  while (killed < kills || previousHeight > 0 || finished === 0) {
    const child = fork('test/support/cluster/ledgerSyncer.mjs', [file, chain.chain], { serialization: 'advanced' });
    const ended = once(child, 'exit');
    let reportedHeight = 0;
    child.on('message', (message: { id: number; peer: string; question: SyncPeerRequest } | { height: number }) => {
      if ('height' in message) {
        reportedHeight = message.height;
        child.kill('SIGKILL');
      } else if (child.connected) {
        child.send({ id: message.id, reply: chain.supplier.answer(message.peer, message.question) }, () => {});
      }
    });
    child.send({ validators: chain.validators });
    if (killed < kills) {
      await once(child, 'message');
      await Promise.race([sleep(killWithinMs * random()), ended]);
      child.kill('SIGKILL');
      killed++;
    }
    await ended;
    const height = verifyStore(file, chain);
    if (height < previousHeight || height < reportedHeight)
      throw new Error(`${Math.max(previousHeight, reportedHeight)} blocks became ${height}`);
    previousHeight = height;
    if (height < chainLength) continue;
    finished++;
    previousHeight = 0;
    for (const suffix of ['', '-wal', '-bulk']) rmSync(`${file}${suffix}`, { force: true });
  }
  return { kills: killed, finished };
};
