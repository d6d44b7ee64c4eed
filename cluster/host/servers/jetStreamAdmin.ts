/** Performs the steps of `jetStreamPlan.ts` through the JetStream API. Every step can be repeated. */
import { createConnector, type ServerLogin } from '../../../bus/nats/credentials.ts';
import type { Log } from '../../../runtime/world/world.ts';
import type { LostStreams } from '../../../storage/jetstream/lostStreams.ts';
import { moveReplicas, setReplicaCount } from '../../../storage/jetstream/moveReplicas.ts';
import { evacuatePeer, findPeers, type Peers, removePeer, rescueQuorum } from '../../../storage/jetstream/peers.ts';
import type { Clock } from '../../../timing/clock.ts';
import { deriveSystemAccountKey } from '../../files/servers/serverFile.ts';
import type { PlacementStep } from './jetStreamPlan.ts';
import type { Observation } from './roster.ts';

const reconnectMs = 1_000;

type Connection = Parameters<typeof findPeers>[0];

export interface JetStreamAdminOptions {
  readonly cluster: string;
  readonly tls: ServerLogin['tls'];
  /** The seed from which `deriveSystemAccountKey` derives the credentials for the system account. */
  readonly hostSeed: string;
  /** The seed of the credentials for the JetStream account. */
  readonly storeSeed: string;
  readonly clock: Clock;
  readonly log: Log;
}

export class JetStreamAdmin {
  readonly #options: JetStreamAdminOptions;
  readonly #urls: () => readonly string[];
  /** The open connections, by the seed that they logged in with. */
  readonly #connections = new Map<string, Connection>();
  #lostStreams: LostStreams | undefined;
  /** The number of attempts to move replicas since a peer was last removed. */
  #attempt = 0;
  #isClosed = false;

  constructor(options: JetStreamAdminOptions, urls: () => readonly string[]) {
    this.#options = options;
    this.#urls = urls;
  }

  async findPeers(): Promise<Peers> {
    return findPeers(await this.#system());
  }

  /** Counts the deleted streams that have been neither restored nor accepted as lost. */
  async countLostStreams(): Promise<number> {
    return (await (await this.#openLostStreams()).findUnresolved()).length;
  }

  /** Returns the step, or the reason why it has to wait. */
  async perform(step: PlacementStep, observation: Observation): Promise<PlacementStep> {
    if (step.type === 'remove' || step.type === 'moveReplicas') {
      const wait = await this.#resolveOfflineStreams(observation);
      if (wait !== undefined) return wait;
    }
    if (step.type === 'rescue' && (await rescueQuorum(await this.#system(), step.quorum)))
      this.#options.log.warn('jetstream_quorum_lowered', { quorum: step.quorum });
    if (step.type === 'evacuate') await evacuatePeer(await this.#system(), step.server.id);
    if (step.type === 'remove') await removePeer(await this.#system(), step.server.id, observation.peers);
    if (step.type === 'moveReplicas') await this.#moveReplicas(observation);
    if (step.type === 'resize') {
      const store = await this.#store();
      await Promise.all([...step.replicasByStream].map(([name, replicas]) => setReplicaCount(store, name, replicas)));
    }
    return step;
  }

  async disconnect(): Promise<void> {
    await Promise.all([...this.#connections.values()].map((connection) => connection.close()));
    this.#connections.clear();
    this.#lostStreams = undefined;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.disconnect();
  }

  /**
   * Deletes the streams whose replicas were all on the former disks of replaced validators. A validator that was only
   * removed may still have its disk, so its streams are left for an operator to decide.
   * @returns undefined if peers can be removed without losing a stream
   */
  async #resolveOfflineStreams({ leaving, members, peers }: Observation): Promise<PlacementStep | undefined> {
    const absentServers = leaving.filter(({ isWorking }) => !isWorking);
    if (absentServers.length === 0) return undefined;
    const lostStreams = await this.#openLostStreams();
    const names = await lostStreams.findOffline(peers);
    if (names.length === 0) return undefined;
    if (members.some(({ isPeer, state }) => isPeer && state !== 'working')) return { type: 'waitForValidators' };
    const server = absentServers.find(({ isReplaced }) => !isReplaced);
    if (server !== undefined) return { type: 'waitForRemoved', server };
    await lostStreams.discard(names, (stream) => this.#options.log.error('jetstream_stream_lost', { stream }));
    return { type: 'waitForReplicas' };
  }

  /** Removes one peer at a time, after its replicas have moved. */
  async #moveReplicas({ leaving, peers, previousPeers }: Observation): Promise<void> {
    if (previousPeers === undefined) return;
    const servers = new Map(leaving.map((server) => [server.id, server]));
    const neededIds = await moveReplicas(await this.#store(), servers, peers, previousPeers, this.#attempt++);
    const removableServer = leaving.find(({ id }) => !neededIds.has(id));
    if (removableServer === undefined) return;
    this.#attempt = 0;
    await removePeer(await this.#system(), removableServer.id, peers);
  }

  /** Loads the code on first use, because most clusters never lose a server. */
  async #openLostStreams(): Promise<LostStreams> {
    const { clock, cluster } = this.#options;
    const { LostStreams } = await import('../../../storage/jetstream/lostStreams.ts');
    this.#lostStreams ??= new LostStreams(await this.#store(), cluster, clock);
    return this.#lostStreams;
  }

  #system(): Promise<Connection> {
    return this.#connectionFor(deriveSystemAccountKey(this.#options.hostSeed).seed);
  }

  #store(): Promise<Connection> {
    return this.#connectionFor(this.#options.storeSeed);
  }

  async #connectionFor(seed: string): Promise<Connection> {
    const existingConnection = this.#connections.get(seed);
    if (existingConnection?.isClosed() === false) return existingConnection;
    const { tls } = this.#options;
    const credentials = { servers: this.#urls(), seed, node: 'host', echo: false, ...(tls && { tls }) };
    const connection = await createConnector(credentials, () => reconnectMs)();
    this.#connections.set(seed, connection);
    if (this.#isClosed) await connection.close();
    return connection;
  }
}
