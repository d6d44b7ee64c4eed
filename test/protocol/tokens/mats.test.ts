/** Tests every reason for rejecting an admission token, and that no corrupted token is accepted. */
import { describe, expect, it } from 'vitest';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import type { Members } from '../../../protocol/membership/types.ts';
import type { MatFields } from '../../../protocol/messages.ts';
import {
  decodeToken,
  generateTokenId,
  type MatReason,
  type TokenVerifierState,
  validateToken,
} from '../../../protocol/tokens/mats.ts';
import { signMessage } from '../../../protocol/wire.ts';

const group = createSigner(new Uint8Array(32).fill(5));
const before = createSigner(new Uint8Array(32).fill(6));
const mac = (last: number): Uint8Array => fromHex(`02ff000000${last.toString(16).padStart(2, '0')}`);
const members = {
  byMac: (of: Uint8Array | string) => {
    const hex = typeof of === 'string' ? of : toHex(of);
    if (hex === '020100000001') return { role: 'device' };
    return hex === toHex(mac(1)) || hex === toHex(mac(2)) ? { role: 'validator' } : undefined;
  },
} as unknown as Pick<Members, 'byMac'>;

const nowMs = 1_763_541_040_000;
const genesisMs = 1_763_541_030_000;
const idIn = (cluster: Partial<Pick<TokenVerifierState, 'clusterId' | 'genesisMs'>>): Uint8Array =>
  generateTokenId({ clusterId: 'lab', genesisMs, ...cluster }, (length) => new Uint8Array(length).fill(0x90));
const fields: MatFields = {
  type: 'mat',
  issuers: [mac(1)],
  devicePseudonym: fromHex('80'.repeat(12)),
  epoch: 7,
  ttlMs: 30_000,
  region: 'default',
  matId: idIn({}),
  issuedAtMs: nowMs - 1_000,
};
const view: TokenVerifierState = {
  clusterId: 'lab',
  genesisMs,
  members,
  groupKeys: [group.publicKey, before.publicKey],
  threshold: 1,
  nowMs,
  toleratedEpochs: [6, 7, 8],
  region: 'default',
  isRevoked: () => false,
  isStale: false,
};

const resultOf = (change: Partial<MatFields>, seen: Partial<TokenVerifierState> = {}, signer = group): MatReason =>
  validateToken(decodeToken(signMessage({ ...fields, ...change }, 'lab', signer.sign)), { ...view, ...seen });

describe('a token', () => {
  it('is accepted if it is signed with the current or the previous group key', () => {
    expect(resultOf({})).toBe('ok');
    expect(resultOf({}, {}, before)).toBe('ok');
    expect(resultOf({ issuers: [mac(1), mac(2)] }, { threshold: 2 })).toBe('ok');
  });

  it.each<readonly [MatReason, Partial<MatFields>, Partial<TokenVerifierState>]>([
    ['wrong_cluster', { matId: idIn({ clusterId: 'field' }) }, { groupKeys: [before.publicKey] }],
    ['wrong_cluster', { matId: idIn({ genesisMs: genesisMs - 1 }) }, { groupKeys: [before.publicKey] }],
    ['unknown_issuer', { issuers: [mac(9)] }, {}],
    ['unknown_issuer', { issuers: [mac(1), mac(9)] }, { groupKeys: [before.publicKey] }],
    ['unknown_issuer', { issuers: [fromHex('020100000001')] }, {}],
    ['bad_signature', {}, { groupKeys: [before.publicKey] }],
    ['too_few_issuers', {}, { threshold: 2 }],
    ['too_few_issuers', { issuers: [] }, {}],
    ['expired', { issuedAtMs: nowMs - 30_001 }, {}],
    ['expired', { issuedAtMs: nowMs - 90_000, epoch: 4 }, {}],
    ['expired', { issuedAtMs: nowMs + 60_000 }, {}],
    ['epoch', { epoch: 5 }, {}],
    ['epoch', { epoch: 9 }, {}],
    ['region', { region: 'elsewhere' }, {}],
    ['revoked', {}, { isRevoked: ({ matId }) => toHex(matId) === toHex(idIn({})) }],
    ['stale_view', {}, { isStale: true }],
    ['stale_view', { epoch: 5, issuedAtMs: 0 }, { toleratedEpochs: [] }],
  ])('is rejected as %s', (reason, change, seen) => {
    expect(resultOf(change, seen)).toBe(reason);
  });

  it('with a valid signature is accepted even without the cluster prefix in its ID', () => {
    expect(resultOf({ matId: fromHex('00'.repeat(16)) })).toBe('ok');
  });

  it('is malformed if its bytes do not encode a token', () => {
    const token = signMessage(fields, 'lab', group.sign);
    expect(validateToken(decodeToken(token.subarray(1)), view)).toBe('malformed');
    expect(validateToken(decodeToken(new Uint8Array()), view)).toBe('malformed');
    const other = { type: 'coordinator', clusterHead: mac(1), term: 1 } as const;
    expect(validateToken(decodeToken(signMessage(other, 'lab', group.sign)), view)).toBe('malformed');
  });

  it('is rejected if any bit is changed', () => {
    const token = signMessage(fields, 'lab', group.sign);
    for (let bit = 0; bit < token.length * 8; bit++) {
      const damaged = token.slice();
      damaged[bit >> 3] = (damaged[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      expect(validateToken(decodeToken(damaged), view)).not.toBe('ok');
    }
  });
});
