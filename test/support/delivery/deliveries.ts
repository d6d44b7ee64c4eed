/** A simulated cluster that serves share deliveries, with helpers for its holders and administrator. */
import '../../../actors/delivery/service.ts';
import { deliverySchema, deliveryTablesName } from '../../../actors/delivery/storage/schema.ts';
import { selectDeliveryServer } from '../../../cli/delivery/connection.ts';
import {
  Dealer,
  type DealerOptions,
  DeliveryClient,
  type DeliveryClientOptions,
  type DeliveryKey,
  type DeliveryTransport,
} from '../../../client/delivery/index.ts';
import { createBusTransport } from '../../../client/delivery/transport.ts';
import { extractAdminProof } from '../../../cluster/files/nextMembership.ts';
import { fromBase64, toBase64, utf8 } from '../../../protocol/bytes.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { approvalSigningInput } from '../../../protocol/delivery/seal.ts';
import type { Approval } from '../../../protocol/delivery/verbs.ts';
import { verifyAdminProof, verifySnapshot } from '../../../protocol/membership/verify.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import type { Verb, VerbReply, VerbRequest } from '../../../protocol/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { NodeTables } from '../../../storage/sqlite/tables.ts';
import type { OpenTables, Tables } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { settled } from '../cluster/tokens.ts';

const random = createRandom();

export class DeliveryCluster {
  readonly cluster: SimulatedCluster;
  readonly server: ReturnType<typeof selectDeliveryServer>;

  readonly #secrets = new Map<string, Uint8Array>();
  readonly #openTables: (node: string) => OpenTables;

  private constructor(cluster: SimulatedCluster, openTables: (node: string) => OpenTables) {
    this.cluster = cluster;
    this.#openTables = openTables;
    const { membership, system } = cluster.material;
    const expected = { systemKey: system.publicKey, clusterId: 'sim' };
    this.server = selectDeliveryServer(verifySnapshot(membership, expected));
  }

  static async start(): Promise<DeliveryCluster> {
    const disks = new Map<string, NodeTables>();
    const after: Clock['after'] = (ms, run) => cluster.clock.after(ms, run);
    const openTables = (node: string) => {
      const disk = disks.get(node) ?? new NodeTables(() => ':memory:', { after });
      disks.set(node, disk);
      return disk.open;
    };
    const cluster: SimulatedCluster = await SimulatedCluster.create({
      seed: 1,
      preset: 'field',
      devices: 0,
      parameters: { onlySealedSecrets: false },
      openTables,
    });
    cluster.startAll();
    await cluster.clock.advance(1_000);
    return new DeliveryCluster(cluster, openTables);
  }

  /** Returns the delivery tables on a node's disk. */
  tablesOf(node: string): Tables {
    return this.#openTables(node)(deliveryTablesName, deliverySchema);
  }

  /** Advances time until `work` settles, and throws if it fails or times out. */
  settled<T>(work: Promise<T>): Promise<T> {
    return settled(this.cluster, work);
  }

  ask<V extends Verb>(verb: V, request: VerbRequest<V>): Promise<VerbReply<V>> {
    return settled<VerbReply<V>>(this.cluster, this.cluster.ask(this.server.name, verb, request as object));
  }

  keyOf(clientId: string): DeliveryKey {
    const { validators } = this.server;
    const secret = random.bytes(32);
    this.#secrets.set(clientId, this.#secrets.get(clientId) ?? secret);
    return { clientId, cluster: 'sim', secret, validators, systemKey: this.cluster.material.system.publicKey };
  }

  /** Returns the secret of the first key that was created for the client. */
  secretOf(clientId: string): Uint8Array {
    return this.#secrets.get(clientId)!;
  }

  /** Creates the dealer, which runs on the administrator's workstation. */
  dealer(options: Partial<DealerOptions> = {}): Dealer {
    const { admin, membership, system } = this.cluster.material;
    const adminProof = extractAdminProof('membership', membership);
    return new Dealer({
      cluster: 'sim',
      systemKey: system.publicKey,
      signer: nkeySigner(admin.seed),
      adminProof,
      clock: this.cluster.clock,
      random,
      known: [verifyAdminProof(adminProof, { systemKey: system.publicKey })],
      ask: (verb, message) => this.cluster.ask(this.server.name, verb, message as object) as never,
      ...options,
    });
  }

  register({ clientId, secret }: DeliveryKey, overrides: Partial<VerbRequest<'delivery.register'>> = {}) {
    const public_key = toBase64(openCurve().publicKey(secret));
    return this.ask('delivery.register', { client_id: clientId, public_key, ...overrides });
  }

  /** Creates the administrator's signed approval of a client's key. */
  async approval({ clientId, secret }: DeliveryKey, admin = this.cluster.material.admin.seed): Promise<Approval> {
    const { client } = await this.ask('delivery.list', { client_id: clientId });
    const replaced = fromBase64(client?.public_key ?? '');
    const challenge = fromBase64(client?.challenge ?? '');
    const signed = approvalSigningInput('sim', clientId, openCurve().publicKey(secret), replaced!, challenge!);
    return { signature: toBase64(nkeySigner(admin).sign(signed)) };
  }

  transport(): DeliveryTransport {
    return createBusTransport(this.cluster.connect('operator', 'operator'), this.server.name);
  }

  client(key: DeliveryKey, options: Partial<DeliveryClientOptions> = {}): DeliveryClient {
    return new DeliveryClient({ key, transport: this.transport(), clock: this.cluster.clock, random, ...options });
  }

  /** Shares a secret as an operator, or as the administrator. */
  async share(secret: string, threshold: number, to: string[], isAdmin = false) {
    const ask: DealerOptions['ask'] = (verb, message) => this.ask(verb, message as never);
    const dealer = this.dealer({ ask, ...(!isAdmin && { adminProof: undefined }) });
    const { backupId, holders } = await dealer.share(utf8(secret), threshold, to);
    return {
      backup_id: backupId,
      deliveries: holders.map(({ deliveryId }) => ({ delivery_id: deliveryId })),
      unapproved: holders.flatMap(({ clientId, standing }) => (standing === 'unsigned' ? clientId : [])),
    };
  }

  /** Registers clients and shares a secret among them. */
  async holders(names: string[], threshold = 2) {
    const keys = names.map((name) => this.keyOf(name));
    for (const key of keys) await this.register(key);
    const { backup_id: backup, deliveries } = await this.share('the secret', threshold, names);
    const clients = keys.map((key) => this.client(key));
    return { backup, deliveries: deliveries.map(({ delivery_id }) => delivery_id), keys, clients };
  }

  /** Returns the status, history and last error of a delivery. */
  async look(delivery: string): Promise<{ status: string; steps: string; error: string }> {
    const { deliveries, history = [] } = await this.ask('delivery.list', { id: delivery });
    const [record] = deliveries;
    const steps = history.map(({ status }) => status).join(' ');
    return { status: record?.status ?? '', steps, error: record?.last_error ?? '' };
  }
}
