/** Tests that one more revocation costs the same at any list size, and that no shortcut can hide an entry. */
import { describe, expect, test, vi } from 'vitest';
import { isKnownValidToken, listTokens, recordToken, validTokensOf } from '../../../actors/tokens/issuedTokens.ts';
import { recordDigest, selectRevocations } from '../../../actors/tokens/revocationRepair.ts';
import { revocations } from '../../../actors/tokens/revocations.ts';
import { readVerifierState } from '../../../actors/tokens/verifierState.ts';
import { fromHex, toHex, u32Bytes } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import type { GossipDigest } from '../../../protocol/messages.ts';
import { Revocations } from '../../../protocol/tokens/mats.ts';
import { VerifierStateReplica, type VerifierStateRequest } from '../../../protocol/tokens/verifierState.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { filled, startMs, TestNode } from '../../support/cluster/testNode.ts';

const idOf = (n: number): string => n.toString(16).padStart(32, '0');
const revoke = ({ world }: TestNode, from: number, count = 1, epoch = 10): void => {
  const entries = Array.from({ length: count }, (_, n) => ({ matId: fromHex(idOf(from + n)), epoch }));
  revocations.of(world).merge(entries, epoch);
  revocations.of(world).save();
};

describe('gossip', () => {
  /** A validator whose 300 revocations have matched a peer's. `mismatch` returns the number of entries that it sends. */
  const afterMatch = () => {
    const node = new TestNode();
    revoke(node, 0, 300);
    const digestOf = (count: number, hash: number) => ({ count, setHash: filled(32, hash) }) as GossipDigest;
    recordDigest(node.world, 'validator-1', digestOf(300, 0), true);
    const mismatch = (count: number, hash = 1): number => {
      recordDigest(node.world, 'validator-1', digestOf(count, hash), false);
      return selectRevocations(node.world, 'validator-1', 10).length;
    };
    return { node, mismatch };
  };

  test('sends each change once while both lists are changing', () => {
    const { node, mismatch } = afterMatch();
    for (let n = 0; n < 20; n++) {
      revoke(node, 300 + n);
      expect(mismatch(300 + n, n + 1)).toBe(1);
    }
  });

  test('repeats the unconfirmed changes, and then the whole list, if the mismatch persists', async () => {
    const { node, mismatch } = afterMatch();
    const counts = [300, 301].map((id) => {
      revoke(node, id);
      return mismatch(300);
    });
    for (let round = 0; round < 3; round++) {
      await node.clock.advance(300);
      counts.push(mismatch(300));
    }
    expect(counts).toEqual([1, 1, 2, 302, 2]);
  });

  test('sends the whole list at once to a peer that has lost entries', () => {
    expect(afterMatch().mismatch(0)).toBe(300);
  });

  test('sends the whole list if constant changes have prevented a match for half an epoch', async () => {
    const { node, mismatch } = afterMatch();
    const counts: number[] = [];
    for (let n = 0; n < 4; n++) {
      revoke(node, 300 + n);
      counts.push(mismatch(300 + n, n + 1));
      await node.clock.advance(1_000);
    }
    expect(counts).toEqual([1, 1, 1, 304]);
  });
});

describe('an offline verifier', () => {
  const verifierOf = (change = (request: VerifierStateRequest) => request) => {
    const source = { node: new TestNode() };
    revoke(source.node, 0, 300);
    let listed = 0;
    const fetchPage = async (_to: string, request: VerifierStateRequest) => {
      const reply = readVerifierState(source.node.world, change(request));
      listed = reply.revocations.length;
      return reply;
    };
    const replica = new VerifierStateReplica({ cluster: 'lab', clock: source.node.clock, fetchPage });
    /** Refreshes the copy, and returns the number of entries that it received. */
    const refresh = () => replica.refresh().then(() => listed);
    return { source, refresh };
  };

  test('receives only the changes, until the validator restarts', async () => {
    const { source, refresh } = verifierOf();
    expect(await refresh()).toBe(300);
    revoke(source.node, 300);
    expect(await refresh()).toBe(1);
    source.node = source.node.restart();
    // A new process draws other random numbers.
    source.node.world.random.bytes(7);
    revoke(source.node, 301, 400);
    expect(await refresh()).toBe(701);
  });

  test('refuses a reply that ignores its cursors', async () => {
    const { refresh } = verifierOf(({ since: _, ...request }) => request);
    await refresh();
    await expect(refresh()).rejects.toMatchObject({ code: 'REPLY_INVALID' });
  });

  test('is sent an entry again that it could not merge', async () => {
    const { source, refresh } = verifierOf();
    revoke(source.node, 300, 1, 20);
    expect([await refresh(), await refresh()]).toEqual([301, 0]);
    revoke(source.node, 301);
    expect(await refresh()).toBe(302);
  });

  test("is not kept from an honest validator's entries by a hash or cursor that another one has copied", async () => {
    const node = new TestNode();
    revoke(node, 0, 300);
    let isForged = true;
    const fetchPage = vi.fn(async (_to: string, request: VerifierStateRequest) => ({
      ...readVerifierState(node.world, request),
      ...(isForged && { validator: 'validator-1', revocations: [] }),
    }));
    const replica = new VerifierStateReplica({ cluster: 'lab', clock: node.clock, fetchPage });
    await replica.refresh();
    isForged = false;
    await replica.refresh();
    revoke(node, 300);
    await replica.refresh();
    expect((await fetchPage.mock.results.at(-1)!.value).revocations).toHaveLength(301);
  });

  test("rejects a reply to another client's cursors", async () => {
    const { refresh } = verifierOf((request) => ({
      ...request,
      since: [{ run: '00'.repeat(8), version: 1, validator: 'v' }],
    }));
    await expect(refresh()).rejects.toMatchObject({ code: 'REPLY_INVALID' });
  });
});

test('the hash of a changing list equals that of its sorted entries, which are not sorted again for a change', () => {
  const random = createSeededRandom(1);
  const pick = (count: number): number => Math.floor(random.fraction() * count);
  const list = new Revocations(1);
  for (let step = 0; step < 120; step++) {
    const epoch = 10 + Math.floor(step / 20);
    list.merge(
      Array.from({ length: pick(4) }, () => ({ matId: fromHex(idOf(pick(60) * 7_919)), epoch: epoch - 1 + pick(3) })),
      epoch,
    );
    list.forget(epoch);
    const askedEpoch = epoch - 2 + pick(4);
    const entries = list.entries(askedEpoch);
    const expected = sha256(...entries.flatMap(([id, entryEpoch]) => [fromHex(id), u32Bytes(entryEpoch)]));
    expect([toHex(list.hash(askedEpoch)), list.count(askedEpoch)]).toEqual([toHex(expected), entries.length]);
  }
  list.hash(15);
  const listAll = vi.spyOn(list, 'entries');
  list.merge([{ matId: fromHex(idOf(1)), epoch: 15 }], 15);
  list.hash(15);
  expect(listAll).not.toHaveBeenCalled();
});

test('a request visits only the tokens that it returns', async () => {
  const { world } = new TestNode();
  const visited = new Set<number>();
  for (let n = 0; n < 300; n++) {
    recordToken(world, {
      matId: idOf(n),
      devicePseudonym: idOf(n).slice(8),
      issuers: [],
      epoch: 10,
      region: 'default',
      issuedAtMs: startMs,
      get ttlMs() {
        visited.add(n);
        return 5_000;
      },
    });
  }
  const { last } = await listTokens(world, {});
  visited.clear();
  expect(isKnownValidToken(world, idOf(7))).toBe(true);
  expect(validTokensOf(world, { pseudonyms: [idOf(8).slice(8)] })).toHaveLength(1);
  expect((await listTokens(world, { after: last - 1 })).tokens).toHaveLength(1);
  expect([...visited]).toEqual([7, 8, 299]);
});
