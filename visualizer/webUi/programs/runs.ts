/** Describes how program runs ended, selects the runs to show, and builds their table rows. */
import type { ProgramEnvelope, ProgramView } from '../../../protocol/programs/reports.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { errorSummary } from '../actor/timeline/readSteps.ts';
import { valueText } from '../text.ts';
import { type ActorRow, emptyRow } from '../tree/rows.ts';

// ── How a run ended ─────────────────────────────────────────────────────────

/** Describes how a run ended, as text that follows the program's name. */
export const describeRunEnd = ({
  end,
  isCutOff: outlivedServer,
  runtime,
  tellsEnd: reportsExit,
}: ProgramView): string => {
  if (outlivedServer) return 'was still running when the web UI server stopped';
  if (end?.error !== undefined) return `ended with ${errorSummary(end.error)}`;
  if (end !== undefined) return end.code === 0 ? 'ended normally' : `ended with exit code ${end.code}`;
  // Node.js runs no code when a signal ends it, and a signal handler would keep Ctrl-C from ending an endless loop.
  if (reportsExit) return 'ended without an exit code (Ctrl-C or another signal)';
  return runtime === 'browser' ? 'ended because its browser tab was closed or reloaded' : 'ended';
};

/** Whether the process is known to have exited with a non-zero code. */
export const endedAbnormally = ({ end }: ProgramView): boolean => end !== undefined && end.code !== 0;

// ── Selecting runs ──────────────────────────────────────────────────────────

export const isSameProgram = (a: ProgramView, b: ProgramView): boolean => a.name === b.name && a.runtime === b.runtime;

/** Selects all active runs and the latest run of each stopped application. Runs loaded from disk are excluded. */
export const selectLatestRuns = (runs: readonly ProgramView[]): readonly ProgramView[] =>
  runs.filter(
    (run) =>
      run.isConnected ||
      (run.isRestored !== true &&
        !runs.some(
          (otherRun) =>
            otherRun !== run &&
            isSameProgram(otherRun, run) &&
            (otherRun.isConnected || (otherRun.isRestored !== true && otherRun.startedAtMs > run.startedAtMs)),
        )),
  );

/** Returns the last state of a run's failed actor, or otherwise of its first statechart actor. */
export const lastStateOf = (
  actors: readonly ProgramEnvelope[],
): { readonly actor: string | undefined; readonly text: string } => {
  const machines = actors.filter(({ definition }) => definition !== undefined);
  const mainActor = machines.find(({ snapshot }) => snapshot?.status === 'error') ?? machines[0] ?? actors[0];
  const { value } = mainActor?.snapshot ?? {};
  return { actor: mainActor?.actor, text: value == null ? '' : stateText(value) };
};

// ── Rows ────────────────────────────────────────────────────────────────────

/** Builds the table rows, with running programs first and then the most recently started. */
export const buildRows = (runs: readonly ProgramView[], actors: readonly ProgramEnvelope[]): readonly ActorRow[] => {
  const children = new Map<string, ProgramEnvelope[]>();
  for (const envelope of actors) {
    const parent = envelope.parent ?? envelope.actor.slice(0, envelope.actor.indexOf('/'));
    const siblings = children.get(parent);
    if (siblings === undefined) children.set(parent, [envelope]);
    else siblings.push(envelope);
  }
  // Actors are numbered in the order in which they started.
  const startOrder = ({ actor }: ProgramEnvelope): number => Number(actor.slice(actor.indexOf('/') + 1));
  return runs
    .toSorted((a, b) => Number(b.isConnected) - Number(a.isConnected) || b.startedAtMs - a.startedAtMs)
    .flatMap((run) => {
      const descendantRows = (
        parentId: string,
        depth: number,
        parentGroupId: string | undefined,
      ): readonly ActorRow[] => {
        const childActors = (children.get(parentId) ?? []).toSorted((a, b) => startOrder(a) - startOrder(b));
        const rowsFor = (
          envelopes: typeof childActors,
          rowDepth: number,
          groupId: string | undefined,
        ): readonly ActorRow[] =>
          envelopes.flatMap((envelope) => [
            actorRow(envelope, run, rowDepth, groupId),
            ...descendantRows(envelope.actor, rowDepth + 1, groupId),
          ]);
        const endedActors = childActors.filter(({ snapshot }) => snapshot?.status !== 'active');
        if (endedActors.length < 2 || !run.isConnected) return rowsFor(childActors, depth, parentGroupId);
        const id = `${parentId} ended`;
        return [
          ...rowsFor(
            childActors.filter((envelope) => !endedActors.includes(envelope)),
            depth,
            parentGroupId,
          ),
          {
            ...emptyRow,
            id,
            name: `${endedActors.length} ended`,
            title: '',
            depth,
            status: 'ended',
            parentGroupId,
            isGroup: true,
          },
          ...rowsFor(endedActors, depth + 1, id),
        ];
      };
      return [programRow(run, actors), ...descendantRows(run.id, 1, undefined)];
    });
};

const programRow = (run: ProgramView, actors: readonly ProgramEnvelope[]): ActorRow => {
  const { id, name, runtime, pid, startedAtMs, isConnected } = run;
  const baseRow = { ...emptyRow, id, name, title: name };
  if (!isConnected) {
    const lastActor = lastStateOf(actors.filter(({ actor }) => actor.startsWith(`${id}/`))).actor;
    if (!endedAbnormally(run)) return { ...baseRow, state: describeRunEnd(run), status: 'ended', lastActor };
    return { ...baseRow, status: 'failed', problem: { rank: 4, text: describeRunEnd(run) }, lastActor };
  }
  const platform = runtime === 'node' ? 'Node.js' : runtime;
  const state = pid === undefined ? platform : `${platform}, process ${pid}`;
  return { ...baseRow, state, status: 'running', uptimeMs: Date.now() - startedAtMs };
};

/** Rows are cached, because Svelte redraws a row whenever its object identity changes. */
const rowCache = new WeakMap<ProgramEnvelope, { readonly run: ProgramView; readonly row: ActorRow }>();

const actorRow = (
  envelope: ProgramEnvelope,
  run: ProgramView,
  depth: number,
  parentGroupId: string | undefined,
): ActorRow => {
  const cached = rowCache.get(envelope);
  if (cached?.run === run && cached.row.depth === depth && cached.row.parentGroupId === parentGroupId)
    return cached.row;
  const row = newRow(envelope, run, depth, parentGroupId);
  rowCache.set(envelope, { run, row });
  return row;
};

const newRow = (
  {
    actor,
    name = actor,
    number: messages = 0,
    snapshot = {} as NonNullable<ProgramEnvelope['snapshot']>,
  }: ProgramEnvelope,
  run: ProgramView,
  depth: number,
  parentGroupId: string | undefined,
): ActorRow => {
  const { value, status = 'active', output, error } = snapshot;
  const outputText = output === undefined ? '' : valueText(output);
  const state = value == null ? outputText : stateText(value);
  // An actor that was still active when its process exited never reported its end, so it is shown as ended.
  const activeStatus = run.isConnected ? 'running' : 'ended';
  return {
    ...emptyRow,
    id: actor,
    name,
    title: `${run.name}/${name}`,
    depth,
    state,
    value,
    messages,
    parentGroupId,
    status: status === 'active' ? activeStatus : status,
    problem: status === 'error' ? { rank: 4, text: `failed with ${errorSummary(error)}` } : undefined,
    hasChart: true,
  };
};
