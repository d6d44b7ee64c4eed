<script lang="ts">
/** Shows the pending work of a durable actor or job, and lets an operator end a task or a job that hangs. */
import { errorText } from '../../../../protocol/errors.ts';
import type { PendingWork, WorkItem } from '../../../../protocol/supervisor/verbs.ts';
import { interruptionText, unfinishedJobStates, workDetails } from '../../../../protocol/supervisor/workText.ts';
import { eventText } from '../../../chart/wording.ts';
import { poll } from '../../poll.ts';
import type { ActorDataSource } from '../../source.ts';
import { countText, dateTimeText, relativeTimeText } from '../../text.ts';

interface Props {
  readonly source: ActorDataSource;
  readonly id: string;
}
const { source, id }: Props = $props();

const refreshMs = 2_000;

let pending = $state.raw<PendingWork>();
let errorMessage = $state('');
/** The result of the last button. Changing it reloads the list. */
let outcome = $state.raw<{ readonly id: string; readonly text: string }>();
const items = $derived(pending?.work ?? []);

$effect(() => {
  const requestedId = id;
  void outcome;
  const refresh = async (): Promise<void> => {
    const reply = await source.pending?.(requestedId);
    if (requestedId === id) pending = reply;
  };
  return poll(refreshMs, refresh, (message) => (errorMessage = message));
});

const timeText = (atMs: number): string => `${relativeTimeText(atMs)}, at ${dateTimeText(atMs)}`;

const end = async (question: string, action: () => Promise<string>): Promise<void> => {
  if (confirm(question)) outcome = { id, text: await action().catch(errorText) };
};
const cancel = ({ name }: WorkItem): Promise<void> =>
  end(`Cancel the job ${name}?`, () => source.send(id, { type: 'cancel' }).then(() => `Cancelled ${name}.`));
const interrupt = ({ name, id: path = name }: WorkItem): Promise<void> =>
  end(
    `Interrupt the task ${name}?`,
    async () => `Interrupted ${name}: ${interruptionText(await source.interrupt?.(id, path))}.`,
  );
</script>

{#if errorMessage !== ''}
  <p class="bad" role="alert">{errorMessage}</p>
{/if}
{#if outcome?.id === id}
  <p class="warn" role="status">{outcome.text}</p>
{/if}
<ul>
  {#each items as item}
    {@const { kind, lastError } = item}
    <li>
      {#if source.mayControl && kind === 'job' && unfinishedJobStates.includes(item.state)}
        <button onclick={() => cancel(item)}>Cancel job</button>
      {:else if source.mayControl && kind === 'task' && item.state === 'running' && pending?.work !== undefined}
        <button aria-label="Interrupt {item.name}" onclick={() => interrupt(item)}>Interrupt</button>
      {/if}
      <span class="dim">{kind}</span>
      <strong>{kind === 'timer' ? eventText({ type: item.name }) : item.name}</strong>
      <span class:bad={item.state === 'failed'} class:warn={item.state === 'retrying'}>{item.state}</span>
      {#each workDetails(item, timeText) as detail}
        <div>{detail}</div>
      {/each}
      {#if lastError !== undefined}
        <div class="bad">{lastError}</div>
      {/if}
      {#if item.id}
        <code class="dim">{item.id}</code>
      {/if}
    </li>
  {/each}
</ul>
{#if pending?.omitted}
  <p class="dim">{countText(pending.omitted, 'more item')} not shown.</p>
{:else if pending !== undefined && items.length === 0}
  <p class="dim">This actor has no timers, schedules, tasks or child machines. Only an event can change its state.</p>
{/if}

<style>
ul {
  padding: 0;
}

li {
  display: flow-root;
  margin-bottom: 10px;
  overflow-wrap: anywhere;
}

button {
  float: right;
}

code {
  display: block;
}
</style>
