/**
 * Collects the state of the whole cluster. It asks `host` (the `isochron up` process) for its children, and asks the
 * nodes in parallel for their supervision tree, epoch and election state. A validator can report for the devices.
 * Timeouts follow the measured round trips, so an unresponsive node causes little delay, and a slow one is not mistaken
 * for dead. The address `any` reaches any one ready validator.
 */

import { askVerb, type RequestSender } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { downloadMembership, fetchMembershipHash } from '../../bus/membershipTransfer.ts';
import { fromBase64, fromUtf8 } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { envelopeSchema } from '../../protocol/membership/envelope.ts';
import { snapshotSchema } from '../../protocol/membership/types.ts';
import type { MemberRole } from '../../protocol/roles.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { VerbRequest } from '../../protocol/verbs.ts';
import { type DeviceSelection, DeviceViews, type ListedNode } from './deviceViews.ts';
import { type FleetReport, fetchFleetReport } from './fleetReport.ts';
import { OwnLink } from './ownLink.ts';
import {
  asApplicationRoot,
  type ClusterView,
  isNatsServer,
  isRemoteDevice,
  isResponding,
  type NodeView,
  type RequestFailure,
  type TimedEpoch,
} from './view.ts';

/** Timeout for one request on a fast link. The user waits for the slowest node. */
export const gatherTimeoutMsDefault = 1_000;
/** A device that a validator sees online gets this multiple, because its link may have a low bit rate. */
const deviceTimeoutFactor = 3;
const roundTripsPerRequest = 4;
const timeoutMaxMs = 50_000;
/** How often a round is repeated because the observer's own link was congested. */
const repeatsMax = 2;
/** The membership rarely changes, so its hash is checked only after this many rounds. */
const roundsPerMembershipFetch = 20;
/** Maximum number of nodes to ask for the membership. */
const membershipSourcesMax = 4;
/** The roles that run a node. Clients are members but run none. */
const nodeRoles: ReadonlySet<MemberRole> = new Set(['validator', 'device']);
const roleOrder: readonly (MemberRole | undefined)[] = ['validator', 'device', 'client', undefined];

/** The member fields that a cluster view needs. */
export interface MemberView {
  readonly name: string;
  readonly role: MemberRole;
  /** The MAC address as 12 lower-case hex digits. Binary messages identify their sender by it. */
  readonly mac?: string;
}

export interface GatherOptions {
  readonly bus: Pick<Bus, 'ask' | 'cluster'>;
  readonly clock: { now(): number };
  /**
   * Returns `host`'s tree directly. It is needed when `host` itself is the caller, because a bus does not receive its
   * own requests.
   */
  readonly host?: () => TreeNode;
  /** The initial members, used until a node replies with the current membership. */
  readonly members?: readonly MemberView[];
  /** The hash of the membership that lists `members`, which is downloaded only if the nodes have another. */
  readonly membershipHash?: string | undefined;
  /** Discovers the current members when there is no membership. */
  readonly find?: (() => Promise<readonly MemberView[]>) | undefined;
  readonly timeoutMs?: number;
  /** Set if `members` are the processes of applications, which have a supervision tree but no role, epoch or host. */
  readonly isApplication?: true;
  /** Looks for missing nodes through the cluster's other servers, to detect a network partition. */
  readonly probeOtherServers?: (missingNodes: readonly NodeView[], ownRoundTripMs: number) => Promise<PartitionView>;
}

export type PartitionView = Pick<ClusterView, 'remotePartitions' | 'unreachableServers'>;

/** What to request from each node in addition to its epoch. */
export interface GatherSelection extends DeviceSelection {
  readonly trees?: boolean;
  readonly elections?: boolean;
  /** Whether the trees include the memory and CPU use of each process. */
  readonly usage?: boolean;
  /** Whether nobody is watching, so that the trees need no health checks or event loop lag. */
  readonly background?: boolean;
  /** Whether to look for unresponsive nodes through other servers. */
  readonly partitions?: boolean;
}

/** Gathers cluster views, caching the members between rounds. */
export class Gatherer {
  readonly #options: GatherOptions;
  readonly #ownLink: OwnLink;
  readonly #deviceViews = new DeviceViews();
  #report: FleetReport | undefined;
  #membershipHash: string | undefined;
  #members: readonly MemberView[];
  #roundsUntilRefetch = 0;

  constructor(options: GatherOptions) {
    this.#options = options;
    this.#ownLink = new OwnLink(options.bus, options.clock);
    this.#membershipHash = options.membershipHash;
    this.#members = options.members ?? [];
  }

  /** @throws BusUnavailableError when the server cannot be reached */
  async gather(selection: GatherSelection = {}): Promise<ClusterView> {
    if (this.#options.isApplication) return this.#gatherApplications(selection);
    const isOnServerMachine = this.#options.host !== undefined;
    if (!isOnServerMachine) await this.#ownLink.measure();
    let view = await this.#gatherRound(selection);
    for (let repeats = 0; repeats < repeatsMax && !isOnServerMachine; repeats++) {
      if (!view.nodes.some(({ trouble }) => trouble?.code === 'ASK_TIMEOUT') || !(await this.#ownLink.drain())) break;
      view = await this.#gatherRound(selection);
    }
    // Only remote nodes are looked for through other servers, because `host` knows why a local node is not responding.
    const missingNodes = view.nodes.filter((node) => node.process === undefined && !isResponding(node));
    if (selection.partitions !== true || missingNodes.length === 0) return view;
    return { ...view, ...(await this.#options.probeOtherServers?.(missingNodes, this.#ownLink.roundTripMs)) };
  }

  /** Queries these nodes, and nothing else. */
  queryNodes(nodes: readonly ListedNode[], selection: GatherSelection): Promise<readonly NodeView[]> {
    return Promise.all(nodes.map((node) => this.#fetchNodeView(node, selection)));
  }

  async #gatherRound(selection: GatherSelection): Promise<ClusterView> {
    const { bus, clock } = this.#options;
    const [host] = await Promise.all([this.#fetchHostTree(selection), this.members()]);
    const processes = host.value?.children ?? [];
    if (this.#members.length === 0) {
      await this.#updateMembers(
        filterNodeProcesses(processes)
          .slice(0, membershipSourcesMax)
          .map(({ id }) => id),
      );
    }
    const hasRemoteNodes = this.#listNodes(processes).some(({ process }) => process === undefined);
    const report = hasRemoteNodes ? await this.#fetchReport() : undefined;
    this.#report = report;
    const listedNodes = this.#listNodes(processes);
    const validators = this.queryNodes(
      listedNodes.filter((node) => !isRemoteDevice(node)),
      selection,
    );
    const query = (device: ListedNode) => this.#fetchNodeView(device, selection);
    const round = { report, selection, validators, query, clock, ownRoundTripMs: this.#ownLink.roundTripMs };
    const nodes = await Promise.all([validators, this.#deviceViews.gather(listedNodes.filter(isRemoteDevice), round)]);
    return {
      cluster: bus.cluster,
      atMs: clock.now(),
      host: host.value,
      hostFailure: host.trouble,
      ownRoundTripMs: this.#ownLink.roundTripMs,
      nodes: nodes
        .flat()
        .map((node) => ({ ...node, roundTripMs: report?.roundTripMs(node.name) }))
        .sort(byRoleThenName),
    };
  }

  /** Returns a validator's report on the current members. */
  async #fetchReport(): Promise<FleetReport | undefined> {
    // Applications have no membership, and their processes do not watch each other.
    if (this.#membershipHash === undefined) return undefined;
    const report = await fetchFleetReport(this.#options.bus, this.#validatorNames(), this.#timeoutMs('any'));
    const isCurrent = (): boolean => (report?.membershipHash ?? this.#membershipHash) === this.#membershipHash;
    if (!isCurrent() && this.#options.find === undefined) await this.#updateMembers(this.#membershipSources());
    return isCurrent() ? report : undefined;
  }

  #validatorNames(): readonly string[] {
    return this.#members.flatMap(({ name, role }) => (role === 'validator' ? name : []));
  }

  /** Validators are also queried by name, because the address `any` has no responder until one of them is ready. */
  #membershipSources(): readonly string[] {
    return ['any', ...this.#validatorNames().slice(0, membershipSourcesMax)];
  }

  #timeoutMs(node: string): number {
    const { timeoutMs = gatherTimeoutMsDefault } = this.#options;
    const isOnlineDevice =
      this.#report?.isOnline(node) && this.#members.some(({ name, role }) => name === node && role === 'device');
    const linksMs = this.#ownLink.allowanceMs + roundTripsPerRequest * (this.#report?.roundTripMs(node) ?? 0);
    return Math.min(timeoutMaxMs, (isOnlineDevice ? deviceTimeoutFactor : 1) * timeoutMs + linksMs);
  }

  async #gatherApplications(selection: GatherSelection): Promise<ClusterView> {
    const { bus, clock } = this.#options;
    const fetchProcess = async ({ name }: MemberView): Promise<NodeView> => {
      const { value, trouble } = await settleRequest(this.#fetchTree(name, selection));
      const tree = value && asApplicationRoot(value.tree);
      const clusterFields = { role: undefined, process: undefined, epoch: undefined, election: undefined };
      return { name, isApplication: true, tree, trouble, ...clusterFields };
    };
    const nodes = await Promise.all(this.#members.map(fetchProcess));
    return { cluster: bus.cluster, atMs: clock.now(), host: undefined, hostFailure: undefined, nodes };
  }

  /**
   * Returns the members of the last membership received, or none before the first.
   * @throws BusUnavailableError
   */
  async members(): Promise<readonly MemberView[]> {
    const { find: discoverMembers } = this.#options;
    if (discoverMembers !== undefined) this.#members = await discoverMembers();
    if (discoverMembers !== undefined || this.#roundsUntilRefetch-- > 0) return this.#members;
    await this.#updateMembers(this.#membershipSources());
    this.#roundsUntilRefetch = this.#members.length > 0 ? roundsPerMembershipFetch : 0;
    return this.#members;
  }

  /** Downloads the membership if it has changed. The first node to reply is used, so a hung one causes no delay. */
  async #updateMembers(names: readonly string[]): Promise<void> {
    const fetchHash = async (name: string) => ({
      name,
      ...(await settleRequest(fetchMembershipHash(this.#options.bus, name, this.#timeoutMs(name)))),
    });
    const pendingReplies = new Map(names.map((name) => [name, fetchHash(name)]));
    while (pendingReplies.size > 0) {
      const { name, trouble, value: hash } = await Promise.race(pendingReplies.values());
      pendingReplies.delete(name);
      if (trouble !== undefined) continue;
      if (hash !== undefined && hash === this.#membershipHash) return;
      const members = parseMembers((await settleRequest(downloadMembership(this.#options, name))).value);
      if (members.length === 0) continue;
      this.#members = members;
      this.#membershipHash = hash;
      return;
    }
  }

  #request<V extends 'supervisor.tree' | 'epoch.get' | 'election.get' | 'membership.status'>(
    to: string,
    verb: V,
    request = {} as VerbRequest<V>,
  ) {
    return askVerb(this.#options.bus, to, verb, request, { timeoutMs: this.#timeoutMs(to) });
  }

  async #fetchHostTree({ usage }: GatherSelection): Promise<RequestResult<TreeNode>> {
    const { host } = this.#options;
    if (host !== undefined) return { value: host() };
    return settleRequest(this.#request('host', 'supervisor.tree', usage ? { usage } : {}));
  }

  /** Lists the members that run a node. Until the membership is known, lists the nodes run by `host`. */
  #listNodes(processes: readonly TreeNode[]): ListedNode[] {
    const findProcess = (name: string) => processes.find(({ id }) => id === name);
    if (this.#members.length === 0) {
      return filterNodeProcesses(processes).map((process) => ({ name: process.id, role: undefined, process }));
    }
    return this.#members
      .map(({ name, role }) => ({ name, role, process: findProcess(name) }))
      .filter(({ role, process }) => nodeRoles.has(role) || process !== undefined);
  }

  async #fetchNodeView(node: ListedNode, selection: GatherSelection): Promise<NodeView> {
    const { name, role } = node;
    const needsElection = selection.elections === true && (role === undefined || role === 'validator');
    const [epoch, tree, election] = await Promise.all([
      settleRequest(this.#fetchEpoch(name)),
      selection.trees === true ? settleRequest(this.#fetchTree(name, selection)) : undefined,
      needsElection ? settleRequest(this.#request(name, 'election.get')) : undefined,
    ]);
    return {
      ...node,
      tree: tree?.value?.tree,
      aheadMs: tree?.value?.aheadMs,
      epoch: epoch.value,
      election: election?.value,
      ...(selection.trees && epoch.value?.synchronized === false && (await this.#fetchOtherMembership(node))),
      trouble: tree?.trouble ?? epoch.trouble,
    };
  }

  /** Finds out whether a device lacks the time because it has not accepted the current membership. */
  async #fetchOtherMembership(node: ListedNode): Promise<Pick<NodeView, 'otherMembershipSeq'>> {
    if (node.role !== 'device' || this.#membershipHash === undefined) return {};
    const { value } = await settleRequest(this.#request(node.name, 'membership.status', { brief: true }));
    const snapshot = value?.snapshot;
    return !snapshot || snapshot.hash === this.#membershipHash ? {} : { otherMembershipSeq: snapshot.seq };
  }

  /**
   * Fetches a node's tree and estimates its clock offset, assuming that it read its clock halfway through the round
   * trip.
   */
  async #fetchTree(
    name: string,
    { background, usage }: GatherSelection,
  ): Promise<{ readonly tree: TreeNode; readonly aheadMs: number | undefined }> {
    const { clock } = this.#options;
    const sentMs = clock.now();
    const tree = await this.#request(name, 'supervisor.tree', {
      ...(usage && { usage }),
      ...(background && { background }),
    });
    return { tree, aheadMs: tree.nowMs && tree.nowMs - (sentMs + clock.now()) / 2 };
  }

  async #fetchEpoch(name: string): Promise<TimedEpoch> {
    const { clock } = this.#options;
    const sentMs = clock.now();
    const reply = await this.#request(name, 'epoch.get');
    return { ...reply, atMs: (sentMs + clock.now()) / 2 };
  }
}

/** The reply to a request (`value`), or the reason why the request failed (`trouble`). */
type RequestResult<T> =
  | { readonly value: T; readonly trouble?: undefined }
  | { readonly value?: undefined; readonly trouble: RequestFailure };

/** Captures a per-node error as a value. Only an unreachable server aborts the whole round. */
export const settleRequest = async <T>(work: Promise<T>): Promise<RequestResult<T>> => {
  try {
    return { value: await work };
  } catch (error) {
    if (!(error instanceof IsochronError) || error.code === 'BUS_UNAVAILABLE') throw error;
    return { trouble: { code: error.code, message: error.message } };
  }
};

/**
 * Returns the members in a membership envelope, or none if it is malformed. The signature is not verified, because the
 * names are only used for display.
 */
export const parseMembers = (envelope: unknown): readonly MemberView[] => {
  try {
    const payload: unknown = JSON.parse(fromUtf8(fromBase64(envelopeSchema.parse(envelope).payload)));
    const { members } = snapshotSchema.pick({ members: true }).parse(payload);
    return members.map(({ name, role, mac }) => ({ name, role, mac: mac.toLowerCase().replace(/[^0-9a-f]/g, '') }));
  } catch {
    return [];
  }
};

/** Filters out the nats-servers, which `host` also runs. */
const filterNodeProcesses = (processes: readonly TreeNode[]): readonly TreeNode[] =>
  processes.filter(({ id }) => !isNatsServer(id));

const byRoleThenName = (a: NodeView, b: NodeView): number =>
  roleOrder.indexOf(a.role) - roleOrder.indexOf(b.role) || (sortKey(a.name) < sortKey(b.name) ? -1 : 1);

/** Pads numbers so that validator-10 sorts after validator-9. */
const sortKey = (name: string): string => name.replace(/\d+/g, (digits) => digits.padStart(16, '0'));

// ── Choosing a validator ──

/**
 * Timeout for the readiness query. A healthy validator replies within milliseconds, and a busy one within this time.
 */
const readyTimeoutMs = 2_000;

/**
 * Returns the first validator that reports being synchronised. If none does, returns `any`, so that the caller's
 * request fails with the real reason. `any` is a last resort, because the server may route it to a hung validator.
 */
export const findReadyValidator = (connection: {
  bus: RequestSender;
  nodes: readonly MemberView[];
}): Promise<string> => {
  const { bus, nodes } = connection;
  const validators = nodes.filter(({ role }) => role === 'validator');
  const requests = validators.map(async ({ name }) => {
    const { synchronized } = await askVerb(bus, name, 'epoch.get', {}, { timeoutMs: readyTimeoutMs });
    if (!synchronized) throw new Error(`${name} is not synchronized`);
    return name;
  });
  return Promise.any(requests).catch(() => 'any');
};
