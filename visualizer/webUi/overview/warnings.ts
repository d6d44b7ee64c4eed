/** Collects the warnings about a cluster or a program, most severe first. */
import { fixText } from '../../../cluster/status/health.ts';
import { type ClusterView, type NodeView, slowLinkNotices } from '../../../cluster/status/view.ts';
import type { HealthReport } from '../../../protocol/health.ts';
import { type ActorRow, severityOf } from '../tree/rows.ts';

export interface Warning {
  /** The id of the actor to open for details, if there is one. */
  readonly id: string | undefined;
  /** The display name of the affected actor or node. */
  readonly name: string;
  readonly text: string;
  /** The suggested remedy. */
  readonly fix?: string;
  readonly sinceMs?: number | undefined;
  readonly isFailure: boolean;
  /** Set if the actor has recovered, so that this is only a notice and can be dismissed. */
  readonly noticeKey?: string | undefined;
}

/** Returns warnings for actors that have failed, are blocked, have a backlog or were restarted. */
export const actorWarnings = (rows: readonly ActorRow[]): readonly Warning[] => {
  // Skip an actor that caused its application to exit, because the application's own warning already reports it.
  const alreadyReportedIds = new Set(rows.map(({ lastActor }) => lastActor));
  return rows
    .filter((row) => severityOf(row) > 0 && !alreadyReportedIds.has(row.id))
    .sort((a, b) => severityOf(b) - severityOf(a))
    .map((row) => ({
      id: row.hasChart ? row.id : row.lastActor,
      name: row.title,
      text: row.problem?.text ?? [row.status, row.state].filter(Boolean).join(': '),
      sinceMs: row.problem?.sinceMs,
      isFailure: severityOf(row) > 2,
      noticeKey: row.noticeKey,
    }));
};

/** Lists cluster-wide warnings first, because they may be the cause of the actor warnings. */
export const clusterWarnings = (
  view: ClusterView,
  { components }: HealthReport,
  rows: readonly ActorRow[],
): readonly Warning[] => {
  const allFindings = components.flatMap(({ findings }) => findings);
  const clusterLevelWarnings = allFindings.map(({ cause: text, fix, status }): Warning => {
    const words = text.split(/[\s:,;]+/);
    const node = view.nodes.find(({ name }) => words.includes(name));
    // A node name at the start of the text becomes the heading, unless it begins a list of nodes.
    const startsWithNodeName = node !== undefined && words[0] === node.name && text[node.name.length] !== ',';
    const name = startsWithNodeName ? node.name : '';
    return {
      id: node && mainActorIdOf(node),
      name,
      text: text.slice(name.length).replace(/^[: ]+/, ''),
      isFailure: status === 'failed',
      fix: fixText(fix, (command) => ['isochron', ...command].join(' ')),
    };
  });
  // The health report already covers nodes that are not running, and crash loops.
  const isInHealthReport = ({ id, status, problem }: ActorRow): boolean =>
    id.includes('/') ? allFindings.some(({ cause }) => cause.endsWith(`${id} ${problem?.text}`)) : status !== 'running';
  const actorLevelWarnings = actorWarnings(rows.filter((row) => !isInHealthReport(row))).map((warning) => {
    const node = view.nodes.find(({ name }) => name === warning.name);
    return node === undefined ? warning : { ...warning, id: mainActorIdOf(node) };
  });
  const linkNotices = slowLinkNotices(view).map((text) => ({ id: undefined, name: '', text, isFailure: false }));
  return [...clusterLevelWarnings, ...actorLevelWarnings, ...linkNotices];
};

/** Returns the id of the actor that best represents a node's role. */
export const mainActorIdOf = ({ name, role }: NodeView): string =>
  `${name}/${role === 'validator' ? 'election' : 'epoch'}`;
