<script lang="ts">
/** Describes the mass deletion that awaits a decision, lists its files, and offers to undo or confirm it. */
import type { RestorePreview } from '../../../replication/index.ts';
import { Command } from '../commands/command.svelte.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { Preview } from '../commands/preview.svelte.ts';
import { countText, dateTimeText, escapeControlChars, fileSizeText, formatNumber } from '../text.ts';
import type { Folder } from './folders.svelte.ts';

const { folder, canEdit }: { readonly folder: Folder; readonly canEdit: boolean } = $props();
const deletion = $derived(folder.status?.massDeletion);

const command = new Command();
const fileList = new Preview<string, RestorePreview>(() => deletion?.id ?? '');
const { errorMessage, isLoading = false, shown } = $derived(fileList.state);
const paths = $derived(shown && [...shown.result.missing, ...shown.result.notFound, ...shown.result.unchecked].sort());
const listText = $derived(paths?.map((path) => escapeControlChars(path)).join('\n'));

const toggleFiles = (): void => {
  if (shown === undefined) void fileList.load((id) => folder.request({ ask: 'previewUndo', id, path: '' }));
  else fileList.discard();
};
const undo = (id: string): void =>
  void command.run(async () => folder.describeRestore(await folder.request({ ask: 'undoDeletion', id, path: '' })));
</script>

{#if deletion !== undefined}
  {@const { bytes, fileCount, id, sinceMs, syncedCount } = deletion}
  {@const subject = fileCount === 0 ? 'empty directories' : countText(fileCount, 'file')}
  <section aria-label="Mass deletion">
    <p>
      <strong>
        {fileCount === 0 ? 'Empty directories' : `${subject} (${fileSizeText(bytes)})`}
        disappeared from {escapeControlChars(deletion.folder || folder.name)}, starting {dateTimeText(sinceMs)}.
      </strong>
      {#if syncedCount === 0}
        Other computers keep them until you decide.
      {:else}
        Other computers have already lost {formatNumber(syncedCount)} of them, and keep the rest until you decide.
      {/if}
      If a disk is unmounted, mount it again.
    </p>
    <div class="actions">
      {#if canEdit}
        <button class="primary" disabled={command.isRunning} onclick={() => undo(id)}>Restore {subject}</button>
        <button disabled={command.isRunning} onclick={() => folder.confirmDeletion(command, subject, id)}>
          {folder.describeDeletion(subject)}…
        </button>
      {/if}
      <button class="quiet" disabled={isLoading} aria-expanded={shown !== undefined} onclick={toggleFiles}>
        {shown === undefined ? 'Show files' : 'Hide files'}
      </button>
    </div>
    {#if errorMessage !== undefined}
      <p class="bad" role="alert">{escapeControlChars(errorMessage)}</p>
    {/if}
    {#if paths !== undefined}
      <!-- A text area stays fast with any number of files. -->
      <textarea readonly aria-label="Deleted files" rows={Math.min(paths.length, 10)} value={listText}></textarea>
    {/if}
  </section>
{/if}
<OutcomeText outcome={command.outcome} />

<style>
section {
  display: flex;
  flex-direction: column;
  gap: 10px;
  padding: 12px 14px;
  border-left: 3px solid var(--warn);
  border-radius: 6px;
  background: var(--sunken);
  overflow-wrap: anywhere;
}

p {
  margin: 0;
}

.actions {
  display: flex;
  flex-wrap: wrap;
  gap: 8px;
}
</style>
