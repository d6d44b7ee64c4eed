<script lang="ts">
/** A conflict in a Git branch or a reftable repository, with the command that merges both sides. */
import { escapeControlChars } from '../text.ts';
import CopyText from './CopyText.svelte';
import type { ConflictWithCommand } from './folders.svelte.ts';

interface Props {
  readonly conflict: ConflictWithCommand;
  readonly canEdit: boolean;
  readonly isBusy: boolean;
  /** Called with the name of the branch or repository. */
  readonly ondismiss: (subject: string) => void;
}
const { conflict, canEdit, isBusy, ondismiss }: Props = $props();
const git = $derived(conflict.git);
const subject = $derived(git?.branch ?? conflict.reftable?.directory ?? '');
const explanation = $derived.by(() => {
  const winningReplica = conflict.versions[0]?.region ?? '';
  const losingReplicas = conflict.versions
    .slice(1)
    .map(({ region }) => region)
    .join(' and ');
  if (git === undefined)
    return `${winningReplica} and ${losingReplicas} changed this repository concurrently. Git shows the branches from ${winningReplica}. The branches from ${losingReplicas} were set aside, because this repository stores all branches together (reftable).`;
  const otherCommitTexts = git.others.map(
    ({ name, region }) => `the commit from ${region} is on the branch ${escapeControlChars(name)}`,
  );
  const names = [winningReplica, ...git.others.map(({ region }) => region)].join(' and ');
  return `${names} committed to ${escapeControlChars(git.branch)} concurrently. Nothing was lost: the branch has the commit from ${winningReplica}, and ${otherCommitTexts.join(', ')}.`;
});
</script>

<p>{explanation}</p>
{#if conflict.command !== undefined}
  <p>To {git === undefined ? 'add those branches' : 'merge the commits'}, run this command on one of the computers:</p>
  <CopyText text={conflict.command} />
{/if}
{#if canEdit}
  <button disabled={isBusy} onclick={() => ondismiss(subject)}>Dismiss</button>
{/if}

<style>
p {
  max-width: 75ch;
  margin: 0 0 6px;
  overflow-wrap: anywhere;
}
</style>
