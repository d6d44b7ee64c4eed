<script lang="ts">
/** The dialog that lists the keyboard shortcuts. */
import { showModal } from './showModal.ts';

interface Props {
  readonly onclose: () => void;
}
const { onclose }: Props = $props();

const keys = [
  ['/', 'Search actors (or Ctrl-K)'],
  ['Tab', 'Focus the states of a statechart'],
  ['← ↑ → ↓', 'Move between states'],
  ['Enter', 'Show the details of a state'],
  ['+ - 0', 'Zoom in, zoom out, fit to window'],
  ['F', 'Follow the active state'],
  ['Esc', 'Close a dialog or clear the selection'],
  ['↑ ↓', 'Move between steps in the event list'],
  ['?', 'Show this help'],
] as const;
</script>

<dialog class="panel" aria-labelledby="keys-title" {@attach showModal} {onclose}>
  <h2 id="keys-title">Keyboard shortcuts</h2>
  <dl>
    {#each keys as [key, description] (key)}
      <dt><kbd>{key}</kbd></dt>
      <dd>{description}</dd>
    {/each}
  </dl>
  <form method="dialog">
    <div class="end"><button>Close</button></div>
  </form>
</dialog>

<style>
dl {
  display: grid;
  grid-template-columns: auto 1fr;
  gap: 8px 16px;
  margin: 12px 0 16px;
}

dd {
  margin: 0;
}
</style>
