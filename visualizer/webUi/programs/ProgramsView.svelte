<script lang="ts">
import WarningList from '../overview/WarningList.svelte';
import { actorWarnings } from '../overview/warnings.ts';
/** The Programs view: inspected programs, their actors and their earlier runs. */
import type { Router } from '../router.svelte.ts';
import ActorTable from '../tree/ActorTable.svelte';
import type { Programs } from './programs.svelte.ts';
import RunTable from './RunTable.svelte';

interface Props {
  readonly router: Router;
  readonly programs: Programs;
}
const { router, programs }: Props = $props();
const isDefaultPort = location.port === '4290';
</script>

<div class="view">
  {#if programs.accessError !== ''}
    <section class="panel empty">
      <h2>Applications are not available</h2>
      <p>{programs.accessError}</p>
    </section>
  {:else if programs.rows.length === 0}
    <section class="panel empty">
      <h2>No applications connected yet</h2>
      <p>To inspect any XState 5 application here, pass it the inspector:</p>
      <pre>import {'{'} inspect {'}'} from 'isochron/inspect';

createActor(machine, {'{'} inspect {'}'}).start();</pre>
      {#if !isDefaultPort}
        <p>
          The web UI is not on its default port. Start the application with <code>ISOCHRON_VIZ={location.origin}</code>.
        </p>
      {/if}
      <p>
        If your application uses <code>createSystem</code>, start it with <code>ISOCHRON_INSPECT=1</code>, and then run
        <code>ISOCHRON_INSPECT=1 isochron viz</code>.
      </p>
    </section>
  {:else}
    <WarningList {router} view="programs" warnings={actorWarnings(programs.rows)} />
    <ActorTable {router} view="programs" rows={programs.rows} />
  {/if}
  {#if programs.earlierRuns.length > 0}
    <details class="panel" open={programs.rows.length === 0}>
      <summary>Earlier runs <span class="dim">{programs.earlierRuns.length}</span></summary>
      <section class="sideways" aria-label="Earlier runs"><RunTable {router} runs={programs.earlierRuns} /></section>
    </details>
  {/if}
</div>

<style>
summary {
  padding: 8px 16px;
  font-weight: 600;
  cursor: pointer;
}

summary span {
  font-weight: 400;
}

section {
  overflow: auto;
  max-height: 34vh;
}
</style>
