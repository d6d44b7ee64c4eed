/** `isochron epoch` shows each node's epoch and whether the nodes agree. `--config` shows the feature configuration. */
import { askVerb } from '../../../bus/askVerb.ts';
import { type ClusterObserver, connectObserver } from '../../../cluster/connect.ts';
import { gatherTimeoutMsDefault } from '../../../cluster/status/gather.ts';
import {
  type ClusterView,
  disagreements,
  epochAndPhaseAt,
  isAgreed,
  leaderOf,
  type NodeView,
  nodeStatusOf,
  skewOf,
} from '../../../cluster/status/view.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { FeatureConfigReply } from '../../../protocol/time/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodeOf, exitCodes } from '../../exitCodes.ts';
import type { Paint } from '../../output.ts';
import { explainUnresponsiveNodes, skewText } from '../../render/cluster.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';
import { orDash, plain } from '../../render/text.ts';
import { formatSignedMs } from '../../times.ts';

export const run = async (context: Context, args: Arguments<'epoch'>): Promise<ExitCode | undefined> => {
  const observer = await connectObserver(context);
  if (args.config) return showConfig(context, observer);
  const code = await showEpochs(context, observer);
  return code === exitCodes.inactive && !args.check ? exitCodes.ok : code;
};

// ── Epochs ──────────────────────────────────────────────────────────────────

/**
 * Maximum number of polls. A poll takes milliseconds and an epoch takes seconds, so several in a row rarely cross an
 * epoch boundary.
 */
const pollsMax = 3;

/**
 * Polls the nodes, and repeats the poll if it crossed an epoch boundary, because nodes that agree would then show
 * different epochs.
 */
const pollWithinOneEpoch = async ({ gatherer }: ClusterObserver): Promise<ClusterView> => {
  const crossesEpochBoundary = (view: ClusterView): boolean =>
    isAgreed(view) && new Set(view.nodes.map(({ epoch }) => epoch?.epoch)).size > 1;
  let view = await gatherer.gather();
  for (let polls = 1; polls < pollsMax && crossesEpochBoundary(view); polls++) view = await gatherer.gather();
  return view;
};

/**
 * Prints each node's epoch. Returns the exit code `inactive` if the nodes disagree, which the caller ignores unless
 * `--check` is set.
 */
const showEpochs = async ({ output }: Context, observer: ClusterObserver): Promise<ExitCode> => {
  const view = await pollWithinOneEpoch(observer);
  const problems = disagreements(view);
  const { leader, term } = leaderOf(view);
  const nodesAgree = problems.length === 0;
  const nodes = view.nodes.map((node) => toNodeJson(view, node));
  const epoch = nodesAgree ? (view.nodes[0]?.epoch?.epoch ?? null) : null;
  output.result({ cluster: view.cluster, agree: nodesAgree, epoch, head: leader, term, nodes, problems }, (paint) =>
    [
      ...tableLines(columns(view), view.nodes, output),
      nodesAgree
        ? paint('green', `all agree on epoch ${epoch}`)
        : paint('yellow', `the nodes do not agree: ${disagreements(view, false).map(plain).join('; ')}`),
    ].join('\n'),
  );
  for (const warning of explainUnresponsiveNodes(view)) output.message(warning);
  const noneResponded = view.nodes.every((node) => node.epoch === undefined);
  if (noneResponded) return noReplyExitCode(view);
  return nodesAgree ? exitCodes.ok : exitCodes.inactive;
};

const noReplyExitCode = ({ nodes }: ClusterView): ExitCode =>
  nodes.some(({ trouble: requestError }) => requestError?.code === 'ASK_TIMEOUT')
    ? exitCodes.timeout
    : exitCodes.unavailable;

const toNodeJson = (view: ClusterView, node: NodeView) => {
  const { name, role, epoch, trouble: requestError } = node;
  if (epoch === undefined) return { node: name, role: role ?? null, error: requestError ?? null };
  const { atMs, ...reply } = epoch;
  return {
    node: name,
    role: role ?? null,
    ...reply,
    phase: epochAndPhaseAt(epoch, atMs).phase,
    skewMs: skewOf(view, node),
  };
};

const columns = (view: ClusterView): readonly TableColumn<NodeView>[] => [
  { title: 'NODE', text: ({ name }) => name, minWidth: 12 },
  { title: 'EPOCH', text: ({ epoch }) => orDash(epoch?.epoch), align: 'right' },
  {
    title: 'PHASE',
    text: ({ epoch }) =>
      epoch === undefined ? '-' : `${Math.floor(100 * epochAndPhaseAt(epoch, epoch.atMs).phase)} %`,
    align: 'right',
    dropPriority: 2,
  },
  {
    title: 'SYNCHRONIZED',
    text: (node) => synchronizedText(node),
    colour: ({ epoch }) => (epoch?.synchronized === true ? 'green' : 'red'),
  },
  { title: 'LEADER', text: ({ epoch }) => orDash(epoch?.clusterHead), minWidth: 12 },
  { title: 'TERM', text: ({ epoch }) => orDash(epoch?.term), align: 'right', dropPriority: 1 },
  { title: 'CONFIG', text: ({ epoch }) => orDash(epoch?.configVersion), align: 'right', dropPriority: 3 },
  {
    title: 'OFFSET MS',
    text: ({ epoch }) => (epoch === undefined ? '-' : formatSignedMs(epoch.offsetMs)),
    align: 'right',
    dropPriority: 4,
  },
  { title: 'SKEW MS', text: (node) => skewText(view, node), align: 'right' },
];

const synchronizedText = (node: NodeView): string => {
  const { epoch } = node;
  if (epoch !== undefined) return epoch.synchronized ? 'yes' : 'no';
  // The node reported no epoch. If its process is running anyway, only its `epoch` actor is down.
  return nodeStatusOf(node) === 'running' ? 'no' : nodeStatusOf(node);
};

// ── The feature configuration ───────────────────────────────────────────────

const showConfig = async ({ output }: Context, { connection }: ClusterObserver): Promise<undefined> => {
  const { bus, nodes } = connection;
  const config = await firstReply(['any', ...nodes.map(({ name }) => name)], (to) =>
    askVerb(bus, to, 'config.get', {}, { timeoutMs: gatherTimeoutMsDefault }),
  );
  output.result(config, (paint) => configLines(config, paint).join('\n'));
};

/**
 * Queries the candidates in turn until one responds.
 * @throws the most informative error if none does
 */
const firstReply = async <T>(candidates: readonly string[], request: (to: string) => Promise<T>): Promise<T> => {
  let mostInformativeError: unknown;
  for (const to of candidates) {
    try {
      return await request(to);
    } catch (error) {
      if (!(error instanceof IsochronError) || error.code === 'BUS_UNAVAILABLE') throw error;
      // An error about the configuration is more informative than "no validator is ready".
      const isMoreInformative =
        exitCodeOf(mostInformativeError) === exitCodes.unavailable && exitCodeOf(error) !== exitCodes.unavailable;
      if (mostInformativeError === undefined || isMoreInformative) mostInformativeError = error;
    }
  }
  throw mostInformativeError;
};

const fieldWidth = 20;

const configLines = (config: FeatureConfigReply, paint: Paint): readonly string[] => {
  const { pilotPlan, ...fields } = config;
  const pilotPlanEntries = Object.entries(pilotPlan).map(([name, value]) => [
    `pilotPlan.${name}`,
    [value].flat().join(' '),
  ]);
  const entries = Object.entries({ ...fields, ...Object.fromEntries(pilotPlanEntries) });
  const width = Math.max(fieldWidth, ...entries.map(([name]) => name.length)) + 2;
  return entries.map(([name, value]) => `${paint('dim', name.padEnd(width))}${plain(String(value)) || '-'}`);
};
