<script lang="ts">
/** The cluster overview: status, leader, warnings, components, nodes, clock offsets and events. */
import { healthReportOf } from '../../../cluster/status/health.ts';
import { changesMax } from '../../../cluster/status/timeline.ts';
import { epochAndPhaseAt, isResponding, leaderOf, leaderTenureMs, skewOf } from '../../../cluster/status/view.ts';
import type { BrowserBus } from '../bus.ts';
import type { Router } from '../router.svelte.ts';
import { countText, durationSummary, timeOfDay } from '../text.ts';
import type { ActorRow } from '../tree/rows.ts';
import ClockSpread from './ClockSpread.svelte';
import Components from './Components.svelte';
import type { ClusterWatch } from './clusterWatch.svelte.ts';
import NodeTable from './NodeTable.svelte';
import WarningList from './WarningList.svelte';
import Words from './Words.svelte';
import { clusterWarnings } from './warnings.ts';

interface Props {
  readonly router: Router;
  readonly bus: BrowserBus;
  readonly watch: ClusterWatch;
  readonly ondismiss: (noticeKeys: readonly string[]) => void;
  /** All actors in the cluster. */
  readonly rows: readonly ActorRow[];
}
const { router, bus, watch, rows, ondismiss }: Props = $props();

const view = $derived(watch.view);
const leadership = $derived(view && leaderOf(view));
const report = $derived(view && healthReportOf(view, false));
const health = $derived(report?.health);
const healthTone = $derived.by(() => {
  if (health === 'healthy') return 'good';
  return health === 'degraded' ? 'warn' : 'bad';
});
const tenureMs = $derived(view && leaderTenureMs(view));
const referenceEpoch = $derived(
  view?.nodes.find(({ name }) => name === leadership?.leader)?.epoch ?? view?.nodes.find(({ epoch }) => epoch)?.epoch,
);
const warnings = $derived(view && report ? clusterWarnings(view, report, rows) : []);
const statusText = $derived.by(() => {
  const activeCount = warnings.filter(({ noticeKey }) => noticeKey === undefined).length;
  return activeCount === 0 ? 'No warnings' : countText(activeCount, 'warning');
});
const changes = $derived(watch.revision > 0 ? watch.timeline.changes : []);
/** The list is empty if the nodes run on other machines, because their clocks cannot be compared. */
const spreads = $derived(watch.revision > 0 ? watch.timeline.spreads : []);

const nodesText = $derived.by(() => {
  const countWithRole = (role: string): number => view?.nodes.filter((node) => node.role === role).length ?? 0;
  return `${countText(countWithRole('validator'), 'validator')}, ${countText(countWithRole('device'), 'device')}`;
});
const spreadMs = $derived.by(() => {
  const skews = view?.nodes.flatMap((node) => skewOf(view, node) ?? []) ?? [];
  return skews.length < 2 ? undefined : Math.max(...skews) - Math.min(...skews);
});

// ── Time ────────────────────────────────────────────────────────────────────

/** The redraw interval of the epoch dial. */
const tickMs = 200;
const dialCircumference = 2 * Math.PI * 34;
let nowMs = $state(Date.now());
$effect(() => {
  const timer = setInterval(() => (nowMs = Date.now()), tickMs);
  return () => clearInterval(timer);
});
const dial = $derived.by(() => {
  if (referenceEpoch === undefined) return undefined;
  const { epoch, phase } = epochAndPhaseAt(referenceEpoch, nowMs);
  const { epochDurationMs } = referenceEpoch;
  const remainingMs = (1 - phase) * epochDurationMs;
  const title = `Each epoch lasts ${durationSummary(epochDurationMs)}. The next one starts in ${durationSummary(remainingMs)}.`;
  return { epoch, elapsedArc: phase * dialCircumference, title };
});

const minuteMs = 60_000;
const timeRangesMinutes = [2, 10, 60];
const axisLengthMinMs = 10_000;
let minutes = $state(2);
const axis = $derived.by(() => {
  const timelines = watch.revision > 0 ? [...watch.timeline.nodes.values()] : [];
  const endMs = Math.max(0, ...timelines.map((spans) => spans.at(-1)?.toMs ?? 0));
  const firstSampleMs = Math.min(endMs, ...timelines.map((spans) => spans[0]?.fromMs ?? endMs));
  // The axis never starts before the first known sample.
  return { endMs, startMs: endMs - Math.min(minutes * minuteMs, Math.max(axisLengthMinMs, endMs - firstSampleMs)) };
});
</script>

{#snippet statistic(
  name: string,
  value: string,
  detail: string,
  tone = '',
)}
  <div>
    <dt>{name}</dt>
    <dd class={tone}>{value} <small>{detail}</small></dd>
  </div>
{/snippet}

{#if view === undefined}
  <p class="dim wait">Loading the cluster…</p>
{:else}
  <div class="cluster">
    <section class="panel summary" aria-label="Summary">
      <figure title={dial?.title}>
        <svg
          viewBox="0 0 80 80"
          width="72"
          height="72"
          role="img"
          aria-label={dial ? `Epoch ${dial.epoch}` : 'No epoch'}
        >
          <circle cx="40" cy="40" r="34" />
          <circle
            cx="40"
            cy="40"
            r="34"
            class="passed"
            stroke-dasharray="{dial?.elapsedArc ?? 0} {dialCircumference}"
            transform="rotate(-90 40 40)"
          />
          <text x="40" y="43">{dial?.epoch ?? '–'}</text>
          <text x="40" y="56" class="small">epoch</text>
        </svg>
      </figure>
      <dl class="facts">
        {@render statistic('Status', health ?? '', statusText, healthTone)}
        {@render statistic(
          'Leader',
          leadership?.leader ?? 'none',
          `Term ${leadership?.term ?? '–'}${tenureMs == null ? '' : `, for ${durationSummary(tenureMs)}`}`,
        )}
        {@render statistic(
          'Nodes online',
          `${view.nodes.filter(isResponding).length} of ${view.nodes.length}`,
          nodesText,
        )}
        {#if spreads.length > 0}
          {@render statistic(
            'Clock spread',
            spreadMs === undefined ? '–' : `${spreadMs.toFixed(1)} ms`,
            view.nodes.some(({ process }) => process === undefined)
              ? 'Between local nodes only'
              : 'Between any two nodes',
          )}
        {/if}
      </dl>
    </section>

    <div class="main">
      <WarningList {router} view="actors" {warnings} {ondismiss} />
      <Components {router} {bus} {view} components={report?.components ?? []} />
      <section class="panel nodes" aria-label="Nodes">
        <header>
          <h2>Nodes</h2>
          <label>
            <span class="unseen">Time range</span>
            <select bind:value={minutes}>
              {#each timeRangesMinutes as windowMinutes (windowMinutes)}
                <option value={windowMinutes}>Last {windowMinutes} min</option>
              {/each}
            </select>
          </label>
        </header>
        <NodeTable {router} {view} spans={watch.timeline.nodes} {axis} {referenceEpoch} />
      </section>
      {#if spreads.length > 0}
        <section class="panel clocks" aria-label="Clock offset">
          <h2>Clock offset <span class="dim">relative to the leader</span></h2>
          <ClockSpread {spreads} {axis} />
        </section>
      {/if}
    </div>

    <section class="panel changes" aria-label="Events">
      <h2>Events <span class="dim">{changes.length === changesMax ? `latest ${changesMax}` : ''}</span></h2>
      {#if changes.length === 0}
        <p class="dim">No recent events have been recorded. Elections, restarts and node failures appear here.</p>
      {:else}
        <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
        <ol tabindex="0" aria-label="Events, newest first">
          {#each changes as { atMs, text }, index (changes.length - index)}
            <li>
              <time class="dim">{timeOfDay(atMs)}</time> <span><Words {text} /></span>
            </li>
          {/each}
        </ol>
      {/if}
    </section>
  </div>
{/if}

<style>
.wait {
  padding: 24px;
}

.cluster {
  display: grid;
  grid-template: auto minmax(0, 1fr) / minmax(0, 1fr) minmax(260px, 340px);
  gap: 16px;
  min-height: 100%;
  max-width: 2000px;
  margin: 0 auto;
  padding: 16px;
}

.summary {
  display: flex;
  grid-column: 1 / -1;
  gap: 24px;
  align-items: center;
  padding: 12px 16px;
}

figure {
  margin: 0;
}

svg {
  display: block;
}

circle {
  fill: none;
  stroke: var(--line);
  stroke-width: 5;
}

.passed {
  stroke: var(--active);
}

text {
  fill: var(--ink);
  font-size: 18px;
  font-weight: 600;
  text-anchor: middle;
}

.small {
  fill: var(--dim);
  font-size: 11px;
  font-weight: 400;
}

dl {
  flex: 1;
}

.main {
  display: flex;
  flex-direction: column;
  gap: 16px;
  min-width: 0;
}

header {
  display: flex;
  align-items: center;
  justify-content: space-between;
  padding: 10px 16px 4px;
}

.clocks {
  display: flex;
  flex: 1 0 170px;
  flex-direction: column;
  gap: 12px;
  padding: 12px 16px;
}

h2 .dim {
  margin-left: 8px;
  font-weight: 400;
}

.changes {
  position: relative;
  min-height: 260px;
  padding: 12px 16px;
}

/* The event list scrolls instead of making its panel taller than the main column. */
.changes ol {
  position: absolute;
  inset: 40px 0 0;
  overflow: auto;
  padding: 0 16px 12px;
}

.changes li {
  display: flex;
  gap: 12px;
  padding: 5px 0;
}

.changes li span {
  min-width: 0;
  overflow-wrap: anywhere;
}

/* The node table needs the full width, so the events move below it. */
@media (max-width: 1200px) {
  .cluster {
    display: flex;
    flex-direction: column;
  }

  .clocks {
    flex: none;
    height: 200px;
  }

  .changes {
    min-height: 0;
  }

  .changes ol {
    position: static;
    max-height: 320px;
    margin: 8px -16px 0;
  }
}

@media (max-width: 900px) {
  .cluster {
    gap: 8px;
    padding: 8px;
  }

  .main {
    gap: 8px;
  }

  .summary {
    gap: 12px;
    padding: 12px;
  }
}
</style>
