<script lang="ts">
/** Lists program runs with their start time, duration, last state and result. */
import type { Router } from '../router.svelte.ts';
import type { ProgramRun } from '../source.ts';
import { dateTimeText, durationSummary } from '../text.ts';

interface Props {
  readonly router: Router;
  readonly runs: readonly ProgramRun[];
  /** The id of the run that is currently open. */
  readonly openRunId?: string | undefined;
  /** If this is omitted, the Compare buttons are hidden. */
  readonly oncompare?: ((run: ProgramRun) => void) | undefined;
}
const { router, runs, openRunId, oncompare }: Props = $props();
</script>

<table>
  <thead>
    <tr>
      <th scope="col">Started</th>
      {#if openRunId === undefined}
        <th scope="col">Application</th>
      {/if}
      <th scope="col">Duration</th>
      <th scope="col">Last state</th>
      <th scope="col">Result</th>
      {#if oncompare !== undefined}
        <th scope="col"><span class="unseen">Compare</span></th>
      {/if}
    </tr>
  </thead>
  <tbody>
    {#each runs as run (run.id)}
      <tr aria-current={run.id === openRunId ? 'true' : undefined}>
        <th scope="row">
          {#if run.actor === undefined || run.id === openRunId}
            <time>{dateTimeText(run.startedAtMs)}</time>
          {:else}
            <a href={router.href('programs', run.actor)}><time>{dateTimeText(run.startedAtMs)}</time></a>
          {/if}
        </th>
        {#if openRunId === undefined}
          <td>{run.program}</td>
        {/if}
        <td>{run.endedAtMs === undefined ? 'running' : durationSummary(run.endedAtMs - run.startedAtMs)}</td>
        <td>{run.state}</td>
        <td class="end {run.isFailure ? 'bad' : 'dim'}">{run.cause}</td>
        {#if oncompare !== undefined}
          <td>
            {#if run.id !== openRunId && run.actor !== undefined}
              <button onclick={() => oncompare(run)}>Compare</button>
            {/if}
          </td>
        {/if}
      </tr>
    {/each}
  </tbody>
</table>

<style>
th,
td {
  padding: 6px 16px;
  overflow-wrap: anywhere;
  vertical-align: baseline;
}

th {
  white-space: nowrap;
}

[aria-current] {
  background: var(--accent-ground);
}

/* On narrow screens, the result wraps onto its own line. */
@media (max-width: 700px) {
  thead {
    display: none;
  }

  tr {
    display: flex;
    flex-wrap: wrap;
    gap: 2px 16px;
    align-items: baseline;
    padding: 8px 16px;
    border-top: 1px solid var(--line);
  }

  th,
  td {
    padding: 0;
    border: 0;
  }

  .end {
    flex: 1 0 100%;
    order: 1;
  }

  td:has(button) {
    margin-left: auto;
  }
}
</style>
