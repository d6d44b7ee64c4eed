<script lang="ts">
/** The facts about one supervisor or actor, and what its crash would restart. */
import type { Snippet } from 'svelte';
import type { Supervision } from '../../../protocol/supervisor/verbs.ts';
import { countText, cpuText, durationSummary, fileSizeText, formatNumber } from '../text.ts';
import { type Branch, exitText, isSupervisor } from './branches.ts';
import type { Prediction } from './prediction.ts';

interface Props {
  readonly branch: Branch;
  readonly prediction: Prediction | undefined;
  /** Shown below the facts. */
  readonly children: Snippet;
}
const { branch, prediction, children }: Props = $props();

const strategyTexts: Readonly<Record<Supervision['strategy'], string>> = {
  one_for_one: 'A child that crashes is restarted alone.',
  one_for_all: 'If one child crashes, all children are restarted.',
  rest_for_one: 'If a child crashes, it and the children below it are restarted.',
  dynamic: 'Children are added at run time. A child that crashes is restarted alone.',
};
/** A longer list of affected children is cut off. */
const namesMax = 20;

const facts = $derived.by(() => {
  const { status, uptimeMs, state, supervision, restarts, lastExit, mailbox, isolation, pid, usage } = branch;
  const { remaining, intensity = 0, periodMs = 0 } = supervision?.budget ?? {};
  const budgetText = `${remaining} of ${countText(intensity, 'restart')} left, per ${durationSummary(periodMs)}`;
  return Object.entries({
    Status: status === 'running' ? `running for ${durationSummary(uptimeMs)}` : status,
    State: !isSupervisor(branch) && state,
    Strategy: supervision?.strategy,
    Budget: supervision && (remaining === undefined ? 'no restart limit' : budgetText),
    Restarts: formatNumber(restarts),
    [branch.crashedAgoMs === undefined ? 'Last exit' : 'Last crash']: lastExit && exitText(branch),
    Mailbox: mailbox > 0 && countText(mailbox, 'message'),
    Isolation: isolation === 'process' && pid !== null ? `process ${pid}` : isolation !== 'inline' && isolation,
    Memory: usage && fileSizeText(usage.memoryBytes),
    CPU: usage?.cpuPercent !== undefined && `${cpuText(usage.cpuPercent)} of one core`,
  }).filter(([, text]) => text);
});

const nameList = (ids: readonly string[]): string => {
  const names = ids.slice(0, namesMax).map((id) => id.slice(id.lastIndexOf('/') + 1));
  return `${names.join(', ')}${ids.length > namesMax ? ` and ${formatNumber(ids.length - namesMax)} more` : ''}`;
};
</script>

<dl>
  {#each facts as [title, text] (title)}
    <dt>{title}</dt>
    <dd class="clamp" title={String(text)}>{text}</dd>
  {/each}
</dl>
{@render children()}
{#if branch.supervision !== undefined}
  <p class="dim">{strategyTexts[branch.supervision.strategy]}</p>
{/if}
{#if prediction !== undefined}
  {@const { restarts, stops, escalates, text } = prediction}
  <section aria-label="If it crashed now">
    <h3>If it crashed now</h3>
    {#if restarts.length + stops.length === 0}
      <p>{text}</p>
    {/if}
    {#if escalates}
      <p class="warn">Its supervisor would exit and escalate the failure.</p>
    {/if}
    {#if restarts.length > 0}
      <p><span class="dim">Would restart:</span> {nameList(restarts)}</p>
    {/if}
    {#if stops.length > 0}
      <p><span class="dim">Would stop and stay down:</span> {nameList(stops)}</p>
    {/if}
  </section>
{/if}

<style>
dl {
  display: grid;
  grid-template-columns: 72px minmax(0, 1fr);
  gap: 4px 12px;
  margin: 8px 0 0;
}

dt {
  color: var(--dim);
}

dd,
p {
  margin: 0;
  overflow-wrap: anywhere;
}

p {
  margin-top: 6px;
}

/* The prediction stays in view when the facts above it need scrolling. */
section {
  position: sticky;
  bottom: 0;
  margin-top: 12px;
  padding: 10px 12px;
  border: 1px dashed var(--accent);
  border-radius: 8px;
  background: var(--raised);
}
</style>
