<script lang="ts">
import type { Finder, SearchResult } from './searchScope.svelte.ts';
import { showModal } from './showModal.ts';
/** The search dialog for the actors of the cluster and of inspected programs, and for the open actor's states and context. */
import { type ActorRow, createRowMatcher } from './tree/rows.ts';

interface Props {
  readonly rows: readonly ActorRow[];
  readonly findInView?: Finder | undefined;
  readonly onselect: (id: string) => void;
  readonly onclose: () => void;
}
const { rows, findInView, onselect, onclose }: Props = $props();
const matchesMax = 50;
let text = $state('');
let selectedIndex = $state(0);

const toResult = ({ id, title, state }: ActorRow): SearchResult => ({ title, detail: state, open: () => onselect(id) });
const isMatch = $derived(createRowMatcher(text));
const matchingActors = $derived(rows.filter((row) => row.hasChart && isMatch(row)));
/** Actors that match by name come first, then the open actor's results, and then actors that match only by their state. */
const matches = $derived.by(() => {
  const actors = matchingActors.slice(0, matchesMax);
  const named = actors.filter((row) => isMatch({ ...row, state: '', status: '', problem: undefined }));
  const others = actors.filter((row) => !named.includes(row));
  return [...named.map(toResult), ...(findInView?.(text) ?? []), ...others.map(toResult)];
});

const select = (result: SearchResult | undefined): void => {
  if (result === undefined) return;
  result.open();
  onclose();
};
const onkeydown = (event: KeyboardEvent): void => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key] ?? 0;
  if (step !== 0) {
    event.preventDefault();
    selectedIndex = Math.min(Math.max(selectedIndex + step, 0), matches.length - 1);
    document.getElementById(`found-${selectedIndex}`)?.scrollIntoView({ block: 'nearest' });
  }
  if (event.key === 'Enter') select(matches[selectedIndex]);
};
</script>

<dialog class="panel" aria-label="Search" {@attach showModal} {onclose}>
  <input
    role="combobox"
    aria-expanded="true"
    aria-controls="found"
    aria-activedescendant={matches[selectedIndex] && `found-${selectedIndex}`}
    aria-label="Actor"
    placeholder={findInView ? 'State, context value or another actor' : 'Actor, node, application or state'}
    bind:value={text}
    oninput={() => (selectedIndex = 0)}
    {onkeydown}
  >
  <div id="found" role="listbox" aria-label="Results">
    {#each matches as result, index (index)}
      <div
        id="found-{index}"
        role="option"
        tabindex="-1"
        aria-selected={index === selectedIndex}
        onclick={() => select(result)}
        onkeydown={(event) => event.key === 'Enter' && select(result)}
      >
        <span class="clip">{result.title}</span> <span class="dim clip">{result.detail}</span>
      </div>
    {/each}
  </div>
  {#if matches.length === 0}
    <p class="dim">Nothing matches your search.</p>
  {:else if matchingActors.length > matchesMax}
    <p class="dim">Only {matchesMax} of the {matchingActors.length} matching actors are shown.</p>
  {/if}
</dialog>

<style>
dialog {
  width: min(560px, 94vw);
  margin-top: 12vh;
  padding: 8px;
  color: inherit;
  box-shadow: var(--shadow);
}

dialog::backdrop {
  background: rgb(0 0 0 / 35%);
}

input {
  width: 100%;
  padding: 8px 10px;
  font-size: 16px;
}

#found {
  overflow: auto;
  max-height: 50vh;
  margin-top: 6px;
}

[role="option"] {
  display: flex;
  gap: 12px;
  justify-content: space-between;
  padding: 6px 10px;
  border-radius: 6px;
  cursor: pointer;
}

/* A long state is truncated before the name is. */
[role="option"] span:first-child {
  flex: none;
  max-width: 75%;
}

[aria-selected="true"],
[role="option"]:hover {
  background: var(--accent-ground);
}

p {
  margin: 8px 10px;
}

@media (max-width: 600px) {
  [role="option"] {
    flex-direction: column;
    gap: 0;
  }

  [role="option"] span:first-child {
    max-width: 100%;
  }
}
</style>
