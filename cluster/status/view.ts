/**
 * The state of a whole cluster at one moment, and pure functions that interpret it. `gather.ts` collects the data.
 *
 * Skew is the difference between two nodes' cluster clocks. It can be computed only for nodes that `host` runs, because
 * they share this machine's system clock.
 *
 * `host` is the `isochron up` process, which supervises the local nodes.
 */
import type { Finding } from '../../protocol/health.ts';
import { presenceIntervalMs, slowRoundTripMs } from '../../protocol/intervals.ts';
import type { MemberRole } from '../../protocol/roles.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { ElectionReply, EpochReply } from '../../protocol/time/verbs.ts';

/** Why a node did not reply, with the bus error code. */
export interface RequestFailure {
  readonly code: string;
  readonly message: string;
}

/** An epoch reply with its time: the midpoint of the round trip on this machine's clock, in Unix milliseconds. */
export interface TimedEpoch extends EpochReply {
  readonly atMs: number;
}

/** One line of a node's log. */
export interface LogLine {
  readonly timeMs: number;
  /** The raw line, which is JSON, without its newline. */
  readonly text: string;
}

export interface NodeView {
  readonly name: string;
  /** The node's role, or undefined if the membership is unknown. */
  readonly role: MemberRole | undefined;
  /** Set for a process of an application, which has no role in a cluster. */
  readonly isApplication?: true;
  /** The node as a child of `host`; undefined when `host` does not run it. */
  readonly process: TreeNode | undefined;
  /** The node's supervision tree, or undefined if it did not reply or was not asked. */
  readonly tree: TreeNode | undefined;
  /** The node's view of cluster time, which is counted in epochs. Its `clusterHead` is the leader that it follows. */
  readonly epoch: TimedEpoch | undefined;
  readonly election: ElectionReply | undefined;
  /** How far the node's system clock is ahead of this machine's. Undefined if its tree was not requested. */
  readonly aheadMs?: number | undefined;
  /** The round-trip time between a validator and this node, if it was reported. */
  readonly roundTripMs?: number | undefined;
  /** The age of the figures in ms, if the device is not queried in every round. */
  readonly ageMs?: number | undefined;
  /** The version of an unsynchronised device's membership, if it is not the validators' membership. */
  readonly otherMembershipSeq?: number | undefined;
  /** The optional checks that a healthy device passes. It is set if a validator has reported on the device's behalf. */
  readonly passingChecks?: readonly string[] | undefined;
  /** The version that a validator has reported on a device's behalf. */
  readonly version?: string | undefined;
  /** The restarts of the node's actors that a timeline has seen, which include those of earlier processes. */
  readonly actorRestarts?: number | undefined;
  /** The failure of a request to the node, or undefined if it replied to every request. */
  readonly trouble: RequestFailure | undefined;
}

/** The other side of a network partition: nodes that respond through another server but not through ours. */
export interface RemotePartition {
  /** The server through which these nodes respond. */
  readonly server: string;
  readonly nodes: readonly NodeView[];
}

export interface ClusterView {
  readonly cluster: string;
  /** When the view was gathered, in Unix milliseconds on this machine's clock. */
  readonly atMs: number;
  /** The supervision tree of `host`, or undefined if it did not reply. */
  readonly host: TreeNode | undefined;
  /** Why `host` did not reply. */
  readonly hostFailure: RequestFailure | undefined;
  /** The round-trip time between this machine and its NATS server. */
  readonly ownRoundTripMs?: number | undefined;
  /** The PID of the `up` that should be running this cluster on this machine, if known. */
  readonly hostPid?: number | undefined;
  /** Set if the cluster directory has a membership change that the validators lack. */
  readonly undeliveredMembership?: Finding | undefined;
  /** Set if a hand-over has found node keys that are still in use. */
  readonly exposedKeys?: Finding | undefined;
  /** The nodes, sorted by role and then by name. */
  readonly nodes: readonly NodeView[];
  /**
   * The other sides of a partition. Undefined if no check was made, because no node was missing or there is no other
   * server.
   */
  readonly remotePartitions?: readonly RemotePartition[] | undefined;
  /** URLs of servers whose machines did not respond at all, not even by refusing the connection. */
  readonly unreachableServers?: readonly string[] | undefined;
}

/** The ID of `host`'s first nats-server child. The others are `nats-server-2` and so on. */
export const natsServerName = 'nats-server';

/** What commands show as the role and definition of an application's root, which the runtime calls a node. */
export const applicationRootName = 'application';

/** A root supervisor is `restarting` whenever one of its children is, but the application itself keeps running. */
export const asApplicationRoot = (root: TreeNode): TreeNode => ({
  ...root,
  actor: applicationRootName,
  ...(root.status === 'restarting' && { status: 'running', state: 'running' }),
});

export const isNatsServer = (id: string): boolean => /^nats-server(-\d+)?$/.test(id);

/**
 * Maximum skew between cluster clocks, as a fraction of an epoch. Nodes with more skew are reported as out of sync,
 * even if they are in the same epoch.
 */
const skewEpochFractionMax = 0.1;

/** Checks whether `host` runs the node, so that its clock can be compared. */
const isLocal = (node: NodeView): boolean => node.process !== undefined;

/** Checks whether the node responds but its `epoch` actor is not running. */
export const isEpochActorDown = ({ trouble: failure }: NodeView): boolean => failure?.code === 'UNKNOWN_VERB';

export const isResponding = (node: NodeView): boolean =>
  node.tree !== undefined || node.epoch !== undefined || isEpochActorDown(node);

/** Describes a cluster without absent nodes, and says how old that knowledge may be. */
export const allRespondingText = ({ nodes }: ClusterView): string => {
  const text = `${nodes.length} of ${nodes.length} responding`;
  const epoch = nodes.find(({ passingChecks }) => passingChecks !== undefined)?.epoch;
  if (epoch === undefined) return text;
  return `${text}; devices as of their last heartbeat, up to ${Math.ceil(presenceIntervalMs(epoch) / 1_000)} s ago`;
};

/** Returns the leader that most nodes follow in the highest term, or null if none follows one. */
export const leaderOf = ({ nodes }: ClusterView): { readonly leader: string | null; readonly term: number } => {
  const epochs = nodes.flatMap(({ epoch }) => epoch ?? []);
  const term = Math.max(0, ...epochs.map((epoch) => epoch.term));
  const followedLeaders = epochs.flatMap((epoch) =>
    epoch.term === term && epoch.clusterHead !== null ? [epoch.clusterHead] : [],
  );
  const votes = new Map<string, number>();
  for (const name of followedLeaders) votes.set(name, (votes.get(name) ?? 0) + 1);
  const [majorityLeader] = [...votes].sort(([, a], [, b]) => b - a).map(([name]) => name);
  return { leader: majorityLeader ?? null, term };
};

/** Returns how long the leader has led, or null if it does not claim to lead, for example after a restart. */
export const leaderTenureMs = (view: ClusterView): number | null => {
  const { leader } = leaderOf(view);
  const election = view.nodes.find(({ name }) => name === leader)?.election;
  return election?.state === 'leading' ? election.sinceMs : null;
};

/** Returns the node's cluster clock minus the leader's, or null unless `host` runs both. */
export const skewOf = (view: ClusterView, node: NodeView): number | null => {
  const { leader } = leaderOf(view);
  const leaderNode = view.nodes.find(({ name }) => name === leader);
  if (leaderNode?.epoch === undefined || node.epoch === undefined || !isLocal(leaderNode) || !isLocal(node))
    return null;
  return node.epoch.offsetMs - leaderNode.epoch.offsetMs;
};

/** Extrapolates the current epoch and its phase (0 to 1) from the node's last reply. */
export const epochAndPhaseAt = (
  epoch: TimedEpoch,
  nowMs: number,
): { readonly epoch: number; readonly phase: number } => {
  const { epochStartMs, epochDurationMs, offsetMs, atMs } = epoch;
  const phaseAtReply = (atMs + offsetMs - epochStartMs) / epochDurationMs;
  // A phase far outside 0 to 1 means that the node's system clock differs from ours, so the phase is reported as 0.
  const isPhasePlausible = phaseAtReply > -skewEpochFractionMax && phaseAtReply < 1 + skewEpochFractionMax;
  const position = isPhasePlausible ? Math.max(0, phaseAtReply) + (nowMs - atMs) / epochDurationMs : 0;
  const elapsedEpochs = Math.max(0, Math.floor(position));
  return { epoch: epoch.epoch + elapsedEpochs, phase: Math.min(1, Math.max(0, position - elapsedEpochs)) };
};

/** Returns when epoch 0 began according to this reply. */
const impliedGenesisMs = ({ epoch, epochStartMs, epochDurationMs }: EpochReply): number =>
  epochStartMs - epoch * epochDurationMs;

const epochsAgree = (a: EpochReply, b: EpochReply): boolean =>
  a.epochDurationMs === b.epochDurationMs &&
  Math.abs(a.epoch - b.epoch) <= 1 &&
  Math.abs(impliedGenesisMs(a) - impliedGenesisMs(b)) < skewEpochFractionMax * a.epochDurationMs;

/**
 * Checks that all nodes replied, are synchronised, follow the same leader in the same term, and are in the same epoch.
 * Nodes still agree if an epoch boundary fell between their replies.
 */
export const isAgreed = (view: ClusterView): boolean => disagreements(view).length === 0;

/** Lists the reasons why the cluster does not agree. The list is empty if it does. */
export const disagreements = (view: ClusterView, includeErrorCodes = true): readonly string[] => {
  if (view.nodes.length === 0) return ['no nodes are known'];
  return [
    ...(leaderOf(view).leader === null ? ['no leader'] : []),
    ...partitionProblems(view),
    ...timeDisagreements(view).map(({ text }) => text),
    ...describeAbsentNodes(view, includeErrorCodes).map(({ text }) => text),
  ];
};

/** Describes how each responding node's view of the cluster time differs from the leader's. */
export const timeDisagreements = (view: ClusterView) => {
  const { leader, term } = leaderOf(view);
  const referenceEpoch =
    view.nodes.find(({ name }) => name === leader)?.epoch ?? view.nodes.flatMap(({ epoch }) => epoch ?? [])[0];
  return groupProblems(
    view.nodes.map((node) => {
      const stranding = describeStranding(view, node);
      const problem = stranding ?? describeDisagreement(view, node, referenceEpoch, { leader, term });
      return { name: node.name, problem, isStranded: stranding !== undefined };
    }),
  );
};

/**
 * Explains why nodes did not report their epoch, skipping nodes on the other side of a partition. Each result has a
 * message and the first node that the message mentions.
 */
export const describeAbsentNodes = (view: ClusterView, includeErrorCodes: boolean) => {
  const partitionedNames = new Set((view.remotePartitions ?? []).flatMap(({ nodes }) => nodes.map(({ name }) => name)));
  const absentNodes = view.nodes.filter(({ name, epoch }) => epoch === undefined && !partitionedNames.has(name));
  return groupProblems(absentNodes.map((node) => ({ ...node, problem: describeAbsence(node, includeErrorCodes) })));
};

interface Problem {
  readonly name: string;
  /** A sentence about the node, or undefined if it has no problem. */
  readonly problem: string | undefined;
}

/** Up to this many nodes with the same problem are reported individually. */
const individualReportsMax = 5;
const pluralVerbForms: Readonly<Record<string, string>> = { is: 'are', does: 'do', follows: 'follow', has: 'have' };

/** Returns one sentence per node, or a summary such as `697 nodes are not connected: device-2, device-3 …`. */
export const problemSentences = (problems: readonly Problem[]): readonly string[] =>
  groupProblems(problems).map(({ text }) => text);

/** Like `problemSentences`, but pairs each sentence with the first node that it mentions. */
const groupProblems = <T extends Problem>(problems: readonly T[]): readonly { node: T; text: string }[] => {
  const groups = new Map<string, { node: T; text: string }[]>();
  for (const node of problems) {
    if (node.problem === undefined) continue;
    const problemText = node.problem.replace(`${node.name} `, '');
    const group = groups.get(problemText) ?? [];
    groups.set(problemText, group);
    group.push({ node, text: node.problem });
  }
  return [...groups].flatMap(([problemText, group]) => {
    if (group.length <= individualReportsMax) return group;
    const [verb = '', ...rest] = problemText.split(' ');
    const names = formatNameList(group.map(({ node }) => node.name));
    const text = `${group.length} nodes ${[pluralVerbForms[verb] ?? verb, ...rest].join(' ')}: ${names}`;
    return group.slice(0, 1).map(({ node }) => ({ node, text }));
  });
};

/** Returns how far a device's epoch is ahead of every validator's, in ms, or 0 if they tolerate it. */
const leadOverValidatorsMs = ({ nodes }: ClusterView, { epoch, passingChecks, role }: NodeView): number => {
  if (role !== 'device' || epoch === undefined || passingChecks !== undefined) return 0;
  const epochs = nodes
    .filter((node) => node.role === 'validator' && node.epoch?.synchronized)
    .flatMap((node) => node.epoch?.toleratedEpochs ?? []);
  // The margin of one epoch covers an epoch boundary between the replies.
  const excessEpochs = epochs.length === 0 ? 0 : epoch.epoch - Math.max(...epochs);
  return excessEpochs > 1 ? excessEpochs * epoch.epochDurationMs : 0;
};

/** Whether a node has the cluster's time. A device that is ahead of it receives beacons, but gets no keys. */
export const hasSynchronizedTime = (view: ClusterView, node: NodeView): boolean =>
  node.epoch?.synchronized === true && leadOverValidatorsMs(view, node) === 0;

/** Says why a device that responds gets no tokens, if it will not recover by receiving a beacon. */
const describeStranding = (view: ClusterView, node: NodeView): string | undefined => {
  const { aheadMs = 0, name, otherMembershipSeq } = node;
  if (otherMembershipSeq !== undefined) {
    const clock =
      Math.abs(aheadMs) > reportedSkewMsMin ? `, and its clock is ${formatClockOffset(aheadMs)} this machine's` : '';
    return `${name} is not synchronized, and is stranded until it accepts the current membership: it has version ${otherMembershipSeq}${clock}`;
  }
  const leadMs = leadOverValidatorsMs(view, node);
  if (leadMs === 0) return undefined;
  return `${name} is stranded: its epoch is ${formatClockOffset(leadMs)} the cluster time, so it gets no keys or tokens`;
};

const describeDisagreement = (
  view: ClusterView,
  node: NodeView,
  referenceEpoch: EpochReply | undefined,
  { leader, term }: { readonly leader: string | null; readonly term: number },
): string | undefined => {
  const { name, epoch } = node;
  if (epoch === undefined) return undefined;
  if (!epoch.synchronized) return `${name} is not synchronized`;
  if (epoch.clusterHead === name && leader !== name && leader !== null)
    return `two leaders: ${name} and ${leader} both lead`;
  if (epoch.clusterHead !== leader) return `${name} follows ${epoch.clusterHead ?? 'no leader'}`;
  if (epoch.term !== term) return `${name} is in term ${epoch.term}`;
  if (referenceEpoch !== undefined && !epochsAgree(referenceEpoch, epoch)) return `${name} is in epoch ${epoch.epoch}`;
  const skew = skewOf(view, node) ?? 0;
  return Math.abs(skew) > skewEpochFractionMax * epoch.epochDurationMs
    ? `${name} is ${Math.round(skew)} ms off`
    : undefined;
};

// ── Network partitions, as seen from one side ──

/**
 * Minimum number of unreachable machines that suggests a network partition. A single unreachable machine is probably
 * just down.
 */
const unreachableMachinesMin = 2;

export const partitionProblems = (view: ClusterView): readonly string[] => {
  const { nodes, remotePartitions = [], unreachableServers = [] } = view;
  const unreachableValidatorCount = nodes.filter((node) => node.role === 'validator' && !isResponding(node)).length;
  const confirmedPartitions = remotePartitions.map((partition) => {
    const { leader } = leaderOf({ ...view, nodes: partition.nodes });
    const leaderClause = partition.nodes.some(({ name }) => name === leader) ? `, with ${leader} as its leader` : '';
    const names = formatNameList(partition.nodes.map(({ name }) => name));
    return `network partition: the other side has ${names}${leaderClause}${describeTokenAvailability(partition)}; it is reachable through another server, so query it with --nats ${partition.server}`;
  });
  if (
    confirmedPartitions.length > 0 ||
    Math.min(unreachableValidatorCount, unreachableServers.length) < unreachableMachinesMin
  )
    return confirmedPartitions;
  const servers = unreachableServers.map((url) => `--nats ${url}`).join(' or ');
  return [`network partition, or ${unreachableServers.length} machines are down: query the other side with ${servers}`];
};

/** Describes whether the other side of a partition can issue tokens, according to its validators. */
const describeTokenAvailability = ({ nodes }: RemotePartition): string => {
  const signingChecks = nodes.flatMap(({ tree }) => tree?.checks?.filter(({ name }) => name === 'signing') ?? []);
  if (signingChecks.length === 0) return '';
  return signingChecks.some(({ ready }) => ready) ? ', and can issue tokens' : ', and cannot issue tokens';
};

const listedNamesMax = 10;

/** Checks whether a problem's list of nodes was truncated. */
export const isTruncated = (problem: string): boolean => /and \d+ more\b/.test(problem);

/** Joins names with commas, truncating a long list. */
export const formatNameList = (names: readonly string[]): string => {
  const omittedCount = names.length - listedNamesMax;
  return names.slice(0, listedNamesMax).join(', ') + (omittedCount > 0 ? ` and ${omittedCount} more` : '');
};

// ── Slow links ──

const secondsText = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

export const isRemoteDevice = ({ process, role }: Pick<NodeView, 'process' | 'role'>): boolean =>
  role === 'device' && process === undefined;

/** Names the slow links, including this machine's. They are not faults, but they explain delays. */
export const slowLinkNotices = ({ nodes, ownRoundTripMs = 0 }: ClusterView): readonly string[] => {
  const slowNodes = nodes.flatMap(({ name, roundTripMs = 0 }) =>
    roundTripMs < slowRoundTripMs ? [] : `${name} (round trip ${secondsText(roundTripMs)})`,
  );
  return [
    ...(ownRoundTripMs < slowRoundTripMs
      ? []
      : [`slow link from this machine to the cluster (round trip ${secondsText(ownRoundTripMs)})`]),
    ...(slowNodes.length === 0 ? [] : [`slow link to ${formatNameList(slowNodes)}`]),
  ];
};

// ── Clocks and absent nodes ─────────────────────────────────────────────────

/** The smallest clock difference that is reported. Smaller differences are harmless. */
const reportedSkewMsMin = 5_000;

const thisMachineLabel = 'this machine';

/** Lists the machines, including this one, whose clock differs from the majority. */
export const findSkewedClocks = ({ nodes, atMs }: Pick<ClusterView, 'nodes' | 'atMs'>) => {
  const nodeClocks = nodes.flatMap(({ name, aheadMs }) => (aheadMs === undefined ? [] : [{ name, aheadMs }]));
  const clocks = [{ name: thisMachineLabel, aheadMs: 0 }, ...nodeClocks];
  const isWithinSkewLimit = (a: number, b: number): boolean => Math.abs(a - b) <= reportedSkewMsMin;
  // Boards without a clock battery agree with each other after a power cut, but must not outvote a correct clock.
  const plausibleClocks = clocks.filter(({ aheadMs }) => atMs + aheadMs >= plausibleTimeMinMs);
  const voters = plausibleClocks.length > 0 ? plausibleClocks : clocks;
  const countAgreeing = (ms: number): number => voters.filter(({ aheadMs }) => isWithinSkewLimit(aheadMs, ms)).length;
  const referenceOffsetMs = clocks.reduce(
    (majorityOffsetMs, { aheadMs }) =>
      countAgreeing(aheadMs) > countAgreeing(majorityOffsetMs) ? aheadMs : majorityOffsetMs,
    0,
  );
  return clocks.flatMap(({ name, aheadMs }) =>
    isWithinSkewLimit(aheadMs, referenceOffsetMs) ? [] : [{ name, offMs: aheadMs - referenceOffsetMs }],
  );
};

const plausibleTimeMinMs = Date.UTC(2020, 0);

const durationUnits = [
  { unit: 'days', unitMs: 86_400_000 },
  { unit: 'hours', unitMs: 3_600_000 },
  { unit: 'minutes', unitMs: 60_000 },
] as const;

/** Formats a clock offset as `8 hours ahead of` or `90 seconds behind`. */
export const formatClockOffset = (offsetMs: number): string => {
  const absoluteOffsetMs = Math.abs(offsetMs);
  const largestUnit = durationUnits.find(({ unitMs }) => absoluteOffsetMs >= 2 * unitMs);
  const { unit, unitMs } = largestUnit ?? { unit: 'seconds', unitMs: 1_000 };
  return `${Math.round(absoluteOffsetMs / unitMs)} ${unit} ${offsetMs > 0 ? 'ahead of' : 'behind'}`;
};

/** The error code that a node reports for all its peers when it has no NATS connection itself. */
export const offlineCode = 'NODE_OFFLINE';

/** Whether a child is running and, if it is a node process, has also started its actors. */
export const isUp = ({ id, status, state }: TreeNode): boolean =>
  status === 'running' && (id.includes('/') || state !== 'starting');

/** Explains a node's absence, for example `device-1 is stopped` or `device-1 is not responding (ASK_TIMEOUT)`. */
export const describeAbsence = (node: NodeView, includeErrorCode = true): string => {
  const { name, process, trouble: failure } = node;
  if (process?.lastExit?.type === 'error' && !isUp(process))
    return `${name} is down after an error: ${process.lastExit.detail}`;
  if (process !== undefined && process.status !== 'running') return `${name} is ${process.status}`;
  if (isEpochActorDown(node)) return `${name} has no cluster time: ${name}/epoch is not running`;
  // The node is starting, has lost its server connection or is not running.
  if (failure?.code === 'NO_RESPONDERS') return `${name} is not connected`;
  if (failure?.code === offlineCode) return `${name} is unreachable while this node has no NATS connection`;
  return `${name} is not responding${failure === undefined || !includeErrorCode ? '' : ` (${failure.code})`}`;
};

export const restartsOf = ({ process, tree }: NodeView): number => process?.restarts ?? tree?.restarts ?? 0;

export const descendantRestarts = ({ children }: TreeNode): number =>
  children.reduce((sum, child) => sum + child.restarts + descendantRestarts(child), 0);

/** Counts the restarts of a node's process, plus those of its actors. */
export const totalRestartsOf = (node: NodeView): number =>
  restartsOf(node) + (node.actorRestarts ?? (node.tree === undefined ? 0 : descendantRestarts(node.tree)));

/** Returns the status that `host` reports, or `silent` for a running node that is not responding. */
export const nodeStatusOf = (node: NodeView): string => {
  const { process, tree } = node;
  if (process !== undefined && process.status !== 'running') return process.status;
  if (isResponding(node)) return tree?.status ?? process?.status ?? 'running';
  return node.trouble === undefined ? (process?.status ?? 'unknown') : 'silent';
};
