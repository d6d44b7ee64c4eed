<script lang="ts">
/** Lists the files that were changed concurrently on several computers. */
import { type Snippet, tick } from 'svelte';
import type { ConflictVersion } from '../../../replication/index.ts';
import { Command } from '../commands/command.svelte.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { type Outcome, outcomeOfError } from '../commands/outcome.ts';
import { poll } from '../poll.ts';
import { showModal } from '../showModal.ts';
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
/** The maximum number of conflicts in one response. */
const conflictsMax = 1_000;
let conflicts = $state.raw<readonly ConflictWithCommand[]>();
let filter = $state('');
let expandedPath = $state<string>();
const command = new Command();
let errorMessage = $state('');
let list = $state<HTMLElement>();

const isBusy = $derived(command.isRunning);
const conflictCount = $derived(folder.status?.conflicts);
const visibleConflicts = $derived.by(() => {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  return (conflicts ?? []).filter(({ path }) => words.every((word) => path.toLowerCase().includes(word)));
});

const refresh = async (): Promise<void> => {
  const reply = await folder.request({ ask: 'conflicts' });
  if (conflicts === undefined) expandedPath = reply[0]?.path;
  conflicts = reply as readonly ConflictWithCommand[];
};
$effect(() => {
  // Each outcome reloads the list.
  void command.outcome;
  return conflictCount === undefined ? undefined : poll(refreshMs, refresh, (message) => (errorMessage = message));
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

/** Resolves a conflict and removes it from the list, then opens and focuses the next one. */
const resolve = async ({ path }: ConflictWithCommand, take: string | undefined, text: string): Promise<string> => {
  await folder.request({ ask: 'resolve', path, take });
  const index = visibleConflicts.findIndex((conflict) => conflict.path === path);
  const next = visibleConflicts[index + 1] ?? visibleConflicts[index - 1];
  conflicts = (conflicts ?? []).filter((conflict) => conflict.path !== path);
  expandedPath = next?.path;
  await tick();
  list?.querySelector<HTMLElement>('[aria-expanded="true"]')?.focus();
  return folder.describeChange(text);
};
const choose = (conflict: ConflictWithCommand, { id, region }: ConflictVersion): void =>
  void command.run(() => resolve(conflict, id, `Chose the version of ${conflict.path} from ${region}`));
const dismiss = (conflict: ConflictWithCommand, subject: string): void =>
  void command.run(() => resolve(conflict, undefined, `Dismissed the conflict in ${subject}`), {
    confirm: {
      question: `Dismiss the conflict in ${subject}?`,
      loss: 'Nothing is merged, and the command that recovers the other commits is no longer shown.',
      action: 'Dismiss',
    },
  });

// ── Bulk resolution ─────────────────────────────────────────────────────────

/** The value of the "Keep the current versions" option. The other options are replica names, which are never empty. */
const keepCurrent = '';
/** The number of concurrent requests. Each spends most of its time waiting for the disk. */
const concurrency = 5;
/** The conflicts in the open dialog. A poll must not add any that the user has not seen. */
let bulkConflicts = $state.raw<readonly ConflictWithCommand[]>();
let preferredReplica = $state(keepCurrent);
let processedCount = $state(0);

/** The conflicts that can be resolved in bulk. Diverged Git branches must be merged with a command instead. */
const fileConflicts = $derived(visibleConflicts.filter((conflict) => !isGitConflict(conflict)));
const replicas = $derived(
  [...new Set(bulkConflicts?.flatMap(({ versions }) => versions.map(({ region }) => region)))].sort(),
);
/** The version that the chosen option takes for each file. It skips the files that the chosen replica did not change. */
const choices = $derived(
  (bulkConflicts ?? []).flatMap(({ path, versions }) => {
    const version = versions.find(({ region }) => preferredReplica === keepCurrent || region === preferredReplica);
    return version === undefined ? [] : [{ path, take: version.id }];
  }),
);

const resolveAll = async (): Promise<Outcome> => {
  const startedConflicts = bulkConflicts;
  const targets = choices;
  const problems: Outcome[] = [];
  for (processedCount = 0; processedCount < targets.length && bulkConflicts === startedConflicts; ) {
    const batch = targets.slice(processedCount, processedCount + concurrency);
    // One failure, such as a conflict already resolved elsewhere, does not stop the rest.
    for (const result of await Promise.allSettled(batch.map((choice) => folder.request({ ask: 'resolve', ...choice }))))
      if (result.status === 'rejected') problems.push(outcomeOfError(result.reason));
    processedCount += batch.length;
  }
  closeBulkDialog();
  const resolvedCount = processedCount - problems.length;
  const text = await folder.describeChange(`Resolved ${resolvedCount} of ${countText(targets.length, 'conflict')}`);
  const [problem] = problems;
  return problem === undefined ? { kind: 'succeeded', text } : { ...problem, text: `${text}\n${problem.text}` };
};
const submitBulkDialog = (event: SubmitEvent): void => {
  event.preventDefault();
  void command.run(resolveAll);
};
const closeBulkDialog = (): void => {
  bulkConflicts = undefined;
  preferredReplica = keepCurrent;
};
</script>

<div class="view">
  {@render folderSelector()}
  <div class="tools">
    {#if (conflicts?.length ?? 0) > filterThreshold || filter !== ''}
      <input type="search" aria-label="Filter conflicts" placeholder="Filter by name" bind:value={filter}>
    {/if}
    {#if conflicts !== undefined && conflicts.length > 0}
      <span class="dim"
        >{filter === ''
          ? countText(conflicts.length, 'conflict')
          : `${visibleConflicts.length} of ${conflicts.length}`}</span
      >
    {/if}
    {#if conflicts !== undefined && conflicts.length >= conflictsMax}
      <span class="dim">Only the first {conflicts.length} of {conflictCount} are listed.</span>
    {/if}
    <span class="space"></span>
    {#if canEdit && fileConflicts.length > 1}
      <button disabled={isBusy} onclick={() => (bulkConflicts = fileConflicts)}>
        Resolve all {fileConflicts.length}…
      </button>
    {/if}
  </div>
  <OutcomeText outcome={command.outcome} />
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
  {:else if visibleConflicts.length > 0}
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
                <ConflictCard
                  {folder}
                  {conflict}
                  {canEdit}
                  {isBusy}
                  onchoose={(version) => choose(conflict, version)}
                />
              {:else}
                <BranchCard {conflict} {canEdit} {isBusy} ondismiss={(subject) => dismiss(conflict, subject)} />
              {/if}
            </div>
          {/if}
        </article>
      {/each}
    </section>
  {/if}
</div>

{#if bulkConflicts !== undefined}
  <dialog class="panel" aria-labelledby="all-title" {@attach showModal} onclose={closeBulkDialog}>
    <form onsubmit={submitBulkDialog}>
      <h2 id="all-title">Resolve {countText(bulkConflicts.length, 'conflict')}</h2>
      <fieldset disabled={isBusy}>
        <label><input type="radio" bind:group={preferredReplica} value={keepCurrent}> Keep the current versions</label>
        {#each replicas as region (region)}
          <label
            ><input type="radio" bind:group={preferredReplica} value={region}>
            Use the versions from {region}</label
          >
        {/each}
      </fieldset>
      {#if isBusy}
        <progress value={processedCount} max={choices.length} aria-label="Resolving"></progress>
      {/if}
      <div class="end">
        <button class="primary" disabled={isBusy}>Resolve {choices.length}</button>
        <button type="button" onclick={closeBulkDialog}>{isBusy ? 'Stop' : 'Cancel'}</button>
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
