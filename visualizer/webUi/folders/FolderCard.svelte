<script lang="ts">
/** The status card of one synced folder. */
import type { RegionStatus } from '../../../replication/index.ts';
import { countOmittedProblems, countOutgoing, listUnsynced } from '../../../replication/messages/summary.ts';
import { Command } from '../commands/command.svelte.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { uiErrorText } from '../commands/outcome.ts';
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
import MassDeletion from './MassDeletion.svelte';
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

const describeSyncState = (status: RegionStatus): { readonly tone: string; readonly text: string } => {
  const { due, failures, ignored = 0, isRunning, isScanning, lagSeconds, refused: rejectedCount } = status;
  if (!isRunning) return { tone: 'bad', text: 'Stopped' };
  const lagMs = lagSeconds * 1_000;
  const lag = lagMs < lagShownMs ? '' : ` for ${durationSummary(lagMs)}`;
  if (failures.length > 0) return { tone: 'warn', text: `Waiting${lag}` };
  const pendingCount = countOutgoing(status) + due;
  if (isScanning || pendingCount > rejectedCount || (pendingCount === 0 && lagMs > 0))
    return { tone: 'active', text: `Syncing${lag}` };
  if (rejectedCount > 0) return { tone: 'warn', text: `${countText(rejectedCount, 'file')} not synced` };
  const unsynced = listUnsynced({ ...status, ignored: 0 });
  if (unsynced.length > 0) return { tone: 'warn', text: unsynced.join(', ') };
  return { tone: 'good', text: ignored > 0 ? `Up to date, except ${numberText(ignored)} ignored` : 'Up to date' };
};

/** A text that ends with a command gets no full stop, which would be copied along with it. */
const toSentence = (text: string): string =>
  escapeControlChars(`${text.slice(0, 1).toUpperCase()}${text.slice(1)}${/run: |[.?]$/.test(text) ? '' : '.'}`);

/** The UI replaces this advice in a failure message with a button. */
const allowDeletionsAdvice = / If [^,.]*, run: isochron replicate allow-deletions\.?/;
const failureText = (failure: string): string =>
  toSentence(uiErrorText(canEdit ? failure.replace(allowDeletionsAdvice, '') : failure));

const deletion = new Command();
/** A mass deletion has a section of its own. */
const failures = $derived((status?.failures ?? []).filter((failure) => failure !== status?.massDeletion?.failure));
/** Confirming the loss of hidden files would also confirm a mass deletion, so that must be decided first. */
const canDeleteHiddenFiles = $derived(
  canEdit && status?.massDeletion === undefined && failures.some((failure) => allowDeletionsAdvice.test(failure)),
);
const hiddenFiles = 'the inaccessible files';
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
  <OutcomeText outcome={deletion.outcome} />
  <div class="deletion"><MassDeletion {folder} {canEdit} /></div>

  {#if status !== undefined}
    {#if !status.isRunning ||
      failures.length + status.conflicts + status.unstoredFiles.length > 0 ||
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
        {#each failures as failure (failure)}
          <li>{failureText(failure)}</li>
        {/each}
        {#if canDeleteHiddenFiles}
          <li>
            <button disabled={deletion.isRunning} onclick={() => folder.confirmDeletion(deletion, hiddenFiles)}>
              {folder.describeDeletion(hiddenFiles)}…
            </button>
          </li>
        {/if}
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
                  <span class="warn"
                    >{toSentence(uiErrorText(syncError.text))}
                    {syncError.remedy && toSentence(`to fix this, ${syncError.remedy}`)}</span
                  >
                </li>
              {/each}
            </ul>
            {#if countOmittedProblems(status) > 0}
              <p class="dim">And {countText(countOmittedProblems(status), 'earlier error')}.</p>
            {/if}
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

.deletion {
  padding-block: 0;
}

.deletion:has(> :global(*)) {
  margin-bottom: 12px;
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
