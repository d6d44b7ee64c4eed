/** Describes how program runs ended, selects the runs to show, and builds their table rows. */
import type { ProgramEnvelope, ProgramView } from '../../../protocol/programs/reports.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { errorSummary } from '../actor/readSteps.ts';
import { valueText } from '../text.ts';
import { type ActorRow, emptyRow } from '../tree/rows.ts';

// ── How a run ended ─────────────────────────────────────────────────────────

/** Describes how a run ended, as text that follows the program's name. */
export const describeRunEnd = ({ end, isCutOff, runtime, tellsEnd }: ProgramView): string => {
  if (isCutOff) return 'was still running when the web UI server stopped';
  if (end?.error !== undefined) return `ended with ${errorSummary(end.error)}`;
  if (end !== undefined) return end.code === 0 ? 'ended normally' : `ended with exit code ${end.code}`;
  if (tellsEnd) return 'ended unexpectedly (killed or out of memory)';
  return runtime === 'browser' ? 'ended because its browser tab was closed or reloaded' : 'ended';
};

/** Whether the run ended abnormally. */
export const endedAbnormally = ({ end, isCutOff, tellsEnd }: ProgramView): boolean =>
  isCutOff !== true && (end === undefined ? tellsEnd === true : end.code !== 0);

// ── Selecting runs ──────────────────────────────────────────────────────────

export const isSameProgram = (one: ProgramView, other: ProgramView): boolean =>
  one.name === other.name && one.runtime === other.runtime;

/** Selects all active runs, plus the latest run of each stopped program unless it was restored from disk. */
export const selectLatestRuns = (runs: readonly ProgramView[]): readonly ProgramView[] =>
  runs.filter(
    (run) =>
      run.isConnected ||
      (run.isRestored !== true &&
        !runs.some(
          (other) =>
            other !== run &&
            isSameProgram(other, run) &&
            (other.isConnected || (other.isRestored !== true && other.startedAtMs > run.startedAtMs)),
        )),
  );

/** Returns the last state of a run's failed actor, or otherwise of its first statechart actor. */
export const lastStateOf = (
  actors: readonly ProgramEnvelope[],
): { readonly actor: string | undefined; readonly text: string } => {
  const machines = actors.filter(({ definition }) => definition !== undefined);
  const shown = machines.find(({ snapshot }) => snapshot?.status === 'error') ?? machines[0] ?? actors[0];
  const { value } = shown?.snapshot ?? {};
  return { actor: shown?.actor, text: value == null ? '' : stateText(value) };
};

// ── Rows ────────────────────────────────────────────────────────────────────

/** Builds the table rows, with running programs first and then the most recently started. */
export const buildRows = (runs: readonly ProgramView[], actors: readonly ProgramEnvelope[]): readonly ActorRow[] => {
  const children = new Map<string, ProgramEnvelope[]>();
  for (const one of actors) {
    const parent = one.parent ?? one.actor.slice(0, one.actor.indexOf('/'));
    const known = children.get(parent);
    if (known === undefined) children.set(parent, [one]);
    else known.push(one);
  }
  // Actors are numbered in the order in which they started.
  const numberOf = ({ actor }: ProgramEnvelope): number => Number(actor.slice(actor.indexOf('/') + 1));
  return runs
    .toSorted((a, b) => Number(b.isConnected) - Number(a.isConnected) || b.startedAtMs - a.startedAtMs)
    .flatMap((run) => {
      const descendantRows = (of: string, depth: number, fold: string | undefined): readonly ActorRow[] => {
        const all = (children.get(of) ?? []).toSorted((one, other) => numberOf(one) - numberOf(other));
        const rowsFor = (envelopes: typeof all, rowDepth: number, groupId: string | undefined): readonly ActorRow[] =>
          envelopes.flatMap((one) => [
            actorRow(one, run, rowDepth, groupId),
            ...descendantRows(one.actor, rowDepth + 1, groupId),
          ]);
        const ended = all.filter(({ snapshot }) => snapshot?.status !== 'active');
        if (ended.length < 2 || !run.isConnected) return rowsFor(all, depth, fold);
        const id = `${of} ended`;
        return [
          ...rowsFor(
            all.filter((one) => !ended.includes(one)),
            depth,
            fold,
          ),
          { ...emptyRow, id, name: `${ended.length} ended`, title: '', depth, status: 'ended', fold, isFold: true },
          ...rowsFor(ended, depth + 1, id),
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

const actorRow = (one: ProgramEnvelope, run: ProgramView, depth: number, fold: string | undefined): ActorRow => {
  const cached = rowCache.get(one);
  if (cached?.run === run && cached.row.depth === depth && cached.row.fold === fold) return cached.row;
  const row = newRow(one, run, depth, fold);
  rowCache.set(one, { run, row });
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
  fold: string | undefined,
): ActorRow => {
  const { value, status = 'active', output, error } = snapshot;
  const state = value == null ? (output === undefined ? '' : valueText(output)) : stateText(value);
  const isRunning = status === 'active' && run.isConnected;
  return {
    ...emptyRow,
    id: actor,
    name,
    title: `${run.name}/${name}`,
    depth,
    state,
    messages,
    fold,
    status: isRunning ? 'running' : status === 'active' ? 'ended' : status,
    problem: status === 'error' ? { rank: 4, text: `failed with ${errorSummary(error)}` } : undefined,
    hasChart: true,
  };
};
