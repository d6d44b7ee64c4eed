<script lang="ts">
/** A banner that explains why the actor is not running, with links to the previous and next runs of its program. */
import type { Router } from '../router.svelte.ts';
import type { ActorLiveness, ProgramRun } from '../source.ts';
import { dateTimeText } from '../text.ts';

interface Props {
  readonly router: Router;
  /** The name of the node, actor or program that the status refers to. */
  readonly name: string;
  readonly liveness: ActorLiveness;
  /** The runs of the program, newest first. */
  readonly runs: readonly ProgramRun[];
  /** The id of the run being shown. */
  readonly run: string;
}
const { router, name, liveness, runs, run }: Props = $props();

const runIndex = $derived(runs.findIndex(({ id }) => id === run));
const runShown = $derived(runs[runIndex]);
const previous = $derived(runIndex < 0 ? undefined : runs.slice(runIndex + 1).find(({ actor }) => actor !== undefined));
const next = $derived(runs.slice(0, Math.max(0, runIndex)).findLast(({ actor }) => actor !== undefined));
</script>

{#if liveness.kind !== 'live' || previous !== undefined || next !== undefined}
  <p class="strip" role="status">
    {#if liveness.kind === 'lost'}
      <span class="warn">No updates are arriving, so this view may be out of date.</span>
    {:else if liveness.kind === 'down'}
      <span class={liveness.isFailure ? 'bad' : 'warn'}>{name} {liveness.text}</span>
      {#if runShown?.endedAtMs !== undefined}
        <span class="dim">at {dateTimeText(runShown.endedAtMs)}</span>
      {/if}
    {/if}
    <span class="space"></span>
    {#if previous !== undefined}
      <a href={router.href('programs', previous.actor)}>Previous run</a>
      <span class={previous.isFailure ? 'bad clip' : 'dim clip'}>{previous.cause}</span>
    {/if}
    {#if next !== undefined}
      <a href={router.href('programs', next.actor)}>Next run</a>
    {/if}
  </p>
{/if}

<style>
.strip {
  display: flex;
  flex-wrap: wrap;
  grid-area: strip;
  gap: 4px 12px;
  margin: 0;
  padding: 8px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
  overflow-wrap: anywhere;
}

.clip {
  max-width: 48ch;
}

@media (max-width: 700px) {
  .space,
  .clip {
    display: none;
  }
}
</style>
