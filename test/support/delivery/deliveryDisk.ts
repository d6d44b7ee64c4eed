/** A standalone validator that stores deliveries on disk, without a cluster. */

import { join } from 'node:path';
import { registerClient } from '../../../actors/delivery/clients.ts';
import { openServerContext } from '../../../actors/delivery/serverContext.ts';
import { handlers } from '../../../actors/delivery/service.ts';
import { backUpIfDue } from '../../../actors/delivery/storage/backups.ts';
import { deliveryCommands } from '../../../actors/delivery/storage/commands.ts';
import { deliverySchema, deliveryTablesName } from '../../../actors/delivery/storage/schema.ts';
import { nodeMetrics } from '../../../actors/metricsTable.ts';
import type { NodeActorWorld } from '../../../actors/world.ts';
import { createNodeIdentity } from '../../../actors/world.ts';
import { Dealer, type DealerOptions } from '../../../client/delivery/index.ts';
import { createClock, createMetrics } from '../../../index.ts';
import { fromBase64, toBase64, toHex, utf8 } from '../../../protocol/bytes.ts';
import { createKeyAgreement } from '../../../protocol/crypto.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { sealSecret } from '../../../protocol/delivery/reshare.ts';
import { approvalSigningInput, openShare } from '../../../protocol/delivery/seal.ts';
import { combineShares, readShare, splitSecret } from '../../../protocol/delivery/share.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import { verifyAdminProof } from '../../../protocol/membership/verify.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { CommandRegistry } from '../../../storage/replicatedTables/commands.ts';
import { openBackups } from '../../../storage/sqlite/backups.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import type { SqlValue, Tables } from '../../../storage/store.ts';
import { wrongClock } from '../faults/clocks.ts';

const system = nkeyOf(new Uint8Array(32).fill(3));
const admin = nkeyOf(new Uint8Array(32).fill(4));
const proofFields = { clusterId: 'lab', peerId: admin.publicKey, validFromNs: 0n, validToNs: 9n * 10n ** 18n };
/** The administrator proof, in the form used in a membership. */
const proof = signAdminProof(proofFields, nkeySigner(system.seed));
const adminProof = verifyAdminProof(proof, { systemKey: system.publicKey });

const random = createRandom();
const curve = openCurve();

/** Creates a validator in the given directory. Tests can change its wall clock. */
export const createDiskValidator = (dir: string, kexSecret = random.bytes(32), store = createMemoryStore()) => {
  const clock = wrongClock(createClock(), 0);
  const { publicKey: kexKey } = createKeyAgreement(kexSecret);
  const memberSeed = nkeyOf(random.bytes(32)).seed;
  const identityFields = {
    name: 'validator-1',
    cluster: 'lab',
    role: 'validator',
    mac: random.bytes(6),
    rank: 1,
  } as const;
  const world = {
    clock,
    random,
    store,
    log: silentLog,
    memory: new MemoStore(),
    metrics: createMetrics(nodeMetrics),
    backups: openBackups(join(dir, 'backups'), clock),
    identity: createNodeIdentity({ ...identityFields, memberSeed, kexSecret: toHex(kexSecret) }),
    facts: {
      get: () => ({ byName: () => ({ kexKey }), adminProof, settings: { parameters: { onlySealedSecrets: false } } }),
    },
    config: { systemKey: system.publicKey },
  } as unknown as NodeActorWorld;
  const file = join(dir, `${deliveryTablesName}.sqlite`);
  const tables = openTables(file, { clock, schema: deliverySchema });
  const book = new CommandRegistry(deliveryCommands('lab', system.publicKey));
  // The proxy checks that every write is a command of the replicated log.
  const checkedTables = new Proxy(tables, {
    get: (_, name: keyof Tables) => {
      if (name !== 'change') return (tables[name] as () => unknown).bind(tables);
      return (sql: string, ...cells: SqlValue[]) => {
        const command = book.findBySql(sql, cells);
        return tables.change(command.sql, ...command.cells);
      };
    },
  });
  const openServer = () => openServerContext(world, checkedTables);
  /** The secret keys of each registered holder, newest first. */
  const secrets = new Map<string, Uint8Array[]>();
  const registerHolder = async (clientId: string, replace = false, publicKeyOverride?: Uint8Array) => {
    const secret = random.bytes(32);
    const publicKey = publicKeyOverride ?? curve.publicKey(secret);
    secrets.set(clientId, [secret, ...(secrets.get(clientId) ?? [])]);
    const { records } = await openServer();
    // The key is replaced as if an administrator had approved it. Other tests cover the signatures.
    if (replace)
      await tables.write(() => records.putClient({ clientId, publicKey, isApproved: true }, Math.floor(clock.now())));
    else await registerClient(await openServer(), { client_id: clientId, public_key: toBase64(publicKey) });
  };
  /**
   * Replaces a key with an approval, as `isochron delivery register --replace` does on the administrator's workstation.
   */
  const approve = async (clientId: string, publicKey: Uint8Array): Promise<void> => {
    const server = await openServer();
    const replaced = server.records.findClient(clientId)?.publicKey ?? new Uint8Array();
    const signed = approvalSigningInput('lab', clientId, publicKey, replaced, fromBase64(server.approvals.challenge));
    const approval = { signature: toBase64(nkeySigner(admin.seed).sign(signed)), admin_proof: proof };
    await registerClient(server, { client_id: clientId, public_key: toBase64(publicKey), replace: true, approval });
  };
  /** Creates a dealer, as on the administrator's workstation. */
  const dealer = (ask: DealerOptions['ask'], options: Partial<DealerOptions> = {}): Dealer =>
    new Dealer({
      ask,
      cluster: 'lab',
      systemKey: system.publicKey,
      signer: nkeySigner(admin.seed),
      adminProof: proof,
      clock,
      random,
      ...options,
    });
  const share = async (
    secret: string,
    to = ['alice', 'bob'],
    threshold = 2,
    options: Partial<DealerOptions> = {},
  ): Promise<string> => {
    const server = await openServer();
    const ask: DealerOptions['ask'] = async (verb, message) => handlers[verb](server, message as never) as never;
    return (await dealer(ask, { adminProof: undefined, ...options }).share(utf8(secret), threshold, to)).backupId;
  };
  /** Stores a backup in the legacy format, in which each share is encrypted with a key that the validator holds. */
  const shareAsBefore = async (secret: string, to = ['alice', 'bob'], threshold = 2): Promise<string> => {
    const { keys, records } = await openServer();
    const bytes = (length: number) => random.bytes(length);
    const { points, sealed, values } = sealSecret(utf8(secret), to.length, threshold, bytes);
    const shares = await splitSecret(utf8(secret), to.length, threshold, bytes, values);
    const { backupId } = shares[0]!;
    await tables.write(() => {
      records.addBackup(backupId, threshold, to.length, 1);
      for (const [index, clientId] of to.entries()) {
        const deliveryId = toHex(random.bytes(16));
        const shareUnderDiskKey = keys.encrypt(shares[index]!.bytes, deliveryId);
        records.add(
          { deliveryId, clientId, backupId, share: index + 1, shareUnderDiskKey },
          1,
          Math.floor(clock.now()) + 1e9,
        );
      }
      tables.change('INSERT INTO dealing VALUES (?, ?, ?)', backupId, points, sealed);
    });
    return backupId;
  };
  /** Reconstructs a secret from the stored shares and their holders' keys. */
  const secretOf = async (backupId: string, holderKeys = secrets): Promise<string> => {
    const { keys, records } = await openServer();
    const shares = records.list({ backupId }, 9).map((delivery): Uint8Array => {
      if (delivery.shareUnderDiskKey !== null) return keys.decrypt(delivery.shareUnderDiskKey, delivery.deliveryId);
      const context = { ...delivery, timestamp: delivery.sealedAt! };
      for (const secret of holderKeys.get(delivery.clientId)!)
        try {
          return openShare(curve, secret, delivery.encryptedShare!, context);
        } catch {}
      throw new Error(`no key opens the share of ${delivery.clientId}`);
    });
    return new TextDecoder().decode(await combineShares(shares.map(readShare)));
  };
  const daily = async (): Promise<string> => {
    await backUpIfDue(await openServer());
    return world
      .backups!.names()
      .filter((name) => !name.includes('before'))
      .at(-1)!;
  };
  return {
    admin,
    approve,
    dealer,
    proof,
    system,
    clock,
    daily,
    desk: openServer,
    dir,
    file,
    keep: registerHolder,
    kexSecret,
    secretOf,
    secrets,
    share,
    shareAsBefore,
    store,
    tables,
    world,
  };
};
