<script lang="ts">
/** Lists the files that were changed concurrently on several computers. */
import { type Snippet, tick } from 'svelte';
import { countText, escapeControlChars } from '../text.ts';
import BranchCard from './BranchCard.svelte';
import ConflictCard from './ConflictCard.svelte';
import type { ConflictWithCommand, Folder } from './folders.svelte.ts';

interface Props {
  readonly folder: Folder;
  readonly folderSelector: Snippet;
  readonly canEdit: boolean;
}
const { folderSelector, folder, canEdit }: Props = $props();

/** The list is polled, because a version can change while the number of conflicts stays the same. */
const refreshMs = 10_000;
/** A filter field appears if there are more conflicts than this. */
const filterThreshold = 10;
let conflicts = $state.raw<readonly ConflictWithCommand[]>();
let filter = $state('');
let expandedPath = $state<string>();
let confirmation = $state('');
let errorMessage = $state('');
let list = $state<HTMLElement>();

const conflictCount = $derived(folder.status?.conflicts);
const visibleConflicts = $derived.by(() => {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  return (conflicts ?? []).filter(({ path }) => words.every((word) => path.toLowerCase().includes(word)));
});

const refresh = async (): Promise<void> => {
  try {
    const reply = await folder.request({ ask: 'conflicts' });
    if (conflicts === undefined) expandedPath = reply[0]?.path;
    conflicts = reply as readonly ConflictWithCommand[];
    errorMessage = '';
  } catch (error) {
    errorMessage = (error as Error).message;
  }
};
$effect(() => {
  if (conflictCount === undefined) return;
  void refresh();
  const timer = setInterval(() => void refresh(), refreshMs);
  return () => clearInterval(timer);
});

const isGitConflict = ({ git, reftable }: ConflictWithCommand): boolean => git !== undefined || reftable !== undefined;

const titleOf = ({
  git,
  path,
  reftable,
}: ConflictWithCommand): { readonly directory: string; readonly title: string; readonly gitSuffix: string } => {
  const fullPath = escapeControlChars(git?.repository ?? reftable?.directory.replace(/(?:^|\/)\.git$/, '') ?? path);
  const nameStart = fullPath.lastIndexOf('/') + 1;
  const gitSuffix =
    git === undefined ? reftable && ' git, all branches' : ` git, branch ${escapeControlChars(git.branch)}`;
  return {
    directory: fullPath.slice(0, nameStart),
    title: fullPath.slice(nameStart) || 'This folder',
    gitSuffix: gitSuffix ?? '',
  };
};

/** Removes a resolved conflict from the list, then opens and focuses the next one. */
const handleResolved = async ({ path }: ConflictWithCommand, text: string): Promise<void> => {
  const index = visibleConflicts.findIndex((conflict) => conflict.path === path);
  const next = visibleConflicts[index + 1] ?? visibleConflicts[index - 1];
  conflicts = (conflicts ?? []).filter((conflict) => conflict.path !== path);
  expandedPath = next?.path;
  confirmation = text;
  await tick();
  list?.querySelector<HTMLElement>('[aria-expanded="true"]')?.focus();
  await folder.refresh();
};

// ── Bulk resolution ─────────────────────────────────────────────────────────

/** The value of the "Keep the current versions" option. The other options are replica names, which are never empty. */
const keepCurrent = '';
/** The number of concurrent requests. Each spends most of its time waiting for the disk. */
const concurrency = 5;
let isResolvingAll = $state(false);
let preferredReplica = $state(keepCurrent);
/** The number of conflicts resolved so far, or undefined before the run starts. */
let processedCount = $state<number>();
let bulkError = $state('');

/** The conflicts that can be resolved in bulk. Diverged Git branches must be merged with a command instead. */
const fileConflicts = $derived(visibleConflicts.filter((conflict) => !isGitConflict(conflict)));
const replicas = $derived(
  [...new Set(fileConflicts.flatMap(({ versions }) => versions.map(({ region }) => region)))].sort(),
);
/** The conflicts that the chosen option resolves, which excludes files that the chosen replica did not change. */
const affectedConflicts = $derived(
  preferredReplica === keepCurrent
    ? fileConflicts
    : fileConflicts.filter(({ versions }) => versions.some(({ region }) => region === preferredReplica)),
);

const resolveAll = async (event: SubmitEvent): Promise<void> => {
  event.preventDefault();
  const targets = affectedConflicts;
  const resolution = preferredReplica === keepCurrent ? {} : { take: preferredReplica };
  const failures: string[] = [];
  for (
    processedCount = 0;
    processedCount < targets.length && isResolvingAll;
    processedCount = Math.min(targets.length, processedCount + concurrency)
  ) {
    const batch = targets.slice(processedCount, processedCount + concurrency);
    const requests = batch.map(({ path }) => folder.request({ ask: 'resolve', path, ...resolution }));
    // One failure, such as a conflict already resolved elsewhere, does not stop the rest.
    for (const result of await Promise.allSettled(requests))
      if (result.status === 'rejected') failures.push((result.reason as Error).message);
  }
  if (failures.length === 0) return closeBulkDialog();
  bulkError = `${countText(failures.length, 'conflict')} could not be resolved: ${failures[0]}`;
  processedCount = undefined;
};
const closeBulkDialog = async (): Promise<void> => {
  if (!isResolvingAll) return;
  const resolvedCount = processedCount;
  isResolvingAll = false;
  preferredReplica = keepCurrent;
  processedCount = undefined;
  bulkError = '';
  if (resolvedCount === undefined) return;
  confirmation = `${countText(resolvedCount, 'conflict')} resolved`;
  await folder.refresh();
  await refresh();
};
</script>

<div class="view">
  {@render folderSelector()}
  <div class="tools">
    {#if (conflicts?.length ?? 0) > filterThreshold}
      <input type="search" aria-label="Filter conflicts" placeholder="Filter by name" bind:value={filter}>
    {/if}
    {#if conflicts !== undefined && conflicts.length > 0}
      <span class="dim"
        >{filter === ''
          ? countText(conflicts.length, 'conflict')
          : `${visibleConflicts.length} of ${conflicts.length}`}</span
      >
    {/if}
    <span class="good space" role="status">{confirmation}</span>
    {#if canEdit && fileConflicts.length > 1}
      <button onclick={() => (isResolvingAll = true)}>Resolve all {fileConflicts.length}…</button>
    {/if}
  </div>
  {#if errorMessage !== '' || folder.errorMessage !== ''}
    <p class="bad" role="alert">{escapeControlChars(errorMessage || folder.errorMessage)}</p>
  {/if}
  {#if conflicts?.length === 0}
    <section class="panel empty">
      <h2>No conflicts</h2>
      <p>
        If two people edit the same file at the same time or while offline, both versions appear here so that you can
        choose one.
      </p>
    </section>
  {:else if conflicts !== undefined}
    <section class="panel list" aria-label="Conflicts" bind:this={list}>
      {#each visibleConflicts as conflict (conflict.path)}
        {@const isOpen = expandedPath === conflict.path}
        {@const { directory, title, gitSuffix } = titleOf(conflict)}
        <article>
          <h2>
            <button
              class="quiet"
              aria-expanded={isOpen}
              onclick={() => (expandedPath = isOpen ? undefined : conflict.path)}
            >
              <span class="arrow" aria-hidden="true">▸</span>
              <span class="name"><span class="dim">{directory}</span>{title}<span class="dim">{gitSuffix}</span></span>
              <span class="dim regions">{conflict.versions.map(({ region }) => region).join(' · ')}</span>
            </button>
          </h2>
          {#if isOpen}
            <div class="card">
              {#if !isGitConflict(conflict)}
                <ConflictCard {folder} {conflict} {canEdit} onresolved={(text) => handleResolved(conflict, text)} />
              {:else}
                <BranchCard {folder} {conflict} {canEdit} onresolved={(text) => handleResolved(conflict, text)} />
              {/if}
            </div>
          {/if}
        </article>
      {/each}
    </section>
  {/if}
</div>

{#if isResolvingAll}
  <dialog
    class="panel"
    aria-labelledby="all-title"
    {@attach (dialog: HTMLDialogElement) => dialog.showModal()}
    onclose={closeBulkDialog}
  >
    <form onsubmit={resolveAll}>
      <h2 id="all-title">Resolve {countText(fileConflicts.length, 'conflict')}</h2>
      <fieldset disabled={processedCount !== undefined}>
        <label><input type="radio" bind:group={preferredReplica} value={keepCurrent}> Keep the current versions</label>
        {#each replicas as region (region)}
          <label
            ><input type="radio" bind:group={preferredReplica} value={region}>
            Use the versions from {region}</label
          >
        {/each}
      </fieldset>
      {#if processedCount !== undefined}
        <progress value={processedCount} max={affectedConflicts.length} aria-label="Resolving"></progress>
      {/if}
      {#if bulkError !== ''}
        <p class="bad" role="alert">{escapeControlChars(bulkError)}</p>
      {/if}
      <div class="end">
        <button class="primary" disabled={processedCount !== undefined}>Resolve {affectedConflicts.length}</button>
        <button type="button" onclick={closeBulkDialog}>{processedCount === undefined ? 'Cancel' : 'Stop'}</button>
      </div>
    </form>
  </dialog>
{/if}

<style>
.space {
  overflow-wrap: anywhere;
}

p {
  margin: 0;
}

.empty p {
  margin-top: 6px;
}

fieldset {
  display: flex;
  flex-direction: column;
  gap: 6px;
  margin: 6px 0;
  padding: 0;
  border: 0;
}

.list {
  overflow: auto;
}

article + article {
  border-top: 1px solid var(--line);
}

.card {
  padding: 0 16px 16px;
}

h2 button {
  display: flex;
  gap: 8px;
  align-items: baseline;
  width: 100%;
  padding: 8px 16px;
  border-radius: 0;
  font-weight: 500;
  text-align: left;
}

h2 button:focus-visible {
  outline-offset: -2px;
}

.arrow {
  flex: none;
  color: var(--dim);
}

[aria-expanded="true"] .arrow {
  rotate: 90deg;
}

.name {
  flex: 1;
  min-width: 0;
  overflow: hidden;
  text-overflow: ellipsis;
  white-space: nowrap;
}

[aria-expanded="true"] .name {
  overflow-wrap: anywhere;
  white-space: normal;
}

.regions {
  font-weight: 400;
}
</style>
