<script lang="ts">
/** Routes between the views for synced folders. */
import type { FolderView, Router } from '../router.svelte.ts';
import { escapeControlChars } from '../text.ts';
import ConflictsView from './ConflictsView.svelte';
import FoldersView from './FoldersView.svelte';
import type { Folders } from './folders.svelte.ts';
import VersionsView from './VersionsView.svelte';

interface Props {
  readonly router: Router;
  readonly folders: Folders;
  readonly view: FolderView;
}
const { router, folders, view }: Props = $props();
const folder = $derived(folders.all[router.folder] ?? folders.all[0]);
</script>

{#snippet folderSelector()}
  {#if folders.all.length > 1}
    <select
      aria-label="Folder"
      value={folder === undefined ? 0 : folders.all.indexOf(folder)}
      onchange={({ currentTarget }) => {
        location.hash = router.folderHref(view, Number(currentTarget.value));
      }}
    >
      {#each folders.all as { name, status }, index (index)}
        <option value={index}>{escapeControlChars(name)}{status === undefined ? '' : ` · ${status.region}`}</option>
      {/each}
    </select>
  {/if}
  {#if !folders.canEdit && folder !== undefined}
    <p class="dim">
      This view is read-only. To resolve conflicts and restore files, run
      <code>isochron viz --operator {escapeControlChars(folder.quotedPath)}</code>.
    </p>
  {/if}
{/snippet}

{#if view === 'folders'}
  <FoldersView {router} {folders} />
{:else if folder !== undefined}
  {#key folder}
    {#if view === 'conflicts'}
      <ConflictsView {folder} {folderSelector} canEdit={folders.canEdit} />
    {:else}
      <VersionsView
        {router}
        {folder}
        {folderSelector}
        folderIndex={folders.all.indexOf(folder)}
        canEdit={folders.canEdit}
      />
    {/if}
  {/key}
{/if}

<style>
p {
  margin: 0;
  overflow-wrap: anywhere;
}

select {
  align-self: flex-start;
  max-width: 100%;
}
</style>
