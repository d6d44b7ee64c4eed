<script lang="ts">
/** The node table, with each node's current status and a timeline of its roles. */
import type { NodeActivity, Span } from '../../../cluster/status/timeline.ts';
import {
  type ClusterView,
  isResponding,
  leaderOf,
  type NodeView,
  restartsOf,
  skewOf,
  type TimedEpoch,
  totalRestartsOf,
} from '../../../cluster/status/view.ts';
import type { Router } from '../router.svelte.ts';
import { cpuText, fileSizeText, timeOfDay, withSign } from '../text.ts';
import { activityOf, usageOf } from '../tree/rows.ts';
import { type Axis, computeTicks } from './axis.ts';
import Words from './Words.svelte';
import { mainActorIdOf } from './warnings.ts';

interface Props {
  readonly router: Router;
  readonly view: ClusterView;
  readonly spans: ReadonlyMap<string, readonly Span[]>;
  readonly axis: Axis;
  /** The epoch reading from which the epoch numbers on the time axis are computed. */
  readonly referenceEpoch: TimedEpoch | undefined;
}
const { router, view, spans, axis, referenceEpoch }: Props = $props();
const leader = $derived(leaderOf(view).leader);

const roleLabels: Readonly<Record<NodeActivity, string>> = {
  leads: 'Leader',
  follows: 'Follower',
  alone: 'No leader',
  away: 'Unreachable',
};

// ── Timeline ────────────────────────────────────────────────────────────────

let width = $state(600);
const ticks = $derived(computeTicks(axis, width));
const lengthMs = $derived(axis.endMs - axis.startMs);
const percent = (ms: number): string => `${Math.max(0, (100 * (ms - axis.startMs)) / lengthMs).toFixed(2)}%`;
const visibleSpansOf = (name: string): readonly Span[] =>
  (spans.get(name) ?? []).filter(({ toMs }) => toMs > axis.startMs);
const epochLabelAt = (ms: number): string => {
  if (referenceEpoch === undefined) return '';
  const { epoch, epochStartMs, epochDurationMs, offsetMs } = referenceEpoch;
  const pastEpoch = epoch + Math.floor((ms + offsetMs - epochStartMs) / epochDurationMs);
  return pastEpoch < 0 ? '' : `epoch ${pastEpoch}`;
};

// ── Current status ──────────────────────────────────────────────────────────

const skewText = (node: NodeView): string => {
  const skew = skewOf(view, node);
  return skew === null ? '–' : `${withSign(skew, 1)} ms`;
};
const tone = (node: NodeView): string => {
  if (!isResponding(node)) return 'bad';
  return node.epoch?.synchronized === true ? 'good' : 'warn';
};
</script>

<table>
  <thead>
    <tr>
      <th scope="col">Node</th>
      <th scope="col">Status</th>
      <th scope="col" class="number">Clock offset</th>
      <th scope="col" class="number">Epoch</th>
      <th scope="col" class="number">Restarts</th>
      <th scope="col" class="number">Memory</th>
      <th scope="col" class="number">CPU</th>
      <th scope="col" class="past">
        <span class="unseen">History</span>
        <div class="axis" bind:clientWidth={width} aria-hidden="true">
          {#each ticks as { fraction, atMs, text } (atMs)}
            <span class:last={fraction * width > width - 60} style:left="{100 * fraction}%"
              >{text}<i>{epochLabelAt(atMs)}</i></span
            >
          {/each}
        </div>
      </th>
    </tr>
  </thead>
  <tbody>
    {#each view.nodes as node (node.name)}
      {@const usage = usageOf(node)}
      <tr data-node={node.name}>
        <th scope="row">
          <span class="dot {tone(node)}" aria-hidden="true"></span>
          <a class="wrapped" href={router.href('actors', mainActorIdOf(node))}>{node.name}</a>
          {#if node.name === leader}
            <span class="mark">leader</span>
          {/if}
        </th>
        <td class="dim">
          <span class="wrapped"><Words text={activityOf(node)} /></span>
        </td>
        <td class="number" title="Offset from the leader's cluster clock">{skewText(node)}</td>
        <td class="number" title={node.epoch && `Term ${node.epoch.term}`}>{node.epoch?.epoch ?? '–'}</td>
        <td
          class="number"
          title="Process restarts: {restartsOf(node)}. Actor restarts: {totalRestartsOf(node) - restartsOf(node)}."
        >
          {node.passingChecks === undefined ? totalRestartsOf(node) : '–'}
        </td>
        <td class="number" title="Resident memory">{usage ? fileSizeText(usage.memoryBytes) : '–'}</td>
        <td class="number cpu" title="100% is one core">
          {usage?.cpuPercent === undefined ? '–' : cpuText(usage.cpuPercent)}
        </td>
        <td class="past">
          <div class="track">
            {#each ticks as { fraction, atMs } (atMs)}
              <b style:left="{100 * fraction}%"></b>
            {/each}
            {#each visibleSpansOf(node.name) as { doing: activity, fromMs, toMs } (fromMs)}
              <i
                class={activity}
                style:left={percent(fromMs)}
                style:right="{(100 * (axis.endMs - toMs)) / lengthMs}%"
                title="{node.name}: {roleLabels[activity]}, {timeOfDay(fromMs)} – {timeOfDay(toMs)}"
              ></i>
            {/each}
          </div>
        </td>
      </tr>
    {/each}
  </tbody>
</table>
<p class="legend" aria-hidden="true">
  {#each Object.entries(roleLabels) as [activity, text] (activity)}
    <span><i class={activity}></i>{text}</span>
  {/each}
</p>

<style>
th,
td {
  height: 36px;
  padding: 0 10px;
  white-space: nowrap;
}

th:first-child {
  padding-left: 16px;
}

.wrapped {
  display: inline-block;
  width: max-content;
  max-width: max(140px, 10.5vw);
  overflow-wrap: anywhere;
  vertical-align: middle;
  white-space: normal;
}

.cpu {
  min-width: 58px;
}

.mark {
  margin-left: 6px;
}

.past {
  width: 100%;
  padding: 0 16px 0 20px;
}

.axis,
.track {
  position: relative;
  min-width: 120px;
  height: 36px;
}

.axis span {
  position: absolute;
  top: 4px;
  padding-left: 5px;
  border-left: 1px solid var(--line);
  font-size: 11px;
  font-weight: 400;
  line-height: 14px;
}

.axis span.last {
  visibility: hidden;
}

.axis i {
  display: block;
  font-style: normal;
}

.track b {
  position: absolute;
  top: 0;
  bottom: 0;
  border-left: 1px solid var(--line);
}

.track {
  overflow: hidden;
}

.track i {
  position: absolute;
  top: 11px;
  height: 14px;
  min-width: 2px;
  border-radius: 3px;
}

.legend {
  display: flex;
  flex-wrap: wrap;
  gap: 4px 16px;
  justify-content: flex-end;
  margin: 0;
  padding: 8px 16px 10px;
  border-top: 1px solid var(--line);
  color: var(--dim);
  font-size: 12px;
}

.legend i {
  display: inline-block;
  width: 10px;
  height: 10px;
  margin-right: 6px;
  border-radius: 3px;
}

.leads {
  background: var(--leads);
}

.follows {
  background: var(--follows);
}

.alone {
  background: var(--alone);
}

.away {
  background: var(--away);
}

/* On narrow screens, the timeline wraps below the node. */
@media (max-width: 900px) {
  tr {
    display: grid;
    grid-template-columns: fit-content(60%) minmax(0, 1fr) auto;
    align-items: center;
    padding: 4px 0;
  }

  thead th:not(.past),
  td:nth-of-type(n + 3):not(.past) {
    display: none;
  }

  th,
  td {
    display: flex;
    align-items: center;
    height: 28px;
  }

  /* The status is truncated before the name and the clock offset. */
  td:nth-of-type(1) {
    display: block;
    overflow: hidden;
    padding: 0;
    line-height: 28px;
    text-align: right;
    text-overflow: ellipsis;
  }

  td:nth-of-type(2) {
    padding-right: 16px;
  }

  .past {
    grid-column: 1 / -1;
    padding: 0 16px;
  }

  .axis,
  .track {
    width: 100%;
  }

  .track {
    height: 24px;
  }

  .track i {
    top: 5px;
  }

  thead .past {
    height: 36px;
  }

  .legend {
    display: grid;
    grid-template-columns: repeat(2, max-content);
    justify-content: start;
  }
}
</style>
