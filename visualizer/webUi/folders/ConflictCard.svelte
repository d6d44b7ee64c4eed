<script lang="ts">
/** Shows the versions of a conflicting file, with buttons that resolve the conflict on all computers. */
import type { ConflictVersion } from '../../../replication/index.ts';
import { dateTimeText, escapeControlChars, fileSizeText } from '../text.ts';
import Comparison from './Comparison.svelte';
import type { ConflictWithCommand, Folder } from './folders.svelte.ts';

interface Props {
  readonly folder: Folder;
  readonly conflict: ConflictWithCommand;
  readonly canEdit: boolean;
  /** Called with a confirmation message after the conflict is resolved. */
  readonly onresolved: (text: string) => void;
}
const { conflict, folder, canEdit, onresolved }: Props = $props();

const winner = $derived(conflict.versions[0]);
const losers = $derived(conflict.versions.slice(1));
const files = $derived(conflict.versions.filter(({ kind }) => kind !== 'deleted'));
/** The conflict including its file contents, or undefined until they have loaded. */
let loadedConflict = $state.raw<ConflictWithCommand>();
let isResolving = $state(false);
let errorMessage = $state('');

const ids = $derived(conflict.versions.map(({ id }) => id).join());
$effect(() => {
  if (ids === '') return;
  loadedConflict = undefined;
  folder.request({ ask: 'conflict', path: conflict.path }).then(
    (reply) => {
      loadedConflict = reply;
    },
    ({ message }: Error) => {
      errorMessage = message;
    },
  );
});
const versionText = ({ id }: ConflictVersion): string | undefined =>
  loadedConflict?.versions.find((fileVersion) => fileVersion.id === id)?.text;

const buttonLabel = ({ isWinner, kind }: ConflictVersion): string => {
  if (kind === 'deleted') return 'Delete the file';
  return isWinner ? 'Keep this version' : 'Use this version';
};
const resolve = async (chosenVersion: ConflictVersion): Promise<void> => {
  isResolving = true;
  try {
    await folder.request({ ask: 'resolve', path: conflict.path, take: chosenVersion.id });
    onresolved(
      `Resolved ${escapeControlChars(conflict.path)} on all computers with the version from ${chosenVersion.region}`,
    );
  } catch (error) {
    errorMessage = (error as Error).message;
    isResolving = false;
  }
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
      <button class="primary" disabled={isResolving} onclick={() => resolve(fileVersion)}>
        {buttonLabel(fileVersion)}<span class="unseen">: the version from {fileVersion.region}</span>
      </button>
    {/if}
  </div>
{/snippet}

{#if winner !== undefined}
  {#each losers as loser (loser.id)}
    {@const left = versionText(winner)}
    {@const right = versionText(loser)}
    <div class="pair">
      {@render version(winner, 'left')}
      {@render version(loser, 'right')}
    </div>
    {#if left !== undefined && right !== undefined}
      <Comparison {left} {right} />
    {:else if winner.kind !== 'deleted' && loser.kind !== 'deleted'}
      <p class="dim note">
        {loadedConflict === undefined && errorMessage === ''
          ? 'Loading…'
          : 'These files cannot be compared as text. Both are in the folder, so you can open them there.'}
      </p>
    {/if}
  {/each}
  {#if canEdit && files.length > 1}
    <p class="dim last">
      The other version stays in the folder, with <code>.conflict-</code> in its name, until you delete it.
    </p>
  {/if}
{/if}
{#if errorMessage !== ''}
  <p class="bad" role="alert">{escapeControlChars(errorMessage)}</p>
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
