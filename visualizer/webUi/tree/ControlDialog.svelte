<script lang="ts">
/** The dialog with which an operator starts, restarts, stops or kills an actor or a process. */
import { askVerb } from '../../../bus/askVerb.ts';
import type { BrowserBus } from '../bus.ts';
import { Command } from '../commands/command.svelte.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { uiErrorText } from '../commands/outcome.ts';
import { showModal } from '../showModal.ts';
import type { ActorRow } from './rows.ts';

interface Props {
  readonly bus: BrowserBus;
  /** The row as it was when the dialog opened. */
  readonly actor: ActorRow;
  readonly rows: readonly ActorRow[];
  readonly onclose: () => void;
}
const { bus, actor, rows, onclose }: Props = $props();

const command = new Command();
const current = $derived(
  rows.find(({ id, controller }) => id === actor.id && controller === actor.controller) ?? actor,
);
let sentIncarnation = 0;
const isDown = ({ status }: ActorRow): boolean => status === 'stopped' || status === 'failed';
const explanation = $derived(askVerb(bus, actor.controller ?? '', 'supervisor.explain', { id: actor.id }));

// A command to a NATS server takes its own reply down with it, so the outcome is read from the tree instead.
$effect(() => {
  if (command.outcome?.kind !== 'unknown') return;
  if ((current.incarnation ?? 0) > sentIncarnation)
    command.outcome = { kind: 'succeeded', text: 'It has started again.' };
  else if (isDown(current) && !isDown(actor)) command.outcome = { kind: 'succeeded', text: 'It has stopped.' };
});

const sendCommand = (name: 'start' | 'restart' | 'stop' | 'kill'): Promise<unknown> =>
  command.run(async () => {
    sentIncarnation = current.incarnation ?? 0;
    await askVerb(bus, actor.controller ?? '', `supervisor.${name}`, { id: actor.id, by: 'visualizer' });
    return void onclose();
  });
/** A command that may have taken effect is not offered again. */
const isSent = $derived(command.outcome !== undefined && command.outcome.kind !== 'failed');
</script>

<dialog class="panel" aria-labelledby="control-title" {@attach showModal} {onclose}>
  <h2 id="control-title">{actor.id} <span class="tag">{current.status}</span></h2>
  {#await explanation then { text }}
    <p>{isDown(actor) ? '' : 'If it crashes: '}{text}</p>
  {:catch error}
    <p class="bad" role="alert">{uiErrorText(error)}</p>
  {/await}
  {#if !isDown(actor) && !isSent}
    <p>Restart, Stop and Kill discard all of its state that is not stored.</p>
  {/if}
  <OutcomeText outcome={command.outcome} />
  <div class="end">
    {#if isDown(actor) && !isSent}
      <button class="primary" disabled={command.isRunning} onclick={() => sendCommand('start')}>Start</button>
    {:else if !isSent}
      <button disabled={command.isRunning} onclick={() => sendCommand('restart')}>Restart</button>
      <button disabled={command.isRunning} onclick={() => sendCommand('stop')}>Stop</button>
      <button class="bad" disabled={command.isRunning} onclick={() => sendCommand('kill')}>Kill</button>
    {/if}
    <span class="space"></span>
    <!-- svelte-ignore a11y_autofocus (a repeated Enter must not run a command) -->
    <button autofocus onclick={onclose}>{isSent || command.isRunning ? 'Close' : 'Cancel'}</button>
  </div>
</dialog>
