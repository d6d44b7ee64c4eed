/** Formats the message that `up` prints once the cluster is ready. */

import { resolve } from 'node:path';
import { commandText } from '../../../cluster/commandText.ts';
import type { LoadedCluster } from '../../../cluster/files/readCluster.ts';
import type { Agreement, RunningCluster } from '../../../cluster/host/runningCluster.ts';
import type { Output } from '../../output.ts';
import { formatCount } from '../../render/text.ts';

export type ReadyLine = ReturnType<typeof readyLine>;

/**
 * Builds the only line that `up --json` prints. Its `console` field is the web UI's URL, including its token, so
 * that scripts can open it.
 */
export const readyLine = ({ dir, nats, nodes }: RunningCluster, webUiUrl: string | null) =>
  ({ ready: true, dir, nats, console: webUiUrl, nodes }) as const;

export interface ReadyDetails {
  readonly agreement: Agreement;
  readonly health: string;
  readonly webUiUrl: string | null;
  readonly files: LoadedCluster;
}

/**
 * Describes the ready cluster, and suggests what to run next.
 * @param formatCommand formats arguments as a command line for another terminal
 */
export const readyMessage = (
  cluster: RunningCluster,
  { agreement, health, webUiUrl, files }: ReadyDetails,
  { interactive, paint }: Pick<Output, 'interactive' | 'paint'>,
  formatCommand: (words: readonly string[]) => string,
): string => {
  const { epoch, leader, term } = agreement;
  return [
    `${paint('green', 'Ready')}: ${nodesText(cluster.nodes)} agree on epoch ${epoch}; ${leader} leads (term ${term}).`,
    `Cluster ${cluster.cluster} in ${cluster.dir}; Ctrl-C stops it.`,
    `${cluster.nats === null ? 'In-memory bus' : `NATS at ${cluster.nats}`}, health at ${health}`,
    ...folderAndRadioLines(cluster, files),
    ...(webUiUrl === null ? [] : [webUiLine(webUiUrl, { interactive, paint }, formatCommand(['viz']))]),
    'Next, in another terminal:',
    ...nextCommands(cluster, leader, formatCommand).map((command) => `  ${paint('bold', command)}`),
  ].join('\n');
};

/** Lists the synced folders. It also points out simulated radios, because a simulated channel is not secret. */
const folderAndRadioLines = ({ nats }: RunningCluster, { nodes }: LoadedCluster): readonly string[] => {
  const isSimulated = nodes.some(({ config }) => config.hardware?.source.startsWith('sim:'));
  const folders = nodes.flatMap(({ config, dir }) => (config.folder ? resolve(dir, config.folder.path) : []));
  return [
    ...(isSimulated ? ['The radios are simulated.'] : []),
    // Folders are synced through JetStream, which an in-memory cluster lacks.
    ...(folders.length > 0 && nats !== null ? [`Synced folders: ${folders.join(', ')}`] : []),
  ];
};

/**
 * Suggests commands to run next. For an in-memory cluster, which other commands cannot reach, it suggests creating a
 * regular one.
 */
const nextCommands = (
  { nats }: RunningCluster,
  leader: string,
  formatCommand: (words: readonly string[]) => string,
): readonly string[] =>
  nats === null
    ? [['doctor'], ['init', 'my-cluster'], ['config']].map((words) => commandText(words))
    : [['ps'], ['top'], ['kill', leader]].map(formatCommand);

/**
 * Formats the web UI address. The token is included only on a terminal, because a service's output is stored in the
 * system journal.
 */
export const webUiLine = (
  webUiUrl: string,
  { interactive, paint }: Pick<Output, 'interactive' | 'paint'>,
  vizCommand: string,
): string =>
  interactive
    ? `Web UI: ${paint('bold', webUiUrl)} (read-only; for control, run: ${vizCommand} --operator)`
    : `Web UI: ${new URL(webUiUrl).origin}/ (for the full URL with the access token, run: ${vizCommand})`;

/** Returns text such as `2 validators and 1 device`. */
export const nodesText = (nodes: readonly string[]): string => {
  const validators = nodes.filter((name) => name.startsWith('validator-')).length;
  return `${formatCount(validators, 'validator')} and ${formatCount(nodes.length - validators, 'device')}`;
};
