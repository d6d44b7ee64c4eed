<script lang="ts">
/** The Actors view: the supervision trees, the stop and restart controls, and the dead letters. */
import { askVerb } from '../../../bus/askVerb.ts';
import { gatherStoredLetters, type UnresolvedLetter } from '../../../cluster/status/storedLetters.ts';
import { isResponding } from '../../../cluster/status/view.ts';
import type { BrowserBus } from '../bus.ts';
import { KeyedActorClient } from '../keys/keys.ts';
import type { ClusterWatch } from '../overview/clusterWatch.svelte.ts';
import WarningList from '../overview/WarningList.svelte';
import { actorWarnings, type Warning } from '../overview/warnings.ts';
import { poll } from '../poll.ts';
import type { Router } from '../router.svelte.ts';
import StackTrace from '../StackTrace.svelte';
import { countText, keyText, timeOfDay } from '../text.ts';
import ActorTable from './ActorTable.svelte';
import ControlDialog from './ControlDialog.svelte';
import type { ActorRow } from './rows.ts';

interface Props {
  readonly router: Router;
  readonly bus: BrowserBus;
  readonly watch: ClusterWatch;
  readonly rows: readonly ActorRow[];
  /** This is false for applications that run without a cluster. */
  readonly isCluster: boolean;
  readonly ondismiss: (noticeKeys: readonly string[]) => void;
}
const { router, bus, watch, rows, isCluster, ondismiss }: Props = $props();

// ── Dead letters of keyed actors ────────────────────────────────────────────

const deadLetterPollMs = 10_000;
let deadLetterWarnings = $state.raw<readonly Warning[]>([]);
/** With a cluster, these warnings appear in the Cluster view instead. */
const warnings = $derived(isCluster ? [] : [...deadLetterWarnings, ...actorWarnings(rows)]);
const keyedActorIds = $derived(rows.flatMap(({ id, hasKeys }) => (hasKeys ? [id] : [])).join('\n'));
$effect(() => {
  const ids = keyedActorIds.split('\n').filter(Boolean);
  return poll(deadLetterPollMs, async () => {
    const totals = await Promise.all(
      // The table already shows an unreachable actor, so a failed request adds no warning.
      ids.map((id) => new KeyedActorClient(bus, id).letters(1).catch(() => ({ total: 0 }))),
    );
    deadLetterWarnings = ids.flatMap((id, index) => {
      const total = totals[index]?.total ?? 0;
      return total === 0 ? [] : [{ id, name: id, text: `has ${countText(total, 'dead letter')}`, isFailure: true }];
    });
  });
});

// ── Stop, start, restart, kill ──────────────────────────────────────────────

let dialogActor = $state.raw<ActorRow>();

// ── Dead letters ────────────────────────────────────────────────────────────

const deadLettersMax = 200;
const refreshMs = 3_000;
let isOpen = $state(false);
let letters = $state.raw<readonly Omit<UnresolvedLetter, 'node'>[]>([]);
let notes = $state.raw<readonly string[]>([]);
let total = $state(0);

const loadDeadLetters = async (): Promise<void> => {
  const nodes = watch.view?.nodes.filter(isResponding) ?? [];
  const failures: string[] = [];
  const requests = nodes.map(({ name }) =>
    askVerb(bus, name, 'supervisor.deadLetters', { limit: 50, unstored: true }).catch(() => {
      failures.push(`${name} did not reply, so its dead letters may be missing.`);
    }),
  );
  const replies = (await Promise.all(requests)).filter((reply) => reply !== undefined);
  const stored = await gatherStoredLetters(
    bus,
    nodes.flatMap(({ tree }) => tree ?? []),
    50,
  );
  notes = [...failures, ...stored.notes];
  total = replies.reduce((sum, reply) => sum + reply.total, stored.total);
  letters = [...stored.letters, ...replies.flatMap((reply) => reply.letters)]
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, deadLettersMax);
};
$effect(() => (isOpen ? poll(refreshMs, loadDeadLetters) : undefined));
</script>

<div class="view">
  {#if watch.view === undefined}
    <p class="dim">Loading the nodes…</p>
  {:else if rows.length === 0}
    <section class="panel empty">
      <h2>No actors yet</h2>
      <p>An application appears here as soon as it connects to this NATS server:</p>
      <pre>await createSystem({'{'} tree, nats: {'{'} servers: 'nats://…' {'}'} {'}'});</pre>
    </section>
  {:else}
    <WarningList {router} view="actors" {warnings} {ondismiss} />
    <ActorTable
      {router}
      view="actors"
      {rows}
      oncontrol={bus.role === 'operator' ? (row) => (dialogActor = row) : undefined}
    />
    {@render deadLetters()}
  {/if}
</div>

{#snippet deadLetters()}
  <details class="panel" bind:open={isOpen}>
    <summary>Dead letters <span class="dim">undelivered or failed events{isOpen ? `: ${total}` : ''}</span></summary>
    {#if letters.length < total}
      <p class="warn">{countText(total - letters.length, 'dead letter')} not shown</p>
    {/if}
    {#each notes as note}
      <p class="warn">{note}</p>
    {/each}
    {#if letters.length === 0}
      <p class="dim">No dead letters.</p>
    {:else}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
      <section tabindex="0" aria-label="Dead letters">
        <table>
          <thead>
            <tr>
              <th scope="col">Time</th>
              <th scope="col">Recipient</th>
              <th scope="col">Reason</th>
              <th scope="col">Event</th>
            </tr>
          </thead>
          <tbody>
            {#each letters as { atMs, event, key, reason, stack, to }, index (index)}
              <tr>
                <td>{timeOfDay(atMs)}</td>
                <td>{key === undefined ? to : `${to} (key ${keyText(key)})`}</td>
                <td>{reason}</td>
                <td>
                  <code>{JSON.stringify(event) ?? ''}</code>
                  {#if stack !== undefined}
                    <StackTrace {stack} />
                  {/if}
                </td>
              </tr>
            {/each}
          </tbody>
        </table>
      </section>
    {/if}
  </details>
{/snippet}

{#if dialogActor !== undefined}
  <ControlDialog {bus} {rows} actor={dialogActor} onclose={() => (dialogActor = undefined)} />
{/if}

<style>
summary {
  padding: 8px 16px;
  font-weight: 600;
  cursor: pointer;
}

summary span {
  font-weight: 400;
}

details p {
  margin: 0;
  padding: 0 16px 12px;
}

section {
  overflow: auto;
  max-height: 34vh;
}

th,
td {
  padding: 4px 16px;
  vertical-align: top;
}

thead tr {
  border-top: 1px solid var(--line);
}

td:last-child {
  overflow-wrap: anywhere;
}
</style>
