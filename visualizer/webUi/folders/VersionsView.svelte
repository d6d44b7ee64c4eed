<script lang="ts">
/** Lists the old versions of changed and deleted files, and restores them. */
import type { Snippet } from 'svelte';
import type { RegionAnswers, RegionQuestion, VersionView } from '../../../replication/index.ts';
import { groupVersions } from '../../../replication/messages/versionGroups.ts';
import { Command } from '../commands/command.svelte.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { uiErrorText } from '../commands/outcome.ts';
import { Preview } from '../commands/preview.svelte.ts';
import type { Router } from '../router.svelte.ts';
import { countText, dateTimeText, durationSummary, escapeControlChars, fileSizeText } from '../text.ts';
import Comparison from './Comparison.svelte';
import type { Folder } from './folders.svelte.ts';
import MassDeletion from './MassDeletion.svelte';
import RestoreForm from './RestoreForm.svelte';

interface Props {
  readonly router: Router;
  readonly folder: Folder;
  readonly folderSelector: Snippet;
  readonly canEdit: boolean;
  /** The folder's index in the URL. */
  readonly folderIndex: number;
}
const { router, folderSelector, folder, canEdit, folderIndex }: Props = $props();

/** The debounce time of the search field. */
const debounceMs = 200;
/** The maximum number of versions in one response. */
const versionsMax = 1_000;
/** The number of file names shown for a group. */
const namesMax = 3;
const groupSizeMin = 10;
const locationTexts = {
  here: '',
  server: ' · on the server',
  notFound: ' · not found here or on the server',
  unchecked: ' · not here, and the server could not be asked',
};

let searchText = $state('');
let versions = $state.raw<readonly VersionView[]>();
let errorMessage = $state('');
const command = new Command();
const isBusy = $derived(command.isRunning);
/** The expanded groups, and the version being viewed. */
let expandedGroups = $state.raw<ReadonlySet<string>>(new Set());
let viewedKey = $state<string>();

const versionKey = ({ path, untilMs }: VersionView): string => `${untilMs} ${path}`;
const comparison = new Preview<string | undefined, readonly RegionAnswers['text'][]>(() => viewedKey);
const alertText = $derived(errorMessage || comparison.state.errorMessage || folder.errorMessage);
const retentionMs = $derived(folder.status?.versions.keptMs ?? 0);

interface Group {
  readonly key: string;
  readonly versions: readonly VersionView[];
}
const batches = $derived(groupVersions(versions ?? []));
// A group is identified by its oldest version, so that it stays expanded when newer ones join it.
const groups: readonly Group[] = $derived(
  batches
    .flatMap((batch) =>
      batch.length < groupSizeMin || searchText.trim() !== '' ? batch.map((version) => [version]) : [batch],
    )
    .map((batch) => ({ key: batch.map(versionKey).at(-1) ?? '', versions: batch })),
);
/** A mass deletion has its own button, because restoring to a time would also revert unrelated changes. */
const proposedMs = $derived(folder.status?.massDeletion ? undefined : batches[0]?.at(-1)?.untilMs);

const loadVersions = async (): Promise<void> => {
  const query = { path: router.path, name: searchText };
  try {
    const reply = await folder.request({ ask: 'versions', ...query });
    if (query.path !== router.path || query.name !== searchText) return;
    versions = reply;
    errorMessage = '';
  } catch (error) {
    errorMessage = uiErrorText(error);
  }
};
const reloadKey = $derived(
  [router.path, searchText, folder.status?.versions.count, folder.status?.versions.revision].join('\0'),
);
$effect(() => {
  if (reloadKey === '') return;
  const timer = setTimeout(() => void loadVersions(), debounceMs);
  return () => clearTimeout(timer);
});

const restore = async (request: Extract<RegionQuestion, { ask: 'restore' | 'restoreGroup' }>): Promise<void> => {
  await command.run(async () => folder.describeRestore(await folder.request(request)));
  await loadVersions();
};
/** The replica completes the group, because the list may hold only a part of it. */
const restoreGroup = ({ path, untilMs }: VersionView): Promise<void> =>
  restore({ ask: 'restoreGroup', path: router.path, newest: { path, untilMs } });

// The comparison is reloaded with the list, because the current version can change while it is open.
$effect(() => {
  const version = versions?.find((candidate) => versionKey(candidate) === viewedKey);
  if (version === undefined) return;
  const readText = (hash?: string) => folder.request({ ask: 'text', path: version.path, ...(hash && { hash }) });
  void comparison.load(() => Promise.all([readText(version.hash), readText()]));
});

const toggleGroup = (key: string): void => {
  expandedGroups = new Set(
    expandedGroups.has(key) ? [...expandedGroups].filter((groupKey) => groupKey !== key) : [...expandedGroups, key],
  );
};
const changeText = ({ region, type }: VersionView): string =>
  region === '' ? 'replaced' : `${type === 'DELETE' ? 'deleted' : 'changed'} by ${region}`;
/** Returns the common parent folder with a trailing slash, or an empty string for the root. */
const commonFolder = (batch: readonly VersionView[]): string =>
  batch.reduce<string | undefined>((common, { path }) => {
    let folderPath = common ?? path.slice(0, path.lastIndexOf('/') + 1);
    while (!path.startsWith(folderPath))
      folderPath = folderPath.slice(0, folderPath.lastIndexOf('/', folderPath.length - 2) + 1);
    return folderPath;
  }, undefined) ?? '';
</script>

{#snippet row(
  version: VersionView,
)}
  {@const key = versionKey(version)}
  {@const nameStart = version.path.lastIndexOf('/') + 1}
  {@const isViewed = viewedKey === key}
  <li data-path={version.path}>
    <div class="row">
      <div class="what">
        <p class="name parts">
          {#if nameStart > 0}
            <a
              class="dim"
              title="Show only this folder"
              href={router.folderHref('versions', folderIndex, version.path.slice(0, nameStart - 1))}
              >{escapeControlChars(version.path.slice(0, nameStart))}</a
            >
          {/if}
          <span>{escapeControlChars(version.path.slice(nameStart))}</span>
        </p>
        <p class="dim">
          {changeText(version)}
          <time datetime={new Date(version.untilMs).toISOString()}>{dateTimeText(version.untilMs)}</time>
          ·
          {fileSizeText(version.size)}{locationTexts[version.content]}
        </p>
      </div>
      <button
        class="quiet"
        aria-expanded={isViewed}
        aria-label="View {escapeControlChars(version.path)}"
        onclick={() => (viewedKey = isViewed ? undefined : key)}
      >
        View
      </button>
      {#if canEdit}
        <button
          disabled={isBusy}
          aria-label="Restore {escapeControlChars(version.path)}"
          onclick={() => restore({ ask: 'restore', path: version.path, atMs: version.untilMs })}
        >
          Restore
        </button>
      {/if}
    </div>
    {#if comparison.state.shown?.inputs === key}
      {@const [old, current] = comparison.state.shown.result}
      <div class="text">
        {#if current?.hash === version.hash}
          <p class="dim">This version is identical to the current one.</p>
        {:else if old?.text === '' && current?.text === ''}
          <p class="dim">This version is an empty file.</p>
        {:else if old?.text !== undefined && current?.text !== undefined}
          <p class="sides dim"><span>Old version</span><span>Current version</span></p>
          <Comparison left={old.text} right={current.text} />
        {:else}
          <p class="dim">
            This file cannot be shown as text. Restore it to open it. The current file is kept as an old version.
          </p>
        {/if}
      </div>
    {/if}
  </li>
{/snippet}

<div class="view">
  {@render folderSelector()}
  <MassDeletion {folder} {canEdit} />
  <RestoreForm
    {folder}
    path={router.path}
    changedMs={proposedMs}
    {canEdit}
    {isBusy}
    onrestore={(request) => void restore({ ask: 'restore', ...request })}
  />
  <div class="tools">
    <input
      type="search"
      aria-label="Search by file or folder name"
      placeholder="Search by file or folder name"
      bind:value={searchText}
    >
    {#if router.path !== ''}
      <span class="scope">
        in <strong>{escapeControlChars(router.path)}</strong>
        <a href={router.folderHref('versions', folderIndex)}>all folders</a>
      </span>
    {/if}
    <span class="dim space" role="status">{isBusy ? 'Restoring…' : ''}</span>
  </div>
  <OutcomeText outcome={command.outcome} />
  {#if alertText !== ''}
    <p class="bad" role="alert">{escapeControlChars(alertText)}</p>
  {/if}
  {#if versions?.length === 0 && folder.status?.massDeletion === undefined}
    <section class="panel empty">
      {#if searchText !== '' || router.path !== ''}
        <h2>No matching versions</h2>
        <p>Only files changed or deleted in the last {durationSummary(retentionMs)} have old versions.</p>
      {:else}
        <h2>No old versions yet</h2>
        <p>
          When a file is changed or deleted, you can restore its previous version here for
          {durationSummary(retentionMs)}.
        </p>
      {/if}
    </section>
  {:else if versions?.length}
    <section class="panel list" aria-label="Versions">
      <ul>
        {#each groups as group (group.key)}
          {@const [first] = group.versions}
          {#if first !== undefined && group.versions.length === 1}
            {@render row(first)}
          {:else if first !== undefined}
            {@const isOpen = expandedGroups.has(group.key)}
            {@const isCut = versions.length >= versionsMax && group === groups.at(-1)}
            <li>
              <div class="row">
                <div class="what">
                  <p class="name">
                    {isCut ? 'At least ' : ''}{countText(group.versions.length, 'file')}
                    in {escapeControlChars(commonFolder(group.versions)) || 'this folder'}
                  </p>
                  <p class="dim">
                    {changeText(first)}
                    {dateTimeText(first.untilMs)}:
                    {group.versions
                      .slice(0, namesMax)
                      .map(({ path }) => escapeControlChars(path.slice(path.lastIndexOf('/') + 1)))
                      .join(', ')}
                    …
                  </p>
                </div>
                <button class="quiet" aria-expanded={isOpen} onclick={() => toggleGroup(group.key)}>
                  {isOpen ? 'Hide files' : 'Show files'}
                </button>
                {#if canEdit}
                  <button disabled={isBusy} onclick={() => restoreGroup(first)}>
                    Restore all{isCut ? '' : ` ${group.versions.length}`}
                  </button>
                {/if}
              </div>
            </li>
            {#if isOpen}
              {#each group.versions as version (versionKey(version))}
                {@render row(version)}
              {/each}
            {/if}
          {/if}
        {/each}
      </ul>
      {#if versions.length >= versionsMax}
        <p class="dim more">Showing the latest {versionsMax} versions. Search by name or folder to find older ones.</p>
      {/if}
    </section>
  {/if}
</div>

<style>
.scope {
  overflow-wrap: anywhere;
}

p {
  margin: 0;
}

.empty p {
  margin-top: 6px;
}

.list {
  overflow: auto;
}

li + li {
  border-top: 1px solid var(--line);
}

.row {
  display: flex;
  gap: 8px;
  align-items: center;
  padding: 8px 16px;
}

.what {
  flex: 1;
  min-width: 0;
}

.name {
  overflow: hidden;
  max-height: 4.4em;
  font-weight: 500;
  overflow-wrap: anywhere;
}

/* Flex layout removes the whitespace between the folder and the file name. */
.parts {
  display: flex;
  flex-wrap: wrap;
}

.parts > * {
  min-width: 0;
}

.name a {
  font-weight: 400;
}

.name a:not(:hover) {
  text-decoration: none;
}

.text {
  padding: 0 16px 12px;
}

.sides {
  display: grid;
  grid-template-columns: 1fr 1fr;
  gap: 8px;
  padding: 0 10px 4px;
}

.more {
  padding: 10px 16px;
  border-top: 1px solid var(--line);
}
</style>
