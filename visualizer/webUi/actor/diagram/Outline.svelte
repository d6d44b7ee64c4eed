<script lang="ts">
/** Shows the statechart as nested lists, for screen readers and as a text alternative. */
import type { State } from '../../../chart/statechart.ts';
import { transitionText } from '../../../chart/wording.ts';
import Description from '../Description.svelte';
import Outline from './Outline.svelte';

interface Props {
  readonly state: State;
  readonly active: ReadonlySet<string>;
  /** The path of the selected state. */
  readonly selected: string | undefined;
  /** If this is omitted, states cannot be selected. */
  readonly onselect?: ((path: string) => void) | undefined;
}
const { state, active, selected, onselect }: Props = $props();
const isActive = $derived(state.path !== '' && active.has(state.path));
</script>

<li class:active={isActive} aria-current={isActive ? 'true' : undefined}>
  {#if onselect !== undefined && state.path !== ''}
    <button class="quiet name" aria-pressed={selected === state.path} onclick={() => onselect(state.path)}>
      {state.key}
    </button>
  {:else}
    <span class="name">{state.key}</span>
  {/if}
  {#if isActive}
    <span class="mark">active</span>
  {/if}
  {#if state.type !== 'atomic' && state.type !== 'compound'}
    <span class="tag">{state.type}</span>
  {/if}
  {#if state.description !== undefined}
    <p class="dim"><Description text={state.description} /></p>
  {/if}
  {#if state.transitions.length > 0}
    <ul class="transitions">
      {#each state.transitions as transition, i (i)}
        <li>{transitionText(transition)}</li>
      {/each}
    </ul>
  {/if}
  {#if state.children.length > 0}
    <ul>
      {#each state.children as child (child.path)}
        <Outline state={child} {active} {selected} {onselect} />
      {/each}
    </ul>
  {/if}
</li>

<style>
li {
  padding: 2px 0;
}

ul {
  margin: 2px 0 6px;
  padding: 0 0 0 18px;
  border-left: 1px solid var(--line);
}

p {
  margin: 0;
  padding: 0 6px;
}

.name {
  padding: 1px 6px;
  font-weight: 600;
}

.name[aria-pressed="true"] {
  background: var(--accent-ground);
}

.active > .name {
  color: var(--active);
}

.transitions {
  border-left-color: transparent;
  color: var(--dim);
}

.transitions li {
  padding: 0 6px;
}
</style>
