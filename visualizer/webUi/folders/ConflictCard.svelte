<script lang="ts">
/** Shows the versions of a conflicting file, with buttons that resolve the conflict. */
import type { ConflictVersion } from '../../../replication/index.ts';
import { uiErrorText } from '../commands/outcome.ts';
import { dateTimeText, escapeControlChars, fileSizeText } from '../text.ts';
import Comparison from './Comparison.svelte';
import type { ConflictWithCommand, Folder } from './folders.svelte.ts';

interface Props {
  readonly folder: Folder;
  readonly conflict: ConflictWithCommand;
  readonly canEdit: boolean;
  readonly isBusy: boolean;
  readonly onchoose: (version: ConflictVersion) => void;
}
const { conflict, folder, canEdit, isBusy, onchoose }: Props = $props();

const winner = $derived(conflict.versions[0]);
const losers = $derived(conflict.versions.slice(1));
const files = $derived(conflict.versions.filter(({ kind }) => kind !== 'deleted'));

/** Every poll replaces `conflict`, so the contents depend only on these two strings. */
const path = $derived(conflict.path);
const ids = $derived(conflict.versions.map(({ id }) => id).join());
const contents = $derived(ids === '' ? undefined : folder.request({ ask: 'conflict', path }));
const textOf = (loaded: ConflictWithCommand | undefined, { id, kind }: ConflictVersion): string | undefined =>
  kind === 'deleted' ? '' : loaded?.versions.find((fileVersion) => fileVersion.id === id)?.text;

const buttonLabel = ({ isWinner, kind }: ConflictVersion): string => {
  if (kind === 'deleted') return 'Delete the file';
  return isWinner ? 'Keep this version' : 'Use this version';
};
</script>

{#snippet version(
  fileVersion: ConflictVersion,
  side: 'left' | 'right',
)}
  <div class="version">
    <p>
      <strong class={side}>{fileVersion.region}</strong>
      <span class="dim">
        {fileVersion.isWinner ? 'current version, ' : ''}{fileVersion.kind === 'deleted'
          ? 'deleted'
          : `${dateTimeText(fileVersion.atMs)} · ${fileSizeText(fileVersion.size)}`}
      </span>
    </p>
    {#if canEdit}
      <button class="primary" disabled={isBusy} onclick={() => onchoose(fileVersion)}>
        {buttonLabel(fileVersion)}<span class="unseen">: the version from {fileVersion.region}</span>
      </button>
    {/if}
  </div>
{/snippet}

{#if winner !== undefined}
  {#each losers as loser (loser.id)}
    <div class="pair">
      {@render version(winner, 'left')}
      {@render version(loser, 'right')}
    </div>
    {#await contents}
      <p class="dim note">Loading…</p>
    {:then loaded}
      {@const left = textOf(loaded, winner)}
      {@const right = textOf(loaded, loser)}
      {#if left !== undefined && right !== undefined && winner.size + loser.size > 0}
        <Comparison {left} {right} />
      {:else if winner.kind !== 'deleted' && loser.kind !== 'deleted'}
        <p class="dim note">
          These files cannot be compared as text.
          {loser.hasCopy ? 'Both are in the folder, so you can open them there.' : ''}
        </p>
      {/if}
    {:catch error}
      <p class="bad" role="alert">{escapeControlChars(uiErrorText(error))}</p>
    {/await}
    {#if loser.kind !== 'deleted' && !loser.hasCopy}
      <p class="dim last">The version from {loser.region} has no conflict copy in the folder.</p>
    {/if}
  {/each}
  {#if canEdit && files.length > 1 && files.every(({ hasCopy, isWinner }) => isWinner || hasCopy)}
    <p class="dim last">
      The other version stays in the folder, with <code>.conflict-</code> in its name, until you delete it.
    </p>
  {/if}
{/if}

<style>
p {
  margin: 0;
}

/* The header stays visible while a long diff scrolls. */
.pair {
  position: sticky;
  top: 0;
  display: grid;
  grid-template-columns: minmax(0, 1fr) minmax(0, 1fr);
  background: var(--raised);
}

.version {
  display: flex;
  gap: 12px;
  align-items: center;
  padding: 8px 12px 8px 0;
}

.version + .version {
  padding: 8px 0 8px 11px;
}

.version p {
  flex: 1;
  min-width: 0;
}

.version button {
  flex: none;
}

strong {
  margin-right: 4px;
  padding: 2px 8px;
  border-radius: 6px;
}

.note {
  padding: 0 0 8px;
}

.last {
  margin-top: 10px;
}

@media (max-width: 700px) {
  .pair {
    grid-template-columns: minmax(0, 1fr);
  }

  .version,
  .version + .version {
    padding: 0 0 8px;
  }

  /* Each further version is compared below the previous one. */
  .pair:not(:first-child) {
    padding-top: 16px;
  }
}
</style>
