<script lang="ts">
/** Shows what a durable actor is waiting for, according to its stored state: timers, tasks and child machines. */
import type { PendingWork } from '../../../../protocol/supervisor/verbs.ts';
import { stateText } from '../../../../protocol/supervisor/withoutSchemas.ts';
import { poll } from '../../poll.ts';
import type { ActorDataSource } from '../../source.ts';
import { countText, dateTimeText, durationSummary } from '../../text.ts';

interface Props {
  readonly source: ActorDataSource;
  readonly id: string;
}
const { source, id }: Props = $props();

const refreshMs = 2_000;

let pending = $state.raw<PendingWork>();
let errorMessage = $state('');

$effect(() => {
  const requestedId = id;
  const refresh = async (): Promise<void> => {
    const reply = await source.pending?.(requestedId);
    if (requestedId === id) pending = reply;
  };
  return poll(refreshMs, refresh, (message) => (errorMessage = message));
});

const relativeText = (atMs: number): string =>
  atMs < Date.now() ? `${durationSummary(Date.now() - atMs)} ago` : `in ${durationSummary(atMs - Date.now())}`;
</script>

{#if errorMessage !== ''}
  <p class="bad" role="alert">{errorMessage}</p>
{/if}
<ul>
  {#each pending?.timers ?? [] as timer}
    <li>
      <strong>Timer</strong>
      due {relativeText(timer.dueMs)}, at {dateTimeText(timer.dueMs)}
      <code class="dim">{timer.event}{timer.child === '' ? '' : ` in ${timer.child}`}</code>
    </li>
  {/each}
  {#each pending?.children ?? [] as child}
    <li>
      <strong>{child.source}</strong>
      <span class:bad={child.status === 'failed'} class:warn={child.status === 'retrying'}>{child.status}</span>
      {#if child.value !== undefined}
        in the state {stateText(child.value)}
      {:else if child.retry !== undefined}
        {relativeText(child.retry.atMs)}, after {countText(child.retry.failures, 'failure')}
      {/if}
      <code class="dim">{child.id}</code>
    </li>
  {/each}
</ul>
{#if pending?.omitted}
  <p class="dim">{countText(pending.omitted, 'more item')} not shown.</p>
{:else if pending !== undefined && pending.timers.length + pending.children.length === 0}
  <p class="dim">This actor has no timers, tasks or child machines. Only an event can change its state.</p>
{/if}

<style>
ul {
  padding: 0;
}

li {
  margin-bottom: 6px;
}

code {
  display: block;
  overflow-wrap: anywhere;
}
</style>
