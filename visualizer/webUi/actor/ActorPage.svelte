<script lang="ts">
/** Chooses the page for an id in a cluster or an application: a supervision tree, a list of keys, or a statechart. */
import KeysView from '../keys/KeysView.svelte';
import { KeyedActorClient } from '../keys/keys.ts';
import { poll } from '../poll.ts';
import type { Router } from '../router.svelte.ts';
import ClusterSequence from '../sequence/ClusterSequence.svelte';
import type { Connection } from '../session.svelte.ts';
import { hasSupervisionTree } from '../supervision/branches.ts';
import SupervisionView from '../supervision/SupervisionView.svelte';
import { keyText } from '../text.ts';
import type { ActorRow } from '../tree/rows.ts';
import ActorView from './ActorView.svelte';

interface Props {
  readonly router: Router;
  readonly connection: Connection;
  readonly id: string;
  readonly rows: readonly ActorRow[];
  readonly theme: 'light' | 'dark';
}
const { router, connection, id, rows, theme }: Props = $props();
const { bus, source, watch, messages } = $derived(connection);

/** These stay true while the node or process is down, so that the page does not change during a restart. */
let isTree = $state(false);
let hasKeys = $state(false);
$effect.pre(() => {
  if (!isTree && watch.view !== undefined) isTree = hasSupervisionTree(watch.view, id);
  hasKeys ||= rows.some((row) => row.hasKeys && row.id === id);
});
const [node = '', actor = '', ...keyParts] = $derived(id.split('/'));
const key = $derived(keyParts.join('/'));
const client = $derived(new KeyedActorClient(bus, `${node}/${actor}`));

const existenceCheckMs = 2_000;
/** A key without an actor gets no statechart, which would show its initial state as if it were live. */
let existence = $state<'exists' | 'unknown' | 'does not exist' | 'no longer exists'>();
const checkExistence = async (): Promise<void> => {
  if (await client.exists(key)) existence = 'exists';
  else existence = existence === 'exists' || existence === 'no longer exists' ? 'no longer exists' : 'does not exist';
};
// If the check fails, the actor's view explains why.
$effect(() => (key === '' ? undefined : poll(existenceCheckMs, checkExistence, () => (existence ??= 'unknown'))));
</script>

{#snippet clusterSequence()}
  {#if messages !== undefined}
    <ClusterSequence {router} {watch} {messages} />
  {/if}
{/snippet}

{#if watch.view === undefined || (key !== '' && existence === undefined)}
  <p class="dim">Loading the actor…</p>
{:else if watch.isNonMember(node)}
  <section class="panel empty" role="status">
    <h2>{node} is not a member of this cluster</h2>
    <a href={router.href('members')}>Show the members</a>
  </section>
{:else if isTree}
  <SupervisionView {router} {connection} {id} {rows} />
{:else if hasKeys}
  <KeysView {router} {client} />
{:else if existence === 'does not exist' || existence === 'no longer exists'}
  <section class="panel empty" role="status">
    <h2>{keyText(key)} {existence}</h2>
    <a href={router.href('actors', client.id)}>Show the keys of {client.id}</a>
  </section>
{:else}
  <ActorView
    {router}
    {source}
    {id}
    {rows}
    {theme}
    treeHref={router.treeHref(node, `${node}/${actor}`)}
    clusterSequence={messages && clusterSequence}
  />
{/if}

<style>
p {
  margin: 0;
  padding: 24px;
}
</style>
