<script lang="ts">
/** The buttons on the corners of compound states, which collapse and expand them. */
import type { PlacedBox } from '../../../chart/layOut.ts';

interface Props {
  readonly boxes: readonly PlacedBox[];
  readonly ontoggle: (path: string) => void;
}
const { boxes, ontoggle }: Props = $props();

const buttons = $derived(
  boxes.flatMap(({ box: { state, children }, x, y }) => {
    const isExpanded = children.length > 0;
    const isCompound = state !== undefined && state.path !== '' && (isExpanded || state.hiddenCount !== undefined);
    return isCompound ? { path: state.path, isExpanded, x, y } : [];
  }),
);

/** Keeps the diagram from panning, or from selecting a state. */
const stop = (event: Event): void => event.stopPropagation();
</script>

{#each buttons as { path, isExpanded, x, y } (path)}
  <button
    aria-expanded={isExpanded}
    title="{isExpanded ? 'Collapse' : 'Expand'} {path}"
    style:left={`${x}px`}
    style:top={`${y}px`}
    onpointerdown={stop}
    onkeydown={(event) => ['Enter', ' '].includes(event.key) && stop(event)}
    onclick={(event) => {
      stop(event);
      ontoggle(path);
    }}
  >
    <span aria-hidden="true">{isExpanded ? '−' : '+'}</span>
  </button>
{/each}

<style>
button {
  position: absolute;
  width: 16px;
  height: 16px;
  min-height: 0;
  margin: -7px;
  padding: 0;
  border-radius: 5px;
  color: var(--dim);
  font-size: 13px;
  line-height: 13px;
}

/* The area that can be clicked is larger than the symbol. */
button::before {
  position: absolute;
  inset: -5px;
  content: "";
}

button[aria-expanded="false"] {
  border-color: var(--dim);
  color: var(--ink);
}
</style>
