<script lang="ts">
/** The view of one actor: live statechart, event list, context, log, and a form for sending events. */
import { type Snippet, untrack } from 'svelte';
import { errorText } from '../../../protocol/errors.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { activePaths, availableTransitions, findTransition } from '../../chart/activity.ts';
import { flattenStates, readStatechart, type Statechart } from '../../chart/statechart.ts';
import { guardText } from '../../chart/wording.ts';
import RunsView from '../programs/RunsView.svelte';
import type { Router } from '../router.svelte.ts';
import StateName from '../StateName.svelte';
import { type Finder, searchScope } from '../searchScope.svelte.ts';
import type { ActorDataSource, ActorLiveness } from '../source.ts';
import { keyText, valueText } from '../text.ts';
import type { ActorRow } from '../tree/rows.ts';
import ChartView from './diagram/ChartView.svelte';
import { Folding } from './diagram/folding.svelte.ts';
import Outline from './diagram/Outline.svelte';
import type { Selection } from './diagram/selection.ts';
import { findFields, findStates } from './findInActor.ts';
import ContextPane from './panes/ContextPane.svelte';
import Details from './panes/Details.svelte';
import { listEventChoices } from './panes/eventDraft.ts';
import LiveControls from './panes/LiveControls.svelte';
import LogList from './panes/LogList.svelte';
import PendingPane from './panes/PendingPane.svelte';
import SendForm from './panes/SendForm.svelte';
import QuickEvents from './QuickEvents.svelte';
import RunStrip from './RunStrip.svelte';
import SaveMenu from './SaveMenu.svelte';
import { followStoredWork, type StoredWork } from './storedWork.ts';
import { parseBreakpoint } from './timeline/breakpoint.ts';
import type { Step } from './timeline/history.ts';
import { errorSummary, lastStateChangeAt, transitionsBetweenSteps } from './timeline/readSteps.ts';
import { StepRecorder } from './timeline/recorder.svelte.ts';
import SequenceView from './timeline/SequenceView.svelte';
import StepList from './timeline/StepList.svelte';
import TimeBar from './timeline/TimeBar.svelte';
import { runningTimers } from './timeline/timers.ts';
import type { ActorTrace, TracedActor } from './timeline/trace.ts';

interface Props {
  readonly router: Router;
  readonly source: ActorDataSource;
  readonly id: string;
  /** The actors that can be added to the sequence diagram. */
  readonly rows: readonly ActorRow[];
  readonly theme: 'light' | 'dark';
  /** The link to the supervision tree that contains the actor, if it is supervised. */
  readonly treeHref?: string;
  /** The sequence diagram of the actor's cluster, if it belongs to one. */
  readonly clusterSequence?: Snippet | undefined;
  /** Whether the view is paused on an earlier step. */
  isPaused?: boolean;
}
let { router, source, id, rows, theme, treeHref, clusterSequence, isPaused = $bindable(false) }: Props = $props();

/** The redraw interval of running timers. */
const tickMs = 100;

/** The id of the node or program run that the actor belongs to. */
const ownerId = $derived(id.split('/', 1)[0] ?? id);
const runs = $derived(source.runsOf?.(id) ?? []);
const views = $derived({
  chart: 'Chart',
  list: 'List',
  // In a cluster, the sequence diagram has one lane per node, and the actor's own diagram has a tab of its own.
  ...(clusterSequence === undefined ? { messages: 'Sequence' } : { cluster: 'Sequence', messages: 'Messages' }),
  ...(runs.length > 1 && { runs: 'Runs' }),
});
const panes: Readonly<Record<string, string>> = $derived.by(() => ({
  context: 'Context',
  ...(hasPendingPane && { pending: 'Pending' }),
  details: 'Details',
  send: 'Send event',
  ...(source.logs === undefined ? {} : { log: 'Log' }),
}));

let recorder = $state.raw(new StepRecorder());
/** The machine definition from an opened trace file. */
let tracedActor = $state.raw<TracedActor>();
let errorMessage = $state.raw('');
let foundKeys = $state.raw<readonly string[]>();
let selection = $state.raw<Selection>();
let view = $state.raw('chart');
let pane = $state.raw('context');
let eventType = $state.raw('');
let filterText = $state('');
/** The steps that match the filter. */
let matchingRows = $state.raw<readonly { readonly step: Step }[]>([]);
/** The text of the "Pause on" field. It is stored here so that the breakpoint survives an application restart. */
let breakpointText = $state('');
let previewedPaths = $state.raw<readonly string[]>([]);
let nowMs = $state.raw(Date.now());

$effect(() => {
  const next = new StepRecorder();
  recorder = next;
  tracedActor = undefined;
  selection = undefined;
  foundKeys = undefined;
  errorMessage = '';
  eventType = '';
  return next.follow(source, id);
});
const liveActor = $derived(recorder.actorInfo);
const hasPendingPane = $derived(liveActor?.isStored === true && !recorder.isTrace);
const liveness = $derived.by((): ActorLiveness => {
  const reportedLiveness = source.livenessOf(id);
  const hasLoadFailed = reportedLiveness.kind === 'live' && liveActor === undefined && recorder.errorMessage !== '';
  return hasLoadFailed
    ? { kind: 'down', text: `cannot be inspected: ${recorder.errorMessage}`, isFailure: true }
    : reportedLiveness;
});
const isRunning = $derived(liveness.kind === 'live');
$effect(() => {
  isPaused = !recorder.isLive;
});

// ── The machine ─────────────────────────────────────────────────────────────

const title = $derived(keyText(liveActor?.title ?? rows.find((row) => row.id === id)?.title ?? id));
const actorInfo = $derived<TracedActor | undefined>((recorder.isTrace ? tracedActor : undefined) ?? liveActor);
const chart = $derived.by((): Statechart | undefined => {
  if (actorInfo?.definition == null) return undefined;
  try {
    return readStatechart(actorInfo.definition, actorInfo.actor);
  } catch {
    // An actor whose definition is not a statechart is shown without a diagram.
    return undefined;
  }
});
const layoutKey = $derived(JSON.stringify([actorInfo?.actor, actorInfo?.definition]));
let paneWidth = $state.raw(0);
let paneHeight = $state.raw(0);
const folding = new Folding({
  chart: () => chart,
  definitionKey: () => layoutKey,
  active: () => active,
  pane: () => ({ width: paneWidth, height: paneHeight }),
});
const layout = $derived(folding.layout);
/** Repeated events are collapsed to keep state changes visible, so collapsing is off for a machine without states. */
const hasStates = $derived((chart?.root.children.length ?? 0) > 0);
let collapsesRepeats = $derived(hasStates);
/**
 * Returns the payload that repeats of a step must share. Payloads are the point of a keyed actor's history, and of the
 * state changes in a program that is being debugged. Elsewhere they are mostly timestamps and nonces.
 */
const payloadOf = ({ event }: Step, keepsState: boolean): unknown => {
  const isProgram = source.runsOf !== undefined;
  const isKeyed = !isProgram && id.split('/').length > 2;
  return isKeyed || (isProgram && !keepsState) ? event : undefined;
};

const stateAndEventNames = $derived(
  chart === undefined
    ? []
    : flattenStates(chart.root).flatMap(({ path, transitions }) => [path, ...transitions.map(({ event }) => event)]),
);
const breakpoint = $derived(
  parseBreakpoint(
    breakpointText,
    stateAndEventNames,
    recorder.steps.at(-1)?.snapshot.context ?? liveActor?.snapshot.context,
  ),
);
// The breakpoint is set only when its text changes. Otherwise, a condition that stays true would pause the view again
// right after "Go live".
$effect(() => {
  const target = recorder;
  const next = parseBreakpoint(breakpointText, stateAndEventNames, undefined);
  untrack(() => target.setBreakpoint(next));
});

// ── The selected step ───────────────────────────────────────────────────────

const snapshot = $derived(recorder.step?.snapshot ?? liveActor?.snapshot);
const value = $derived(snapshot?.value);
const active = $derived(activePaths(value));
const stateChangeIndex = $derived(lastStateChangeAt(recorder.steps, recorder.index));
const transitionsAt = (index: number) =>
  chart === undefined ? [] : transitionsBetweenSteps(chart, recorder.steps[index - 1], recorder.steps[index]);
const taken = $derived(transitionsAt(stateChangeIndex));
/** The guards that selected the last transitions, shown on their edges. */
const guards = $derived(
  taken.flatMap((report) => {
    const transition = chart && findTransition(chart, report);
    const text = transition === undefined ? '' : guardText(transition);
    return text === '' ? [] : [{ ...report, text }];
  }),
);
const flashedTransitions = $derived(
  recorder.isLive
    ? recorder.steps.slice(recorder.firstNewIndex).flatMap((_, i) => transitionsAt(recorder.firstNewIndex + i))
    : transitionsAt(recorder.index),
);
const selectedStep = $derived(recorder.isLive ? undefined : recorder.step);
const displayTimeMs = $derived(
  recorder.isLive
    ? nowMs - (Number.isFinite(recorder.clockOffsetMs) ? recorder.clockOffsetMs : 0)
    : (recorder.step?.atMs ?? 0),
);
// A job's chart does not show whether it is waiting, running or retrying.
const isJob = $derived(liveActor?.isJob === true);
$effect(() => {
  if (isJob) pane = 'pending';
});
let storedWork = $state.raw<StoredWork>();
$effect(() =>
  hasPendingPane && recorder.isLive ? followStoredWork(source, id, (next) => (storedWork = next)) : undefined,
);
const headerState = $derived((snapshot?.status === 'active' && storedWork?.jobState) || value);
const timers = $derived(
  chart === undefined ? [] : runningTimers(chart, recorder.steps, recorder.index, displayTimeMs, storedWork?.deadlines),
);
$effect(() => {
  if (!recorder.isLive || !isRunning || timers.length === 0) return;
  const timer = setTimeout(() => (nowMs = Date.now()), tickMs);
  return () => clearTimeout(timer);
});

// ── User actions ────────────────────────────────────────────────────────────

const selectInChart = (next: Selection | undefined): void => {
  selection = next;
  if (next !== undefined) pane = 'details';
  if (next?.kind === 'state') folding.reveal(next.path);
};
const showState = (path: string): void => {
  if (view !== 'list') view = 'chart';
  selectInChart({ kind: 'state', path });
};
const showField = (keys: readonly string[]): void => {
  pane = 'context';
  foundKeys = keys;
};
const find: Finder = (query) => [
  ...(chart === undefined ? [] : findStates(chart, query)).map((path) => ({
    title: path,
    detail: active.includes(path) ? 'active state' : 'state',
    open: () => showState(path),
  })),
  ...findFields(snapshot?.context, query).map((field) => ({
    title: ['context', ...field.keys].join('.'),
    detail: valueText(field.value),
    open: () => showField(field.keys),
  })),
];
$effect(() => {
  searchScope.find = find;
  return () => {
    searchScope.find = undefined;
  };
});
/** Selects a step. For another actor's step or a log entry, selects this actor's last step before that time. */
const selectStep = (target: Step | { readonly atMs: number }): void => {
  const stepIndex = recorder.steps.indexOf(target as Step);
  recorder.selectStep(stepIndex >= 0 ? stepIndex : recorder.steps.findLastIndex(({ atMs }) => atMs <= target.atMs));
};
/** Replays a simulated machine up to the selected step, and continues from there. */
const continueFromStep = (): Promise<unknown> =>
  source.send(id, { type: 'xstate.init', until: recorder.step?.atMs }).then(recorder.goLive, (error) => {
    errorMessage = errorText(error);
  });

const isStopped = $derived(!isRunning || snapshot?.status !== 'active');
/** The events that can be sent with one click. */
const quickEventTypes = $derived(
  liveActor === undefined || chart === undefined || !source.hasQuickEvents || isStopped || !recorder.isLive
    ? []
    : listEventChoices(liveActor.operable, availableTransitions(chart, value)).flatMap(({ type, isHandled }) =>
        isHandled ? type : [],
      ),
);
const prepareEvent = (type: string): void => {
  eventType = type;
  pane = 'send';
};
const openTrace = (trace: ActorTrace): void => {
  tracedActor = trace.about;
  recorder.openTrace(trace.envelopes);
};

const finishQuickEvent = (message: string): void => {
  selection = undefined;
  errorMessage = message;
};
</script>

{#snippet tabs(
  label: string,
  titles: Readonly<Record<string, string>>,
  selected: string,
  choose: (key: string) => void,
)}
  <nav class="tabs" aria-label={label}>
    {#each Object.entries(titles) as [key, title] (key)}
      <button class="quiet" aria-pressed={key === selected} onclick={() => choose(key)}>{title}</button>
    {/each}
  </nav>
{/snippet}

<div class="actor">
  <article>
    <header>
      <h1 class="clip" {title}>{title}</h1>
      {#if snapshot !== undefined}
        <strong class="state clip" title={stateText(headerState)}><StateName value={headerState} /></strong>
        {#if snapshot.status === 'error' && isRunning}
          <span class="bad clip" title={errorSummary(snapshot.error)}>{errorSummary(snapshot.error)}</span>
        {:else if snapshot.status !== 'active' && snapshot.status !== value && !isJob}
          <span class={snapshot.status === 'error' ? 'bad' : 'warn'}>{snapshot.status}</span>
        {/if}
        {#each snapshot.tags as tag (tag)}
          <span class="tag">{tag}</span>
        {/each}
      {/if}
      <span class="space">
        {#if treeHref !== undefined}
          <a href={treeHref}>Supervision tree</a>
        {:else if liveActor?.isSimulated}
          <span class="dim">Restart <code>isochron viz</code> to load your edits.</span>
        {/if}
      </span>
      {@render tabs('View', views, view, (next) => (view = next))}
      <SaveMenu
        {title}
        {actorInfo}
        {chart}
        layout={folding.fullLayout}
        {theme}
        {active}
        steps={recorder.steps}
        onopen={openTrace}
        onerror={(message) => (errorMessage = message)}
      />
    </header>
    <RunStrip
      {router}
      name={runs[0]?.program ?? (liveness.kind === 'down' ? liveness.subject : undefined) ?? ownerId}
      {liveness}
      {runs}
      run={ownerId}
    />
    {#if errorMessage !== '' || (recorder.errorMessage !== '' && isRunning)}
      <p class="bad trouble" role="alert">{errorMessage || recorder.errorMessage}</p>
    {:else if liveActor?.unreadable !== undefined}
      <p class="bad trouble" role="alert">This actor cannot be resumed: {liveActor.unreadable}</p>
    {/if}
    {#if quickEventTypes.length > 0}
      <QuickEvents
        types={quickEventTypes}
        steps={recorder.steps}
        {source}
        {id}
        onopenform={prepareEvent}
        ondone={finishQuickEvent}
      />
    {/if}
    <div
      class="main"
      aria-busy={view === 'chart' && layout !== undefined && !folding.isFinal}
      bind:clientWidth={paneWidth}
      bind:clientHeight={paneHeight}
    >
      {#if view === 'cluster'}
        {@render clusterSequence?.()}
      {:else if view === 'messages'}
        <SequenceView
          name={(recorder.isTrace ? tracedActor?.actor : liveActor?.name) ?? id}
          {chart}
          steps={recorder.steps}
          selected={selectedStep}
          onselect={selectStep}
          {collapsesRepeats}
          {payloadOf}
          {source}
          rows={rows.filter((row) => row.id !== id)}
        />
      {:else if view === 'runs' && runs.length > 1}
        <RunsView {router} {source} {runs} run={ownerId} steps={recorder.steps} onselect={selectStep} />
      {:else if chart !== undefined && view === 'list'}
        <div class="outline">
          <ul>
            <Outline
              state={chart.root}
              active={new Set(active)}
              selected={selection?.kind === 'state' ? selection.path : undefined}
              onselect={(path) => selectInChart({ kind: 'state', path })}
            />
          </ul>
        </div>
      {:else if layout !== undefined && chart !== undefined}
        <ChartView
          {layout}
          {chart}
          {folding}
          {theme}
          {active}
          {taken}
          {guards}
          {flashedTransitions}
          {previewedPaths}
          {timers}
          {selection}
          onselect={selectInChart}
        />
        <ul class="unseen" aria-label="Statechart outline">
          <Outline state={chart.root} active={new Set(active)} selected={undefined} />
        </ul>
      {:else if liveActor !== undefined}
        <p class="dim">
          {chart === undefined
            ? 'This actor has no statechart. Only its events and context are shown.'
            : 'Drawing the statechart…'}
        </p>
      {:else if liveness.kind === 'down'}
        <section class="panel empty">
          <h2>{liveness.subject ?? ownerId} {liveness.text}</h2>
          <p>
            The statechart will appear when the actor is running again.
            {source.logs ? 'The Log tab shows its last messages.' : ''}
          </p>
        </section>
      {:else if recorder.errorMessage === ''}
        <p class="dim">Loading the actor…</p>
      {/if}
    </div>
    <TimeBar
      {recorder}
      {matchingRows}
      {liveness}
      {breakpoint}
      bind:breakpointText
      oncontinue={liveActor?.isSimulated && !recorder.isTrace ? continueFromStep : undefined}
    />
    <div class="events">
      {#key recorder}
        <StepList
          {chart}
          steps={recorder.steps}
          selected={selectedStep}
          onselect={selectStep}
          {payloadOf}
          bind:collapsesRepeats
          bind:filterText
          bind:matchingRows
        />
      {/key}
    </div>
    <section class="about">
      {@render tabs('Actor details', panes, pane, (next) => (pane = next))}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
      <section class="pane" class:log={pane === 'log'} aria-label={panes[pane]} tabindex="0">
        {#if pane === 'send' && recorder.isTrace}
          <p class="dim">You are viewing a saved trace. Close the trace to send events.</p>
        {:else if pane === 'send' && liveActor !== undefined}
          <LiveControls isLive={recorder.isLive}>
            <SendForm
              {source}
              actorInfo={liveActor}
              {chart}
              {value}
              isLive={recorder.isLive}
              steps={recorder.steps}
              type={eventType}
              ontype={(type) => (eventType = type)}
              onpreview={(paths) => (previewedPaths = paths)}
              onsent={() => (selection = undefined)}
            />
          </LiveControls>
        {:else if pane === 'details' && chart !== undefined}
          <Details {chart} {selection} {timers} onselect={selectInChart} onopenform={prepareEvent} />
        {:else if pane === 'pending' && hasPendingPane}
          <LiveControls isLive={recorder.isLive}><PendingPane {source} {id} /></LiveControls>
        {:else if pane === 'log' && source.logs !== undefined}
          <LogList {source} {id} atMs={selectedStep?.atMs} onselect={(atMs) => selectStep({ atMs })} />
        {:else if snapshot !== undefined}
          <ContextPane {recorder} {snapshot} {foundKeys} onfollow={(path) => (filterText = `.${path}`)} />
        {/if}
      </section>
    </section>
  </article>
</div>

<style>
.actor {
  container: actor / inline-size;
  height: 100%;
}

article {
  display: grid;
  grid-template:
    "head head" auto
    "strip strip" auto
    "trouble trouble" auto
    "possible events" auto
    "main events" minmax(0, 1fr)
    "main about" minmax(0, 1.3fr)
    "time about" auto / minmax(0, 1fr) minmax(340px, 28%);
  height: 100%;
  min-height: 0;
}

header {
  display: flex;
  grid-area: head;
  gap: 10px;
  align-items: center;
  padding: 8px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
}

h1 {
  flex: none;
  max-width: 50%;
  color: var(--dim);
  font-weight: 400;
}

.space {
  text-align: right;
  white-space: nowrap;
}

.space a {
  margin-right: 4px;
  text-decoration: none;
}

.trouble {
  grid-area: trouble;
  margin: 0;
  padding: 8px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
  overflow-wrap: anywhere;
}

.main {
  position: relative;
  grid-area: main;
  min-height: 0;
  background: var(--sunken);
}

.main > p {
  margin: 0;
  padding: 24px;
}

.outline {
  overflow: auto;
  height: 100%;
  padding: 12px 16px;
  background: var(--raised);
}

article > :global(.bar) {
  grid-area: time;
}

.events,
.about {
  display: flex;
  flex-direction: column;
  min-height: 0;
  border-left: 1px solid var(--line);
  background: var(--raised);
}

.events {
  grid-area: events;
}

.about {
  grid-area: about;
  border-top: 1px solid var(--line);
}

.about > .tabs {
  flex-wrap: wrap;
  align-self: stretch;
  margin: 8px 12px 0;
}

.about > .tabs button {
  flex: auto;
  padding-inline: 4px;
}

.pane {
  flex: 1;
  overflow: auto;
  min-height: 0;
  padding: 10px 16px 16px;
}

.pane.log {
  display: flex;
  flex-direction: column;
  overflow: hidden;
  padding: 8px 6px 0;
}

@container actor (max-width: 860px) {
  article {
    grid-template:
      "head" auto
      "strip" auto
      "trouble" auto
      "possible" auto
      "main" minmax(300px, 62vh)
      "time" auto
      "events" 320px
      "about" minmax(320px, auto) / minmax(0, 1fr);
    height: auto;
  }

  header {
    flex-wrap: wrap;
    gap: 4px 10px;
    padding: 8px 12px;
  }

  .state {
    white-space: normal;
  }

  /* The view tabs start a new line. */
  header .space {
    flex-basis: 100%;
    text-align: left;
  }

  header .tabs button {
    padding-inline: 7px;
  }

  .events,
  .about {
    border-left: 0;
  }
}
</style>
