<script lang="ts">
/** The cluster's conversation as a sequence diagram, with one lane per node. */
import { untrack } from 'svelte';
import { isRemoteDevice, isResponding, leaderOf, type NodeView } from '../../../cluster/status/view.ts';
import Rows from '../actor/Rows.svelte';
import type { ClusterWatch } from '../overview/clusterWatch.svelte.ts';
import { mainActorIdOf } from '../overview/warnings.ts';
import type { Router } from '../router.svelte.ts';
import { countText } from '../text.ts';
import { activityOf } from '../tree/rows.ts';
import type { ConversationWatch } from './conversationWatch.ts';
import { type DiagramRow, nodesOf, withLifelines } from './lifelines.ts';
import SequenceRow from './SequenceRow.svelte';

interface Props {
  readonly router: Router;
  readonly watch: ClusterWatch;
  readonly messages: ConversationWatch;
}
const { router, watch, messages }: Props = $props();

/** Every validator has a lane. Devices have one up to this total, and the remaining ones share the last lane. */
const lanesMax = 8;
/** Sizes in pixels. The minimum width of all lanes leaves space for the longest label. */
const timeWidth = 100;
const laneWidthMin = 190;
const lanesWidthMin = 760;
const rowHeight = 32;
const redrawMs = 200;

const nodes = $derived(watch.view?.nodes ?? []);
const laneNodes = $derived(
  nodes.length <= lanesMax ? nodes : nodes.filter(({ role }, i) => role === 'validator' || i < lanesMax - 1),
);
const otherCount = $derived(nodes.length - laneNodes.length);
let rows = $state.raw<readonly DiagramRow[]>([]);
/** A removed node keeps its lane while it has rows. */
const formerNames = $derived(
  [...new Set(rows.flatMap(nodesOf))].filter((name) => nodes.length > 0 && !nodes.some((node) => node.name === name)),
);
const laneNames = $derived([...laneNodes.map(({ name }) => name), ...formerNames]);
const otherLabels = $derived([
  ...formerNames.map((name) => `${name} (not a member)`),
  ...(otherCount > 0 ? [countText(otherCount, 'other device')] : []),
]);
const laneCount = $derived(laneNodes.length + otherLabels.length);
let width = $state.raw(0);
const laneWidth = $derived(Math.max(laneWidthMin, Math.max(lanesWidthMin, width - timeWidth) / laneCount));
const laneXs = $derived(Array.from({ length: laneCount }, (_, i) => timeWidth + laneWidth * (i + 0.5)));
const lanes = $derived(new Map(laneNames.map((name, i) => [name, laneXs[i] ?? 0])));

/** The nodes whose whole flight recorder has been read. */
const readNodes = new Set<string>();
/** A remote device's link may be metered, so it is read once while synchronised, and otherwise once per epoch. */
const lastReadPhases = new Map<string, string>();
$effect(() => {
  for (const node of laneNodes.filter(isResponding)) {
    const phase = node.epoch?.synchronized ? 'synchronized' : `epoch ${node.epoch?.epoch}`;
    if (isRemoteDevice(node) && lastReadPhases.get(node.name) === phase) continue;
    lastReadPhases.set(node.name, phase);
    void messages
      .readStates(node, { isFirstRead: !readNodes.has(node.name) })
      .then((hasReplied) => (hasReplied ? readNodes.add(node.name) : lastReadPhases.delete(node.name)));
  }
});

let isScrolledUp = $state(false);
let nowMs = $state.raw(Date.now());
let isUnicastDenied = $state.raw(false);
$effect(() => {
  const redraw = (): void => {
    if (document.hidden) return;
    nowMs = Date.now();
    messages.conversation.advanceTo(nowMs);
    rows = withLifelines(messages.conversation.rows);
    isUnicastDenied = messages.isUnicastDenied;
  };
  untrack(redraw);
  const timer = setInterval(redraw, redrawMs);
  return () => clearInterval(timer);
});

const leader = $derived(watch.view && leaderOf(watch.view).leader);
const toneOf = (node: NodeView): string => {
  if (!isResponding(node)) return 'bad';
  return node.epoch?.synchronized === true ? 'good' : 'warn';
};
</script>

<div class="sequence">
  {#if isUnicastDenied}
    <p class="warn notice">
      This NATS server does not yet let the web UI observe messages to a single node, so only broadcasts are shown.
      Upgrade and restart the machine that runs it.
    </p>
  {/if}
  <div class="diagram sideways" bind:clientWidth={width}>
    <div class="inner" style:min-width="{timeWidth + laneWidth * laneCount}px">
      <ul class="heads" aria-label="Lanes" style:padding-left="{timeWidth}px">
        {#each laneNodes as node (node.name)}
          <li style:width="{laneWidth}px">
            <a
              href={router.href('actors', mainActorIdOf(node))}
              class:leader={node.name === leader && isResponding(node)}
            >
              <strong><span class="dot {toneOf(node)}" aria-hidden="true"></span>{node.name}</strong>
              <small>{activityOf(node)}</small>
            </a>
          </li>
        {/each}
        {#each otherLabels as label (label)}
          <li style:width="{laneWidth}px"><span class="others">{label}</span></li>
        {/each}
      </ul>
      <div class="rows">
        {#each laneXs as x (x)}
          <i class="lifeline" style:left="{x}px"></i>
        {/each}
        {#if laneCount > 0}
          <Rows {rows} {rowHeight} keyOf={({ row }) => row.key} selected={undefined} label="Messages" bind:isScrolledUp>
            {#snippet row(
              item: DiagramRow,
            )}
              <SequenceRow {...item} {lanes} {laneXs} {nowMs} />
            {/snippet}
          </Rows>
        {/if}
      </div>
    </div>
  </div>
  <p class="legend" aria-hidden="true">
    <span><i class="message"></i>Message</span>
    <span><i class="routine"></i>Routine messages, folded</span>
    <span><i class="leads"></i>Leader</span>
    <span><i class="away"></i>Silent</span>
  </p>
</div>

<style>
.sequence,
.inner,
.rows {
  display: flex;
  flex-direction: column;
  height: 100%;
  min-height: 0;
}

.notice {
  margin: 0;
  padding: 8px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
}

.diagram {
  flex: 1;
  overflow-y: hidden;
  min-height: 0;
}

.heads {
  display: flex;
  border-bottom: 1px solid var(--line);
}

.heads li {
  display: grid;
  flex: none;
  place-content: center;
  padding: 8px 4px;
}

.heads a,
.others {
  min-width: 160px;
  padding: 3px 12px;
  border: 1px solid var(--strong-line);
  border-radius: 8px;
  color: inherit;
  text-align: center;
  text-decoration: none;
  overflow-wrap: anywhere;
}

.heads .leader {
  border-color: var(--active);
  background: var(--accent-ground);
}

.others {
  border-style: dashed;
}

strong {
  font-weight: 600;
}

small {
  display: block;
  color: var(--dim);
  font-size: 12px;
  line-height: 16px;
}

.rows {
  position: relative;
  flex: 1;
}

.lifeline {
  position: absolute;
  top: 0;
  bottom: 0;
  border-left: 1px solid var(--strong-line);
  translate: -50% 0;
}

.legend {
  display: flex;
  flex-wrap: wrap;
  gap: 4px 16px;
  justify-content: flex-end;
  margin: 0;
  padding: 6px 16px;
  border-top: 1px solid var(--line);
  background: var(--raised);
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

.legend .message,
.legend .routine {
  width: 18px;
  height: 5px;
  border-top: 1.5px solid var(--accent);
  border-radius: 0;
}

.legend .routine {
  border-top: 1.5px dashed var(--dim);
}

.leads {
  background: var(--leads);
}

.away {
  background: var(--away);
}
</style>
