/** Re-derives every test vector of docs/wire.md, the specification for implementations in other languages. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { publicKeyToLine } from '../../client/delivery/key.ts';
import { concatBytes, fromBase64, fromHex, toHex, utf8 } from '../../protocol/bytes.ts';
import { createKeyAgreement, createSigner, ed25519Public, sha256 } from '../../protocol/crypto.ts';
import { nodeCurve, openCurve } from '../../protocol/delivery/curve.ts';
import { confirmationProof, openShare, requestSigningInput, sealShare } from '../../protocol/delivery/seal.ts';
import { combineShares, readShare, shareFromText, shareToWords } from '../../protocol/delivery/share.ts';
import { computeTokenRequestProof, deriveFeatureKeys, pseudonymOf } from '../../protocol/identity/featureKeys.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import { openSecrets, sealSecrets } from '../../protocol/identity/keyTransport.ts';
import { openSealed } from '../../protocol/identity/seal.ts';
import { envelopeSchema, preAuthEncoding, signEnvelope } from '../../protocol/membership/envelope.ts';
import { adminProofSchema, membershipPayloadType } from '../../protocol/membership/types.ts';
import { verifyAdminProof, verifySnapshot } from '../../protocol/membership/verify.ts';
import {
  type BeaconFields,
  messageTypes,
  type RadioMessage,
  type Revocation,
  rankOf,
  roundOf,
  TermError,
  termOf,
} from '../../protocol/messages.ts';
import { decodeNkeyPublic, decodeNkeySeed, nkeySigner } from '../../protocol/nkeys.ts';
import {
  FeatureConfigError,
  featureConfigDigest,
  pilotTimes,
  selectSubcarriers,
} from '../../protocol/time/featureConfig.ts';
import { WireError } from '../../protocol/tlv.ts';
import { dealGroupKey, parseGroupShare } from '../../protocol/tokens/groupKey.ts';
import { generateTokenId, revocationsHash } from '../../protocol/tokens/mats.ts';
import { decodeMessage, signedBytes, signMessage, verifyMessage } from '../../protocol/wire.ts';
import { nobleCurve } from '../support/protocol/nobleCurve.ts';
import { fieldsOf, hex, messageOf, u } from '../support/protocol/wireFields.ts';

const vectors = JSON.parse(readFileSync(new URL('../../docs/vectors.json', import.meta.url), 'utf8')) as {
  vector: string;
}[];
const vectorsOf = (kind: string) => vectors.filter(({ vector }) => vector === kind);

const checked = new Set(['message', 'ledger_block', 'ledger_state']);

/** Defines a test for each vector of one kind. */
const check = <Shape extends z.ZodRawShape>(kind: string, shape: Shape) => {
  checked.add(kind);
  return (run: (vector: z.output<z.ZodObject<Shape>>) => unknown): void =>
    it.each(vectorsOf(kind).map((vector) => z.object(shape).parse(vector)))(
      `${kind} %#`,
      (vector) => run(vector) as undefined,
    );
};

const withoutSignature = ({ signature: _signature, bytes: _bytes, ...fields }: RadioMessage): object => fields;

const messageVector = z.object({
  type: z.string(),
  cluster_id: z.string(),
  seed: hex,
  fields: z.unknown(),
  bytes: z.string(),
});

describe('docs/vectors.json', () => {
  it.each(vectorsOf('message').map((vector) => messageVector.parse(vector)))('message: $type', (vector) => {
    const fields = messageOf(vector.type, vector.fields);
    const signer = createSigner(vector.seed);
    expect(toHex(signMessage(fields, vector.cluster_id, signer.sign))).toBe(vector.bytes);
    const message = decodeMessage(fromHex(vector.bytes));
    expect(withoutSignature(message)).toEqual(fields);
    expect(verifyMessage(message, vector.cluster_id, signer.publicKey)).toBe(true);
  });

  check('refused', { code: z.string(), field: z.string(), offset: u, bytes: hex })((vector) => {
    let refusal: unknown;
    try {
      decodeMessage(vector.bytes);
    } catch (error) {
      refusal = error;
    }
    expect(refusal).toBeInstanceOf(WireError);
    expect(refusal).toMatchObject({ code: vector.code, field: vector.field, offset: vector.offset });
  });

  check('signed_bytes', {
    name: z.string(),
    cluster_id: z.string(),
    message: hex,
    signed: z.string(),
    public_key: hex,
  })((vector) => {
    expect(toHex(signedBytes(vector.name, vector.cluster_id, vector.message.subarray(0, -64)))).toBe(vector.signed);
    expect(verifyMessage(vector.message, vector.cluster_id, vector.public_key)).toBe(true);
  });

  check('digest', { hashed: hex, digest: z.string() })((vector) => {
    expect(toHex(sha256(vector.hashed))).toBe(vector.digest);
    const beacons = vectorsOf('message').map((other) => messageVector.parse(other));
    const configs = beacons
      .filter(({ type }) => type === 'beacon')
      .map(({ fields }) => (messageOf('beacon', fields) as BeaconFields).featureConfig);
    expect(configs.map((config) => toHex(featureConfigDigest(config)))).toContain(vector.digest);
  });

  check('select_subcarriers', {
    seed: hex,
    count: u,
    total: u,
    selected: z.array(u).optional(),
    selected_sha256: z.string().optional(),
    error: z.literal(true).optional(),
  })((vector) => {
    const select = () =>
      selectSubcarriers({ subcarrierSeed: vector.seed, subcarrierCount: vector.count }, vector.total);
    if (vector.error) return expect(select).toThrow(FeatureConfigError);
    const selected = select();
    if (vector.selected) expect(selected).toEqual(vector.selected);
    else
      expect(toHex(sha256(Uint8Array.from(selected.flatMap((index) => [index >> 8, index & 0xff]))))).toBe(
        vector.selected_sha256,
      );
  });

  check('pilot_times', {
    frame_duration_ms: u,
    slots_per_frame: u,
    slots: z.array(u),
    epoch_start: u,
    delta_t: u,
    times: z.array(u).optional(),
    error: z.literal(true).optional(),
  })((vector) => {
    const plan = {
      frameDurationMs: vector.frame_duration_ms,
      slotsPerFrame: vector.slots_per_frame,
      pilotSlots: vector.slots,
    };
    const times = () => pilotTimes(plan, vector.epoch_start, vector.delta_t);
    if (vector.error) return expect(times).toThrow(FeatureConfigError);
    expect(times()).toEqual(vector.times);
  });

  check('term', { round: u, rank: u, term: u.optional(), error: z.literal(true).optional() })(
    ({ round, rank, term }) => {
      if (term === undefined) return expect(() => termOf(round, rank)).toThrow(TermError);
      expect(termOf(round, rank)).toBe(term);
      expect([roundOf(term), rankOf(term)]).toEqual([round, rank]);
    },
  );

  check('set_hash', { entries: z.array(z.unknown()), set_hash: z.string() })((vector) => {
    const revoked = vector.entries.map((one) => fieldsOf(one) as Revocation);
    const entries = revoked.map(({ matId, epoch }) => [toHex(matId), epoch] as const);
    expect(toHex(revocationsHash(entries))).toBe(vector.set_hash);
  });

  check('feature_keys', {
    link_secret: hex,
    bit_count: u,
    bits: hex,
    domain: z.string(),
    epoch: u,
    nonce: hex,
    counter: u,
    device_mac: hex,
    validator_mac: hex,
    plan_digest: hex,
    ...Object.fromEntries(['S', 'L', 'K', 'Ks', 'digest'].map((key) => [key, z.string()])),
  })((vector) => {
    const { domain, epoch, nonce, counter, device_mac: deviceMac, validator_mac: validatorMac } = vector;
    const context = { domain, epoch, nonce, counter, deviceMac, validatorMac, planDigest: vector.plan_digest };
    const keys = deriveFeatureKeys(vector.link_secret, { count: vector.bit_count, packed: vector.bits }, context);
    const { features: S, salt: L, featureKey: K, sessionKey: Ks, digest } = keys;
    expect(vector).toMatchObject({ S: toHex(S), L: toHex(L), K: toHex(K), Ks: toHex(Ks), digest: toHex(digest) });
  });

  check('mat_proof', { key: hex, epoch: u, pseudonym: hex, proof: z.string() })((vector) => {
    expect(toHex(computeTokenRequestProof(vector.key, vector.epoch, vector.pseudonym))).toBe(vector.proof);
  });

  check('mat_id', { cluster_id: z.string(), genesis_ms: u, random: hex, mat_id: z.string() })((vector) => {
    const cluster = { clusterId: vector.cluster_id, genesisMs: vector.genesis_ms };
    expect(toHex(generateTokenId(cluster, () => vector.random))).toBe(vector.mat_id);
  });

  check('sealed_keys_v2', {
    ...{ reply_secret: hex, ephemeral_secret: hex, link_secret: hex, K: hex, Ks: hex, nonce: hex },
    ...{ epoch: u, device_mac: z.string(), validator: z.string(), counter: u, channel: z.literal('test') },
    ...{ psk: hex, aad: hex, sealed: z.string() },
  })((vector) => {
    const replyKey = createKeyAgreement(vector.reply_secret);
    const secrets = [{ featureKey: vector.K, sessionKey: vector.Ks, nonce: vector.nonce }];
    const binding = { linkSecret: vector.link_secret, descriptions: [{ ...vector, deviceMac: vector.device_mac }] };
    const sealed = sealSecrets(toHex(replyKey.publicKey), secrets, binding, () => vector.ephemeral_secret);
    expect(toHex(fromBase64(sealed))).toBe(vector.sealed);
    expect(openSecrets(replyKey, sealed, binding)).toEqual(secrets);
    const info = utf8('isochron/keys/v2');
    const context = { info, aad: vector.aad, psk: { id: info, key: vector.psk } };
    expect(openSealed(fromBase64(sealed), replyKey, context)).toEqual(concatBytes(vector.K, vector.Ks, vector.nonce));
  });

  check('pseudonym', { key: hex, epoch: u, counter: u, pseudonym: z.string() })((vector) => {
    expect(toHex(pseudonymOf(vector.key, vector.epoch, vector.counter))).toBe(vector.pseudonym);
  });

  check('nkey', { seed: hex, public_key: z.string(), seed_text: z.string(), public_text: z.string() })((vector) => {
    expect(nkeyOf(vector.seed)).toEqual({ seed: vector.seed_text, publicKey: vector.public_text });
    expect(toHex(decodeNkeyPublic(vector.public_text))).toBe(vector.public_key);
    expect(decodeNkeySeed(vector.seed_text)).toEqual(vector.seed);
  });

  check('pae', { payload_type: z.string(), payload: hex, pae: z.string() })((vector) => {
    expect(toHex(preAuthEncoding(vector.payload_type, vector.payload))).toBe(vector.pae);
  });

  check('snapshot', {
    system_seed: hex,
    admin_seed: hex,
    system_key: z.string(),
    now_ms: u,
    members: z.array(z.string()),
    issued_at_ns: z.string(),
    hash: z.string(),
    envelope: envelopeSchema,
  })((vector) => {
    const { envelope, system_key: systemKey, now_ms: nowMs } = vector;
    const snapshot = verifySnapshot(envelope, { systemKey, nowMs });
    expect(snapshot.members.map(({ name }) => name)).toEqual(vector.members);
    expect(snapshot.issuedAtNs).toBe(BigInt(vector.issued_at_ns));
    expect(toHex(snapshot.hash)).toBe(vector.hash);
    expect(signEnvelope(membershipPayloadType, fromBase64(envelope.payload), createSigner(vector.admin_seed))).toEqual(
      envelope,
    );
    const proof = z
      .object({ admin_proof: envelopeSchema })
      .parse(JSON.parse(new TextDecoder().decode(fromBase64(envelope.payload)))).admin_proof;
    expect(verifyAdminProof(proof, { systemKey, nowMs }).peerId).toBe(snapshot.issuerPeerId);
    expect(adminProofSchema.parse(JSON.parse(new TextDecoder().decode(fromBase64(proof.payload)))).role).toBe('admin');
    expect(nkeySigner(nkeyOf(vector.system_seed).seed).publicKey).toEqual(decodeNkeyPublic(systemKey));
  });

  check('group_share', { seed: hex, threshold: u, validators: u, index: u, share: z.string() })(async (vector) => {
    const { seed, threshold, validators, index } = vector;
    const dealt = await dealGroupKey({ validators, threshold, random: () => seed });
    expect(toHex(dealt.shares[index - 1] ?? new Uint8Array())).toBe(vector.share);
    expect(await parseGroupShare(fromHex(vector.share))).toMatchObject({
      scheme: 'ed25519',
      threshold,
      validators,
      index,
      seed,
      groupKey: ed25519Public(seed),
    });
  });

  check('backup', {
    version: u,
    salts: z.array(hex),
    values: z.array(hex),
    secret: hex,
    backup_id: z.string(),
    first_share: hex,
  })(async (vector) => {
    const first = readShare(vector.first_share);
    expect(first).toMatchObject({ backupId: vector.backup_id, threshold: 2, total: 3, index: 1 });
    expect(first.value).toEqual(vector.values[0]);
    const commitments = vector.first_share.subarray(36, 36 + 3 * 32);
    const second = [
      Uint8Array.of(vector.version, 2, 3, 2),
      vector.salts[1] ?? first.value,
      commitments,
      vector.values[1] ?? first.value,
    ];
    expect(await combineShares([first, readShare(concatBytes(...second))])).toEqual(vector.secret);
  });

  check('share_words', { share: hex, words: z.string() })(({ share, words }) => {
    const whole = readShare(share);
    expect(shareToWords(whole)?.join(' ')).toBe(words);
    expect(shareFromText(words)).toEqual({ ...whole, bytes: new Uint8Array() });
  });

  check('public_key_line', { client_secret: hex, line: z.string() })(({ client_secret, line }) => {
    expect(publicKeyToLine(openCurve().publicKey(client_secret))).toBe(line);
  });

  check('sealed_share', {
    recipient_secret: hex,
    ephemeral_secret: hex,
    delivery_id: z.string(),
    client_id: z.string(),
    backup_id: z.string(),
    share: u,
    timestamp: u,
    text: hex,
    sealed: hex,
  })((vector) => {
    const { delivery_id: deliveryId, client_id: clientId, backup_id: backupId, share, timestamp } = vector;
    const context = { deliveryId, clientId, backupId, share, timestamp };
    for (const curve of [nodeCurve, nobleCurve, openCurve()]) {
      const recipient = curve.publicKey(vector.recipient_secret);
      const random = () => vector.ephemeral_secret.slice();
      expect(toHex(sealShare(curve, recipient, vector.text, context, random))).toBe(toHex(vector.sealed));
      expect(openShare(curve, vector.recipient_secret, vector.sealed, context)).toEqual(vector.text);
    }
  });

  check('share_request', {
    cluster: z.string(),
    client_secret: hex,
    client_id: z.string(),
    nonce: z.string(),
    timestamp: u,
    backup_id: z.string(),
    signed: z.string(),
    signature: hex,
  })((vector) => {
    const key = nodeCurve.publicKey(vector.client_secret);
    const signed = requestSigningInput(vector.cluster, 'request', vector, [vector.backup_id, key]);
    expect(toHex(signed)).toBe(vector.signed);
    expect(openCurve().verify(key, signed, vector.signature)).toBe(true);
  });

  check('share_proof', { delivery_id: z.string(), share: hex, proof: z.string() })((vector) => {
    expect(toHex(confirmationProof(vector.share, vector.delivery_id))).toBe(vector.proof);
  });

  it('has a test for every vector, and a vector for every message type', () => {
    expect(new Set(vectors.map(({ vector }) => vector))).toEqual(checked);
    const types = new Set(vectorsOf('message').map((vector) => messageVector.parse(vector).type));
    expect([...types].sort()).toEqual(Object.keys(messageTypes).sort());
  });
});
