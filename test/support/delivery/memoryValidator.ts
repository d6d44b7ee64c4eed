/** The delivery service of one validator in memory. Its clock moves only when a test sets it, so limits are exact. */
import { openServerContext } from '../../../actors/delivery/serverContext.ts';
import { handlers } from '../../../actors/delivery/service.ts';
import { deliverySchema } from '../../../actors/delivery/storage/schema.ts';
import { clockFact, membersFact } from '../../../actors/facts.ts';
import { nodeMetrics } from '../../../actors/metricsTable.ts';
import { createNodeIdentity, type NodeActorWorld } from '../../../actors/world.ts';
import {
  Dealer,
  type DealerOptions,
  DeliveryClient,
  type DeliveryClientOptions,
} from '../../../client/delivery/index.ts';
import { createBusTransport } from '../../../client/delivery/transport.ts';
import { createClock, createMetrics } from '../../../index.ts';
import { fromBase64, toBase64, toHex, utf8 } from '../../../protocol/bytes.ts';
import { createKeyAgreement, sha256 } from '../../../protocol/crypto.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { approvalSigningInput } from '../../../protocol/delivery/seal.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import type { GivenRequest, VerbReply } from '../../../protocol/verbs.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { admin, nowMs, proof, proofFields, systemKey } from '../cluster/membership.ts';
import { wrongClock } from '../faults/clocks.ts';
import { memoryTables } from '../memoryTables.ts';

export const secretKeyOf = (name: string): Uint8Array => sha256(utf8(name));
export const publicKeyOf = (name: string): Uint8Array => openCurve().publicKey(secretKeyOf(name));

const kexSecret = secretKeyOf('key exchange');
const kexKey = createKeyAgreement(kexSecret).publicKey;
const identity = createNodeIdentity({
  name: 'validator-1',
  cluster: 'lab',
  role: 'validator',
  rank: 1,
  mac: new Uint8Array(6),
  memberSeed: nkeyOf(secretKeyOf('validator-1')).seed,
  kexSecret: toHex(kexSecret),
});

const createValidatorWorld = () => {
  const time = { elapsedMs: 0, isClockLost: false };
  const members = {
    byName: () => ({ kexKey }),
    adminProof: { ...proofFields, generation: 0 },
    settings: { parameters: { onlySealedSecrets: false } },
  };
  const world = {
    identity,
    clock: {
      ...wrongClock(createClock(), 0),
      now: () => (time.isClockLost ? 0 : nowMs) + time.elapsedMs,
      elapsed: () => time.elapsedMs,
    },
    random: createSeededRandom(1),
    store: createMemoryStore(),
    log: silentLog,
    memory: new MemoStore(),
    metrics: createMetrics(nodeMetrics),
    facts: new Map<unknown, unknown>([
      [membersFact, members],
      [clockFact, { baseMs: nowMs }],
    ]),
    config: { systemKey },
  } as unknown as NodeActorWorld;
  return { time, members, world };
};

/** Starts a validator on which the administrator has approved the keys of Alice and Bob. */
export const startValidator = async () => {
  const { time, members, world } = createValidatorWorld();
  const { clock, random } = world;
  const tables = memoryTables(deliverySchema);
  let server = await openServerContext(world, tables);
  const restart = async (): Promise<void> => {
    server = await openServerContext(world, tables);
  };
  const ask = async <V extends keyof typeof handlers>(verb: V, request: GivenRequest<V>) =>
    (await handlers[verb](server, request as never)) as VerbReply<V>;
  const transport = createBusTransport(
    { ask: (_, verb, request) => ask(verb as never, request as never) },
    identity.name,
  );

  const approvalOf = (name: string, key: Uint8Array) => {
    const replaced = server.records.findClient(name)?.publicKey ?? new Uint8Array();
    const signed = approvalSigningInput('lab', name, key, replaced, fromBase64(server.approvals.challenge));
    return { signature: toBase64(admin.sign(signed)), admin_proof: proof };
  };
  const register = (name: string, { key = publicKeyOf(name), isApproved = true, replace = false } = {}) =>
    ask('delivery.register', {
      client_id: name,
      public_key: toBase64(key),
      replace,
      ...(isApproved && { approval: approvalOf(name, key) }),
    });
  const keyOf = (clientId: string) => ({
    clientId,
    cluster: 'lab',
    secret: secretKeyOf(clientId),
    validators: [identity.peerId],
    systemKey,
  });
  const holder = (name: string, options: Partial<DeliveryClientOptions> = {}) =>
    new DeliveryClient({ key: keyOf(name), transport, clock, random, retries: 0, ...options });
  const dealer = (options: Partial<DealerOptions> = {}) =>
    new Dealer({ ask, cluster: 'lab', systemKey, signer: admin, adminProof: proof, clock, random, ...options });
  const share = async (to = ['alice', 'bob']) => (await dealer().share(utf8('secret'), 2, to)).backupId;

  await register('alice');
  await register('bob');
  return {
    time,
    members,
    server: () => server,
    restart,
    ask,
    transport,
    approvalOf,
    register,
    keyOf,
    holder,
    dealer,
    share,
  };
};

export type Validator = Awaited<ReturnType<typeof startValidator>>;
