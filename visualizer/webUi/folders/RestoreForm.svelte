<script lang="ts">
/** Point-in-time restore of a whole folder, with a preview of the changes. */
import type { RestorePreview } from '../../../replication/index.ts';
import { Preview } from '../commands/preview.svelte.ts';
import { countText, dateTimeText, escapeControlChars } from '../text.ts';
import type { Folder, RestoreRequest } from './folders.svelte.ts';

interface Props {
  readonly folder: Folder;
  /** The path relative to the synced folder, or an empty string for all of it. */
  readonly path: string;
  /** When the latest group of changes began, in Unix ms. */
  readonly changedMs: number | undefined;
  readonly canEdit: boolean;
  readonly isBusy: boolean;
  readonly onrestore: (request: RestoreRequest) => void;
}
const { changedMs, folder, isBusy, canEdit, onrestore, path }: Props = $props();

/** The maximum number of file names listed. */
const namesMax = 200;
/** Formats a time for a `datetime-local` input. */
const toInputValue = (ms: number): string =>
  new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);

let chosenTime = $state<string>();
/** The time to restore to. It defaults to just before the latest group of changes. */
const restoreTime = $derived(chosenTime ?? (changedMs === undefined ? '' : toInputValue(changedMs)));
const restorePreview = new Preview<Pick<RestoreRequest, 'path' | 'atMs'>, RestorePreview>(() => ({
  path,
  atMs: new Date(restoreTime).getTime(),
}));
const { errorMessage, isLoading = false, shown } = $derived(restorePreview.state);
let removeLater = $state(false);

const title = $derived(path === '' ? folder.name : path);
const dayText = (ms: number): string =>
  `${new Date(ms).toLocaleDateString('en', { weekday: 'long' })}, ${dateTimeText(ms)}`;

const loadPreview = (event: SubmitEvent): void => {
  event.preventDefault();
  // Otherwise the next change in the folder would move the default time, and so discard the preview.
  chosenTime = restoreTime;
  removeLater = false;
  void restorePreview.load((inputs) => folder.request({ ask: 'preview', ...inputs }));
};
const restore = (): void => {
  if (shown !== undefined) onrestore({ ...shown.inputs, removeLater, plan: shown.result.plan });
  restorePreview.discard();
};
</script>

{#snippet files(
  text: string,
  paths: readonly string[],
)}
  {#if paths.length > 0}
    <details>
      <summary>{text}</summary>
      <ul>
        {#each paths.slice(0, namesMax) as filePath (filePath)}
          <li>{escapeControlChars(filePath)}</li>
        {/each}
        {#if paths.length > namesMax}
          <li class="dim">and {paths.length - namesMax} more</li>
        {/if}
      </ul>
    </details>
  {/if}
{/snippet}

<section class="panel" aria-label="Restore a whole folder">
  <form class="tools" onsubmit={loadPreview}>
    <label for="whole">Restore all of <strong>{escapeControlChars(title)}</strong> to</label>
    <input
      id="whole"
      type="datetime-local"
      step="1"
      required
      bind:value={() => restoreTime, (value) => (chosenTime = value)}
    >
    <button disabled={isBusy || isLoading || restoreTime === ''}>Preview changes</button>
  </form>
  {#if errorMessage !== undefined}
    <p class="bad" role="alert">{escapeControlChars(errorMessage)}</p>
  {/if}
  {#if shown !== undefined}
    {@const preview = shown.result}
    {@const { changed: changedPaths, later: newerPaths, missing: missingPaths, repositories } = preview}
    {@const { notFound, unchecked } = preview}
    {@const writeCount = changedPaths.length + missingPaths.length + notFound.length + unchecked.length}
    <div class="preview" role="status">
      <h2>{escapeControlChars(title)} on {dayText(shown.inputs.atMs)}</h2>
      {#each preview.gaps as gap (gap.cause)}
        <div class="bad">
          {@render files(
            `The history is incomplete: ${gap.text}`,
            gap.paths.map((gapPath) => gapPath || title),
          )}
        </div>
      {/each}
      {#if notFound.length + unchecked.length > 0}
        <div class="bad">
          {@render files(
            `${countText(notFound.length, 'file')} not found here or on the server. Another running computer may have a copy.`,
            notFound,
          )}
          {@render files(
            `${countText(unchecked.length, 'file')} not found here, and the server could not be asked.`,
            unchecked,
          )}
        </div>
      {/if}
      {#if writeCount + newerPaths.length === 0 && preview.gaps.length === 0}
        <p>The folder has not changed since then.</p>
      {/if}
      {@render files(`${countText(missingPaths.length, 'file')} would be recovered`, missingPaths)}
      {@render files(`${countText(changedPaths.length, 'file')} would be reverted`, changedPaths)}
      {@render files(
        `${countText(newerPaths.length, 'file')} created later would be ${removeLater ? 'deleted' : 'kept'}`,
        newerPaths,
      )}
      {#if newerPaths.length > 0 && canEdit && !preview.isPartial}
        <label><input type="checkbox" bind:checked={removeLater}> Delete files created later</label>
      {/if}
      {#each repositories as repository (repository)}
        <p class="dim">
          {escapeControlChars(repository.replace(/\/?\.git$/, '') || title)}
          is a git repository and keeps its commits.
        </p>
      {/each}
      {#if preview.elsewhere > 0}
        <p class="dim">
          {countText(preview.elsewhere, 'file')}
          must be downloaded from the server, which may take a while.
        </p>
      {/if}
      <div class="end">
        {#if canEdit && writeCount + newerPaths.length > 0}
          <button
            class="primary"
            disabled={isBusy || isLoading || (writeCount === 0 && !removeLater)}
            onclick={restore}
          >
            Restore folder
          </button>
        {/if}
        <button onclick={() => restorePreview.discard()}>Close</button>
        {#if writeCount + newerPaths.length > 0}
          <span class="dim">The current files are kept as old versions, so you can undo this.</span>
        {/if}
      </div>
    </div>
  {/if}
</section>

<style>
.tools {
  flex-direction: row;
  padding: 10px 16px;
}

.tools input {
  flex: none;
}

.preview {
  display: flex;
  flex-direction: column;
  gap: 6px;
  padding: 12px 16px;
  border-top: 1px solid var(--line);
}

p {
  margin: 0;
}

p[role="alert"] {
  padding: 0 16px 10px;
}

summary {
  cursor: pointer;
}

details ul {
  overflow: auto;
  max-height: 30vh;
  padding: 4px 0 4px 18px;
  overflow-wrap: anywhere;
}
</style>
