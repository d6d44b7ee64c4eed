/** Secrets that are uploaded in parts are stored completely or not at all, and only exactly as they were signed. */
import { expect, test } from 'vitest';
import { handlers, runMaintenance } from '../../../actors/delivery/service.ts';
import { Dealer, type DealerOptions, DeliveryClient } from '../../../client/delivery/index.ts';
import { toBase64 } from '../../../protocol/bytes.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { secretBytesMax } from '../../../protocol/delivery/limits.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import type { VerbRequest } from '../../../protocol/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createDiskValidator } from '../../support/delivery/deliveryDisk.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const random = createRandom();
type Deposit = VerbRequest<'delivery.deposit'>;

/** A validator with holders, and an administrator whose parts can be modified in transit. */
const start = async (holders: number) => {
  const validator = createDiskValidator(temporaryDirectory());
  const names = Array.from({ length: holders }, (_, at) => `holder-${at}`);
  for (const name of names) await validator.approve(name, openCurve().publicKey(random.bytes(32)));
  const desk = await validator.desk();
  const sizes: number[] = [];
  let change = (part: Deposit): Deposit => part;
  const ask: DealerOptions['ask'] = async (verb, message) => {
    sizes.push(JSON.stringify(message).length);
    const sent = verb === 'delivery.deposit' ? change(message as Deposit) : message;
    return handlers[verb](desk, sent as never) as never;
  };
  const dealer = validator.dealer(ask);
  const tamperWith = (next: typeof change): void => {
    change = next;
  };
  return { ...validator, changing: tamperWith, dealer, desk, names, sizes };
};

test('a secret that needs several messages is stored only when its last part arrives', { tags: 'slow' }, async () => {
  const { changing: tamperWith, clock, dealer, desk, names, sizes, tables } = await start(12);
  const secret = random.bytes(secretBytesMax);
  tamperWith((part) => {
    if (part.from > 5) throw new Error('the connection is lost');
    return part;
  });
  await expect(dealer.share(secret, 7, names)).rejects.toThrow('the connection is lost');
  expect(desk.records.counts().PENDING).toBe(0);
  clock.aheadMs = 2 * 3_600_000;
  await runMaintenance(desk);
  expect(tables.row('SELECT count(*) FROM arriving')).toEqual([0]);
  tamperWith((part) => part);
  const { backupId } = await dealer.share(secret, 7, names);
  expect([desk.records.counts().PENDING, desk.records.hasBackup(backupId)]).toEqual([12, true]);
  expect(Math.max(...sizes)).toBeLessThan(1_000_000);
  tables.close();
});

test('parts that do not match the signed manifest are rejected, and a repeated part is ignored', async () => {
  const { changing: tamperWith, dealer, desk, names, tables } = await start(3);
  const share = () => dealer.share(random.bytes(32), 2, names);
  tamperWith((part) => ({ ...part, shares: part.shares.toReversed() }));
  await expect(share()).rejects.toThrow('share 1 does not match the signed manifest');
  tamperWith((part) => ({ ...part, backup_id: '00'.repeat(16) }));
  await expect(share()).rejects.toThrow('belongs to another secret');
  tamperWith(({ manifest, ...part }) => {
    const payload = toBase64(new Uint8Array([...Buffer.from(manifest!.payload, 'base64'), 32]));
    return { ...part, manifest: { ...manifest!, payload } };
  });
  await expect(share()).rejects.toThrow('its signature is invalid');
  const parts: Deposit[] = [];
  tamperWith((part) => {
    parts.push(part);
    return part;
  });
  await share();
  expect(await handlers['delivery.deposit'](desk, parts[0]!)).toEqual({ missing: 0 });
  expect(desk.records.counts().PENDING).toBe(3);
  tables.close();
});

test('if only signed keys are accepted, a validator cannot substitute a key by omitting the signature', async () => {
  const { admin, proof, system, clock, desk, names, tables } = await start(2);
  const ask = (async (verb: 'delivery.keys', message: never) => {
    const reply = await handlers[verb](desk, message);
    if (verb !== 'delivery.keys') return reply;
    const public_key = toBase64(openCurve().publicKey(random.bytes(32)));
    return { clients: reply.clients.map(({ client_id }) => ({ client_id, public_key, approved: true })) };
  }) as DealerOptions['ask'];
  const options = { ask, clock, random, cluster: 'lab', systemKey: system.publicKey, adminProof: proof };
  for (const careful of [{ onlySigned: true }, { believes: async () => false }]) {
    const dealer = new Dealer({ ...options, signer: nkeySigner(admin.seed), ...careful });
    await expect(dealer.share(random.bytes(32), 2, names)).rejects.toMatchObject({ code: 'APPROVAL_NEEDED' });
  }
  tables.close();
});

test('a signing failure rejects the whole batch without an unhandled rejection', async () => {
  const { approve, dealer, desk, names, tables } = await start(1);
  const secret = random.bytes(32);
  await approve('alice', openCurve().publicKey(secret));
  const to = ['alice', ...names];
  const ids = [await dealer.share(secret, 2, to), await dealer.share(secret, 2, to)].map(({ backupId }) => backupId);
  const signAside = async () => {
    throw new Error('nothing signs');
  };
  const keys = { signingKey: { ...desk.keys.signingKey, signAside } } as never;
  const transport = {
    requestBatch: (message: object) => handlers['delivery.batch']({ ...desk, keys }, message as never),
  } as never;
  const client = new DeliveryClient({ key: { clientId: 'alice', cluster: 'lab', secret, validators: [] }, transport });
  // The test runner fails this file if one of the replies causes an unhandled rejection.
  await expect(client.requestAll(ids)).rejects.toThrow('nothing signs');
  tables.close();
});
