<script lang="ts">
/** The status card of one synced folder. */
import type { RegionStatus } from '../../../replication/index.ts';
import type { Router } from '../router.svelte.ts';
import {
  countText,
  dateTimeText,
  durationSummary,
  escapeControlChars,
  fileSizeText,
  formatNumber as numberText,
} from '../text.ts';
import ComputerTable from './ComputerTable.svelte';
import type { Folder } from './folders.svelte.ts';
import OpenDocuments from './OpenDocuments.svelte';
import RecentChanges from './RecentChanges.svelte';
import TransferList from './TransferList.svelte';

interface Props {
  readonly router: Router;
  readonly folder: Folder;
  /** The folder's index in the URL. */
  readonly folderIndex: number;
  readonly canEdit: boolean;
}
const { router, folder, canEdit, folderIndex }: Props = $props();
const status = $derived(folder.status);

const limitText = $derived(
  status?.versions.bytesMax === undefined ? '' : ` (limit: ${fileSizeText(status.versions.bytesMax)})`,
);

const notUploadedNames = $derived.by(() => {
  const names = (status?.unstoredFiles ?? []).map(({ path }) => escapeControlChars(path));
  const omittedCount = (status?.unstored ?? 0) - names.length;
  return names.join(', ') + (omittedCount > 0 ? ` and ${numberText(omittedCount)} more` : '');
});

/** A sync lag shorter than this is normal, and is not shown. */
const lagShownMs = 5_000;
let isConfirmingDeletion = $state(false);
let errorMessage = $state('');

const describeSyncState = (status: RegionStatus): { readonly tone: string; readonly text: string } => {
  const {
    due: pendingDownloads,
    failures,
    isRunning,
    lagSeconds,
    may: accessLevel,
    queued,
    refused: rejectedCount,
    unstored: notUploadedCount = 0,
  } = status;
  if (!isRunning) return { tone: 'bad', text: 'Stopped' };
  const lagMs = lagSeconds * 1_000;
  const lag = lagMs < lagShownMs ? '' : ` for ${durationSummary(lagMs)}`;
  if (failures.length > 0) return { tone: 'warn', text: `Waiting${lag}` };
  // A read-only replica never uploads its queued changes.
  const pendingUploads = accessLevel === 'read' ? 0 : queued;
  if (pendingUploads + pendingDownloads > rejectedCount) return { tone: 'active', text: `Syncing${lag}` };
  if (rejectedCount > 0) return { tone: 'warn', text: `${countText(rejectedCount, 'file')} not synced` };
  const movedCount = status.troubles.filter(({ code }) => code === 'LEFT_SELECTION').length;
  if (movedCount > 0) return { tone: 'warn', text: `${countText(movedCount, 'item')} no longer synced` };
  if (notUploadedCount > 0)
    return { tone: 'active', text: `${countText(notUploadedCount, 'file')} not on the server yet` };
  return queued > 0
    ? { tone: 'warn', text: `${countText(queued, 'change')} only on this computer` }
    : { tone: 'good', text: 'Up to date' };
};

const toSentence = (text: string): string => `${escapeControlChars(text.slice(0, 1).toUpperCase() + text.slice(1))}.`;

/** A remedy that ends with a command gets no full stop, which would be copied along with it. */
const remedyText = (remedy: string | undefined): string =>
  remedy === undefined ? '' : ` To fix this, ${escapeControlChars(remedy)}${remedy.includes('run: ') ? '' : '.'}`;

/** The UI replaces this suggested command in a failure message with a button. */
const allowDeletionsCommand = 'isochron replicate allow-deletions';
const needsConfirmation = (failure: string): boolean => failure.includes(allowDeletionsCommand);

const allowDeletions = async (): Promise<void> => {
  isConfirmingDeletion = false;
  try {
    await folder.request({ ask: 'allowDeletions' });
    errorMessage = '';
    await folder.refresh();
  } catch (error) {
    errorMessage = (error as Error).message;
  }
};
</script>

<article class="panel" aria-labelledby="folder-{folderIndex}">
  <header>
    <h2 id="folder-{folderIndex}">{escapeControlChars(folder.name)}</h2>
    <span class="dim path">{escapeControlChars(folder.path)}</span>
    {#if status !== undefined && folder.errorMessage === ''}
      {@const { tone, text } = describeSyncState(status)}
      <span class="state {tone}" role="status"><span class="dot" aria-hidden="true"></span>{text}</span>
    {/if}
  </header>
  {#if folder.errorMessage !== ''}
    <p class="bad" role="alert">{escapeControlChars(folder.errorMessage)}</p>
  {:else if status === undefined}
    <p class="dim">Loading…</p>
  {/if}
  {#if errorMessage !== ''}
    <p class="bad" role="alert">{escapeControlChars(errorMessage)}</p>
  {/if}

  {#if status !== undefined}
    {#if !status.isRunning ||
      status.failures.length + status.conflicts + status.unstoredFiles.length > 0 ||
      status.server?.isNearlyFull ||
      status.evictedUntilMs !== undefined ||
      status.may === 'read'}
      <ul class="needs" aria-label="Warnings">
        {#if !status.isRunning}
          <li>
            This folder is not syncing. To start it, run
            <code>isochron replicate {escapeControlChars(folder.quotedPath)}</code>
          </li>
        {/if}
        {#each status.failures as failure (failure)}
          <li>
            {#if needsConfirmation(failure) && canEdit}
              {escapeControlChars(failure.slice(0, failure.indexOf(allowDeletionsCommand)))}
              <button onclick={() => (isConfirmingDeletion = true)}>
                Delete {status.doubted > 0 ? countText(status.doubted, 'file') : 'the files'} on all computers…
              </button>
            {:else}
              {toSentence(failure)}
            {/if}
          </li>
        {/each}
        {#if status.unstoredFiles.length > 0}
          <li>
            Not on the server yet: {notUploadedNames}. Leave a computer that has
            {status.unstored === 1 ? 'this file' : 'these files'}
            running.
          </li>
        {/if}
        {#if status.may === 'read'}
          <li>You have read-only access. Your changes stay on this computer.</li>
        {/if}
        {#if status.server?.isNearlyFull}
          <li>
            The server has only {fileSizeText(status.server.freeBytes)} of free space. Ask its administrator to free up
            disk space.
          </li>
        {/if}
        {#if status.evictedUntilMs !== undefined}
          <li>
            The server ran low on space, so it no longer has the old versions that were replaced up to
            {dateTimeText(status.evictedUntilMs)}.
          </li>
        {/if}
        {#if status.conflicts > 0}
          <li>
            Some files were edited on two computers at once:
            <a href={router.folderHref('conflicts', folderIndex)}>resolve {countText(status.conflicts, 'conflict')}</a>
          </li>
        {/if}
      </ul>
    {/if}

    <div class="parts">
      <div>
        <ComputerTable {folder} {status} {canEdit} />
        <OpenDocuments open={status.open} />
        {#if status.troubles.length > 0}
          <section aria-labelledby="troubles-{folderIndex}">
            <h3 id="troubles-{folderIndex}">Sync errors</h3>
            <ul class="troubles">
              {#each status.troubles as syncError (`${syncError.path} ${syncError.code} ${syncError.reason}`)}
                <li>
                  <strong>{escapeControlChars(syncError.path)}</strong>
                  <span class="warn">{toSentence(syncError.text)}{remedyText(syncError.remedy)}</span>
                </li>
              {/each}
            </ul>
          </section>
        {/if}
      </div>
      <div>
        <TransferList {folder} {status} />
        <RecentChanges {folder} {status} />
      </div>
    </div>

    <p class="dim foot">
      {countText(status.files, 'file')}.
      {#if status.versions.count > 0}
        Old versions are kept for {durationSummary(status.versions.keptMs)}. They use
        {fileSizeText(status.versions.bytes)}{limitText}.
      {/if}
      <a href={router.folderHref('versions', folderIndex)}>Restore files</a>
    </p>
  {/if}
</article>

{#if isConfirmingDeletion && status !== undefined}
  <dialog
    class="panel"
    aria-labelledby="deleting-title"
    {@attach (dialog: HTMLDialogElement) => dialog.showModal()}
    onclose={() => (isConfirmingDeletion = false)}
  >
    <h2 id="deleting-title">
      {status.doubted > 0
        ? `Delete ${countText(status.doubted, 'file')} on all computers?`
        : 'Delete the files of the disconnected disk on all computers?'}
    </h2>
    <p>
      Continue only if you meant to delete these files. The other computers will keep them as old versions for a limited
      time.
    </p>
    <div class="end">
      <button class="bad" onclick={allowDeletions}>
        Delete {status.doubted > 0 ? countText(status.doubted, 'file') : 'the files'}
      </button>
      <button onclick={() => (isConfirmingDeletion = false)}>Cancel</button>
    </div>
  </dialog>
{/if}

<style>
article > * {
  padding: 12px 20px;
}

header {
  display: flex;
  flex-wrap: wrap;
  gap: 4px 12px;
  align-items: baseline;
  padding-top: 16px;
}

h2 {
  overflow-wrap: anywhere;
  font-size: 17px;
}

.path {
  flex: 1;
  overflow-wrap: anywhere;
}

.state {
  font-weight: 600;
}

.needs a {
  white-space: nowrap;
}

.active {
  color: var(--accent);
}

p {
  margin: 0;
}

.needs {
  display: flex;
  flex-direction: column;
  gap: 8px;
  margin: 0 20px 12px;
  padding: 10px 14px;
  border-radius: 6px;
  background: var(--sunken);
  overflow-wrap: anywhere;
}

.parts {
  display: grid;
  grid-template-columns: repeat(auto-fit, minmax(min(100%, 420px), 1fr));
  gap: 20px 40px;
  border-top: 1px solid var(--line);
}

.parts > div {
  display: flex;
  flex-direction: column;
  gap: 20px;
  min-width: 0;
}

.troubles li {
  display: flex;
  flex-direction: column;
  padding: 6px 0;
  overflow-wrap: anywhere;
}

.troubles strong {
  font-weight: 500;
}

.foot {
  border-top: 1px solid var(--line);
}

@media (max-width: 800px) {
  article > * {
    padding: 12px;
  }

  .needs {
    margin: 0 12px 12px;
  }

  .path {
    flex: 1 0 100%;
    order: 1;
  }

  .state {
    margin-left: auto;
  }
}
</style>
