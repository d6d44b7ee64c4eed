<script lang="ts">
/** The search dialog for the actors of the cluster and of inspected programs. */
import { type ActorRow, createRowMatcher } from './tree/rows.ts';

interface Props {
  readonly rows: readonly ActorRow[];
  readonly onselect: (id: string) => void;
  readonly onclose: () => void;
}
const { rows, onselect, onclose }: Props = $props();
const matchesMax = 50;
let text = $state('');
let selectedIndex = $state(0);

const matches = $derived(
  rows
    .filter(({ hasChart }) => hasChart)
    .filter(createRowMatcher(text))
    .slice(0, matchesMax),
);

const selectActor = (id: string | undefined): void => {
  if (id === undefined) return;
  onselect(id);
  onclose();
};
const onkeydown = (event: KeyboardEvent): void => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key] ?? 0;
  if (step !== 0) {
    event.preventDefault();
    selectedIndex = Math.min(Math.max(selectedIndex + step, 0), matches.length - 1);
    document.getElementById(`found-${selectedIndex}`)?.scrollIntoView({ block: 'nearest' });
  }
  if (event.key === 'Enter') selectActor(matches[selectedIndex]?.id);
};
</script>

<dialog class="panel" aria-label="Search" {@attach (dialog: HTMLDialogElement) => dialog.showModal()} {onclose}>
  <input
    role="combobox"
    aria-expanded="true"
    aria-controls="found"
    aria-activedescendant={matches[selectedIndex] && `found-${selectedIndex}`}
    aria-label="Actor"
    placeholder="Actor, node, application or state"
    bind:value={text}
    oninput={() => (selectedIndex = 0)}
    {onkeydown}
  >
  <div id="found" role="listbox" aria-label="Actors">
    {#each matches as { id, state, title }, index (id)}
      <div
        id="found-{index}"
        role="option"
        tabindex="-1"
        aria-selected={index === selectedIndex}
        onclick={() => selectActor(id)}
        onkeydown={(event) => event.key === 'Enter' && selectActor(id)}
      >
        <span class="clip">{title}</span> <span class="dim clip">{state}</span>
      </div>
    {/each}
  </div>
  {#if matches.length === 0}
    <p class="dim">No actors match your search.</p>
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
