<script lang="ts">
/** The dialog with which an operator starts, restarts, stops or kills an actor or a process. */
import { askVerb } from '../../../bus/askVerb.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { BrowserBus } from '../bus.ts';
import type { ActorRow } from './rows.ts';

interface Props {
  readonly bus: BrowserBus;
  readonly actor: ActorRow;
  readonly onclose: () => void;
}
const { bus, actor, onclose }: Props = $props();

let crashExplanation = $state('');
let errorMessage = $state('');
const isDown = $derived(actor.status === 'stopped' || actor.status === 'failed');

$effect(() => {
  askVerb(bus, actor.controller ?? '', 'supervisor.explain', { id: actor.id }).then(
    ({ text }) => (crashExplanation = text),
    (error: unknown) => (errorMessage = errorText(error)),
  );
});

const sendCommand = async (command: 'start' | 'restart' | 'stop' | 'kill'): Promise<void> => {
  try {
    await askVerb(bus, actor.controller ?? '', `supervisor.${command}`, { id: actor.id, by: 'visualizer' });
    onclose();
  } catch (error) {
    errorMessage = errorText(error);
  }
};
</script>

<dialog
  class="panel"
  aria-labelledby="control-title"
  {@attach (dialog: HTMLDialogElement) => dialog.showModal()}
  {onclose}
>
  <h2 id="control-title">{actor.id} <span class="tag">{actor.status}</span></h2>
  <p>{isDown ? '' : 'If it crashes: '}{crashExplanation || '…'}</p>
  {#if errorMessage !== ''}
    <p class="bad" role="alert">{errorMessage}</p>
  {/if}
  <div class="end">
    {#if isDown}
      <button class="primary" onclick={() => sendCommand('start')}>Start</button>
    {:else}
      <button onclick={() => sendCommand('restart')}>Restart</button>
      <button onclick={() => sendCommand('stop')}>Stop</button>
      <button class="bad" onclick={() => sendCommand('kill')}>Kill</button>
    {/if}
    <span class="space"></span>
    <button onclick={onclose}>Cancel</button>
  </div>
</dialog>

<style>
h2 {
  overflow-wrap: anywhere;
}
</style>
