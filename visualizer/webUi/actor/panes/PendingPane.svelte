<script lang="ts">
/** Shows the pending work of a durable actor or job, and lets an operator end a task or a job that hangs. */
import type { PendingWork, WorkItem } from '../../../../protocol/supervisor/verbs.ts';
import { interruptionText, unfinishedJobStates, workDetails } from '../../../../protocol/supervisor/workText.ts';
import { eventText } from '../../../chart/wording.ts';
import { Command } from '../../commands/command.svelte.ts';
import OutcomeText from '../../commands/OutcomeText.svelte';
import { sendEvent } from '../../commands/sendEvent.ts';
import { poll } from '../../poll.ts';
import type { ActorDataSource } from '../../source.ts';
import { countText, dateTimeText, keyText, relativeTimeText } from '../../text.ts';

interface Props {
  readonly source: ActorDataSource;
  readonly id: string;
}
const { source, id }: Props = $props();

const refreshMs = 2_000;

let pending = $state.raw<PendingWork>();
let errorMessage = $state('');
const command = new Command();
const items = $derived(pending?.work ?? []);

$effect(() => {
  const requestedId = id;
  // Each outcome reloads the list.
  void command.outcome;
  const refresh = async (): Promise<void> => {
    const reply = await source.pending?.(requestedId);
    if (requestedId === id) pending = reply;
  };
  return poll(refreshMs, refresh, (message) => (errorMessage = message));
});

const timeText = (atMs: number): string => `${relativeTimeText(atMs)}, at ${dateTimeText(atMs)}`;

// Both functions keep the actor's id, because the page can change while the dialog is open.
const cancel = ({ name }: WorkItem, actorId: string): Promise<unknown> => {
  const loss = 'Its unfinished work is lost, and it is not retried.';
  const confirm = { question: `Cancel the job ${keyText(name)}?`, loss, action: 'Cancel job' };
  const send = async (requestId: string) => {
    const outcome = await sendEvent(source, actorId, { type: 'cancel' }, requestId);
    return outcome.kind === 'succeeded' ? `Cancelled the job ${keyText(name)}.` : outcome;
  };
  return command.run(send, { confirm });
};
const interrupt = ({ name, id: path = name }: WorkItem, actorId: string): Promise<unknown> =>
  command.run(async () => `Interrupted ${name}: ${interruptionText(await source.interrupt?.(actorId, path))}.`, {
    confirm: {
      question: `Interrupt the task ${name}?`,
      loss: 'The result of this attempt is lost.',
      action: 'Interrupt',
    },
  });
</script>

{#if errorMessage !== ''}
  <p class="bad" role="alert">{errorMessage}</p>
{/if}
<OutcomeText outcome={command.outcome} />
<ul>
  {#each items as item}
    {@const { kind, lastError } = item}
    <li>
      {#if source.mayControl && kind === 'job' && unfinishedJobStates.includes(item.state)}
        <button disabled={command.isRunning} onclick={() => cancel(item, id)}>Cancel job</button>
      {:else if source.mayControl && kind === 'task' && item.state === 'running' && pending?.work !== undefined}
        <button aria-label="Interrupt {item.name}" disabled={command.isRunning} onclick={() => interrupt(item, id)}>
          Interrupt
        </button>
      {/if}
      <span class="dim">{kind}</span>
      <strong>{kind === 'timer' ? eventText({ type: item.name }) : keyText(item.name)}</strong>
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
