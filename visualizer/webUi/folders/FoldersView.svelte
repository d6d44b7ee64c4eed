<script lang="ts">
/** Lists the status cards of all synced folders. */
import type { Router } from '../router.svelte.ts';
import FolderCard from './FolderCard.svelte';
import type { Folders } from './folders.svelte.ts';

interface Props {
  readonly router: Router;
  readonly folders: Folders;
}
const { router, folders }: Props = $props();
</script>

<div class="folders">
  {#each folders.all as folder, index (folder)}
    <FolderCard {router} {folder} folderIndex={index} canEdit={folders.canEdit} />
  {/each}
</div>

<style>
.folders {
  display: flex;
  flex-direction: column;
  gap: 16px;
  max-width: 1100px;
  margin: 0 auto;
  padding: 16px;
}

@media (max-width: 800px) {
  .folders {
    padding: 8px;
  }
}
</style>
