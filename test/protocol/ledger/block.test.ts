/** Tests blocks, certificates, proofs and snapshots against the published vectors and invalid input. */
import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { KnownSets } from '../../../actors/ledger/validatorSets.ts';
import { type FrozenState, KeyValueMachine, TestChain } from '../../../ledger.ts';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import {
  blockHash,
  decodeBlock,
  encodeBlock,
  encodeHeader,
  findHeaderChainFault,
  findPayloadFault,
  HeaderBatch,
  headerAt,
  originOf,
} from '../../../protocol/ledger/block.ts';
import {
  type CommitProof,
  certify,
  decodeProven,
  decodeSetChanges,
  encodeProven,
  findProofFault,
  ValidatorSet,
  votedBytes,
} from '../../../protocol/ledger/certificate.ts';
import {
  decodeChunk,
  decodeDelta,
  encodeChunk,
  encodeDelta,
  isChunkValid,
  KeyValueState,
  type StateDelta,
} from '../../../protocol/ledger/state.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';

describe('docs/vectors.json', () => {
  const vectors = [...JSON.parse(readFileSync(new URL('../../../docs/vectors.json', import.meta.url), 'utf8'))];
  const [state, block] = ['ledger_state', 'ledger_block'].map((kind) => vectors.find(({ vector }) => vector === kind));

  test('the state root matches the vector', () => {
    const entries = new Map(Object.entries<string>(state.entries).map(([key, value]) => [key, fromHex(value)]));
    const rebuilt = new KeyValueState();
    rebuilt.apply(entries);
    expect([toHex(encodeDelta(entries)), toHex(rebuilt.root)]).toEqual([state.payload, state.state_root]);
  });

  test('the block hash matches the vector, and its proof is valid', () => {
    const { chain, seeds, proof } = block;
    const keys = seeds.map((seed: string) => ({ key: createSigner(fromHex(seed)).publicKey, power: 1 }));
    const set = new ValidatorSet(0, keys);
    const { header } = decodeBlock(fromHex(block.header + block.payload));
    expect([toHex(originOf(chain)), toHex(set.hash), toHex(blockHash(header))]).toEqual([
      block.parent,
      block.next_set,
      block.hash,
    ]);
    const proven = decodeProven(fromHex(block.header + proof));
    expect(toHex(encodeProven(proven))).toBe(block.header + proof);
    expect(findProofFault(chain, proven, () => set)).toBeUndefined();
  });
});

describe('a commit proof', () => {
  const chain = new TestChain().extend(3);
  const { header, proof } = chain.proven();
  const child = chain.proven(header, 'consecutive').proof as Extract<CommitProof, { kind: 'consecutive' }>;
  const faultOf = (changed: CommitProof, of = header, name = 'test') =>
    findProofFault(name, { header: of, proof: changed }, chain.sets.lookup);
  const double = proof as Extract<CommitProof, { kind: 'double' }>;

  test('is valid in both forms', () => {
    expect([faultOf(double), faultOf(child)]).toEqual([undefined, undefined]);
  });

  test('is invalid if one certificate is used for both phases', () => {
    expect(faultOf({ ...double, committed: double.prepared })).toBe('wrong_phase');
  });

  test('needs certificates of consecutive views', () => {
    const later = { ...child.child, view: child.child.view + 1 };
    const childPrepared = chain.certificate(later, 'prepare');
    expect(faultOf({ ...child, child: later, childPrepared })).toBe('not_consecutive');
  });

  test('needs more than two thirds of the validators', () => {
    const few = {
      kind: 'double',
      prepared: double.prepared,
      committed: chain.certificate(header, 'commit', [0, 1]),
    } as const;
    expect(faultOf(few)).toBe('no_quorum');
  });

  test('is valid for only one block of one chain', () => {
    expect(faultOf(double, { ...header, timeMs: 1 })).toBe('wrong_block');
    expect(faultOf(double, header, 'other')).toBe('bad_signature');
  });

  test('is rejected for an unknown validator set, however large its number', () => {
    const unknown = { ...header, set: 0xffff_ffff };
    const votes = (phase: 'prepare' | 'commit') => {
      const ballot = { phase, set: unknown.set, view: unknown.view, height: unknown.height, block: blockHash(unknown) };
      return certify(ballot, [], chain.sets.newest);
    };
    expect(faultOf({ kind: 'double', prepared: votes('prepare'), committed: votes('commit') }, unknown)).toBe(
      'unknown_set',
    );
  });

  test('counts a validator once, however often it votes', () => {
    const set = new ValidatorSet(0, [...chain.validators].slice(0, 3));
    const ballot = { phase: 'prepare', set: 0, view: 1, height: 1, block: new Uint8Array(32) } as const;
    const vote = { ballot, voter: 1, signature: new Uint8Array(64) };
    expect(certify(ballot, [vote, vote, vote], set).signatures).toHaveLength(1);
    expect(votedBytes('a', ballot)).not.toEqual(votedBytes('b', ballot));
  });
});

describe('a range of headers', () => {
  const chain = new TestChain().extend(5).changeValidators(3).extend(5);
  const { blocks, sets } = chain;
  const bytes = blocks.headers(1, 11, 100);
  const end = { height: 11, hash: blockHash(blocks.last ?? headerAt(bytes)) };
  const faultIn = (change: (copy: Uint8Array) => void) => {
    const copy = bytes.slice();
    change(copy);
    return findHeaderChainFault(new HeaderBatch(copy), end, sets.lookup);
  };

  test('is final if it ends in a proven block, even across a validator set change', () => {
    expect(faultIn(() => {})).toBeUndefined();
  });

  test('reports the height at which it was modified', () => {
    fc.assert(
      fc.property(fc.nat(bytes.length - 1), fc.integer({ min: 1, max: 255 }), (at, flip) => {
        const fault = faultIn((copy) => {
          copy[at] = (copy[at] ?? 0) ^ flip;
        });
        expect(fault).toEqual({ reason: 'wrong_hash', height: Math.floor(at / 164) + 1 });
      }),
      { numRuns: 50 },
    );
  });

  test('matches only its own payloads, and reports the height of a wrong one', () => {
    const payloads = blocks.payloads(1, 11, 1e6);
    const row = new HeaderBatch(bytes);
    expect(findPayloadFault(row, payloads)).toBeUndefined();
    expect(findPayloadFault(row, payloads.subarray(0, 40))).toMatchObject({ reason: 'wrong_length' });
    const changed = payloads.slice();
    changed[0] = 0;
    expect(findPayloadFault(row, changed)).toEqual({ reason: 'wrong_payload', height: 1 });
  });

  test('proves its validator set change to a node that knows only the first set', () => {
    const [change] = decodeSetChanges(sets.after(0));
    expect(change?.proven.header.height).toBe(6);
    expect(change?.set.validators).toHaveLength(3);
  });
});

describe('a state', () => {
  const entry = fc.tuple(fc.stringMatching(/^[a-z]{1,6}$/), fc.uint8Array({ maxLength: 20 }));
  const stateOf = (entries: readonly (readonly [string, Uint8Array])[]) => {
    const state = new KeyValueState();
    state.apply(new Map(entries));
    return state;
  };

  test('has the same root for the same entries, and can undo a delta', () => {
    fc.assert(
      fc.property(fc.array(entry), fc.array(entry), (before, after) => {
        const state = stateOf(before);
        const copy = new KeyValueState(state);
        const { root } = state;
        const undo = state.apply(decodeDelta(encodeDelta(new Map(after))));
        expect(toHex(state.root)).toBe(toHex(stateOf([...before, ...after]).root));
        expect(toHex(copy.root)).toBe(toHex(root));
        state.apply(undo);
        expect(toHex(state.root)).toBe(toHex(root));
      }),
      { numRuns: 50 },
    );
  });

  test('splits into independently verifiable chunks that add up to the whole', () => {
    const state = stateOf(Array.from({ length: 2_000 }, (_, i) => [`key-${i}`, new Uint8Array(50)] as const));
    const copy = new KeyValueState();
    let chunks = 0;
    for (let bucket = 0; bucket < 1_024; chunks++) {
      const chunk = decodeChunk(encodeChunk(state.chunk(bucket, 20_000)));
      expect(isChunkValid(state.root, chunk)).toBe(true);
      expect(isChunkValid(state.root, { ...chunk, entries: new Map([...chunk.entries].slice(1)) })).toBe(false);
      copy.apply(chunk.entries);
      bucket += chunk.bucketCount;
    }
    expect(chunks).toBeGreaterThan(4);
    expect(copy.root).toEqual(state.root);
  });
});

describe('a large state', () => {
  const value = fc.constantFrom(3, 9_000, 30_000, 500_000).map((length) => new Uint8Array(length).fill(length % 251));
  const delta = fc
    .array(fc.tuple(fc.stringMatching(/^[a-z]$/), fc.option(value, { freq: 4 })), { minLength: 1, maxLength: 8 })
    .map((entries) => new Map(entries));
  const steps = fc.array(fc.tuple(delta, fc.constantFrom('stored', 'failed', 'reopened', 'frozen')), { minLength: 8 });
  const isWhole = (frozen: FrozenState, root: Uint8Array): boolean => {
    for (let bucket = 0; bucket < 1_024; ) {
      const chunk = frozen.chunk(bucket, 1e6);
      if (!isChunkValid(root, chunk)) return false;
      bucket += chunk.bucketCount;
    }
    return true;
  };

  test('matches the in-memory state across failed writes, reopening and snapshots', { tags: 'slow' }, () => {
    const play = (all: readonly (readonly [StateDelta, string])[]): void => {
      const store = createMemoryStore();
      const expected = new KeyValueState();
      let machine = new KeyValueMachine(store);
      // This exceeds the size up to which the whole state stays in memory.
      const large = new Map(Array.from({ length: 10 }, (_, i) => [`key-${i}`, new Uint8Array(500_000)] as const));
      const frozen: (readonly [FrozenState, Uint8Array])[] = [];
      for (const [change, fate] of [[large, 'stored'] as const, ...all]) {
        if (fate === 'frozen') frozen.push([machine.freeze(), machine.root]);
        const undo = machine.apply(encodeDelta(change));
        const entries = machine.takeChanges();
        if (fate === 'failed') undo();
        else {
          store.putAll(entries);
          expected.apply(change);
        }
        if (fate === 'reopened') {
          frozen.length = 0;
          machine = new KeyValueMachine(store);
        }
        expect(toHex(machine.root)).toBe(toHex(expected.root));
      }
      expect(expected.keys().filter((key) => machine.get(key)?.length !== expected.get(key)?.length)).toEqual([]);
      expect(frozen.every(([one, root]) => isWhole(one, root))).toBe(true);
    };
    fc.assert(fc.property(steps, play), { numRuns: 5 });
  });

  test('is written to disk during a restore, whatever the size of its values', { tags: 'slow' }, () => {
    const source = new KeyValueState();
    source.apply(new Map(Array.from({ length: 20_000 }, (_, i) => [`k${i}`, new Uint8Array(1_000)])));
    const store = createMemoryStore();
    const machine = new KeyValueMachine(store);
    machine.restore(Array.from({ length: 16 }, (_, i) => source.chunk(64 * i, 1e9, 64)));
    expect(toHex(machine.root)).toBe(toHex(source.root));
    expect(store.keys('ledger.piece.').length).toBeGreaterThan(1_000);
    store.putAll(machine.takeChanges());
    expect(toHex(new KeyValueMachine(store).root)).toBe(toHex(source.root));
  });

  test('writes little more per block than the block changes', () => {
    const machine = new KeyValueMachine(createMemoryStore());
    machine.apply(encodeDelta(new Map(Array.from({ length: 300 }, (_, i) => [`k${i}`, new Uint8Array(20_000)]))));
    machine.takeChanges();
    machine.apply(encodeDelta(new Map([['small', Uint8Array.of(1)]])));
    const written = Object.values(machine.takeChanges()).map((entry) =>
      entry instanceof Uint8Array ? entry.length : 0,
    );
    expect(Math.max(...written)).toBeLessThan(1_000);
  });
});

test('a block round-trips, and is rejected if its payload was changed', () => {
  const chain = new TestChain().extend(1);
  const bytes = encodeBlock({ header: chain.blocks.last ?? expect.fail(), payload: chain.blocks.payloads(1, 1, 0) });
  expect(encodeHeader(decodeBlock(bytes).header)).toEqual(bytes.slice(0, 164));
  expect(() => decodeBlock(bytes.with(bytes.length - 1, 255))).toThrow(
    'payload at byte 164: its hash does not match the payload_root',
  );
  expect(() => decodeBlock(bytes.subarray(0, 100))).toThrow('the input ends');
});

test('a validator with a new key discards the sets derived from its provisional first set', () => {
  const chain = new TestChain().extend(3).changeValidators(4);
  const { validators } = chain;
  const header = chain.blocks.last!;
  const [prepared, committed] = (['prepare', 'commit'] as const).map((phase) =>
    chain.certificate(header, phase, [0, 1, 2]),
  );
  const proof = { kind: 'double', prepared: prepared!, committed: committed! } as const;
  const store = createMemoryStore();
  const renewed = { key: createSigner(new Uint8Array(32).fill(9)).publicKey, power: 1 };
  const sets = new KnownSets(store, [...validators.slice(0, 3), renewed]);
  const change = { proven: { header, proof }, set: chain.sets.newest };
  expect(sets.learn(chain.chain, change)).toBe(undefined);
  sets.begin(validators);
  for (const known of [sets, new KnownSets(store, validators)]) {
    expect(known.newest.hash).toEqual(chain.sets.lookup(0)?.hash);
    expect(known.learn(chain.chain, change)).toBe(undefined);
  }
});
