<script lang="ts">
/** Shows pending membership changes for review, signs and publishes them, and reports each node's result. */
import {
  fetchClusterTime,
  type PushResult,
  pushMembership,
  signingTime,
  type VerifiedMembership,
} from '../../../cluster/membership/heldMembership.ts';
import { errorText } from '../../../protocol/errors.ts';
import { assertKeepsServer } from '../../../protocol/membership/servers.ts';
import { diffMemberships } from '../../../protocol/membership/successor.ts';
import type { BrowserBus } from '../bus.ts';
import { countText } from '../text.ts';
import {
  type AdminSession,
  addEdit,
  applyEdits,
  type ClusterIdentity,
  type Edit,
  signEdits,
} from './members.svelte.ts';
import { planEdits } from './planEdits.ts';

interface Props {
  readonly bus: BrowserBus;
  readonly membership: VerifiedMembership;
  readonly edits: readonly Edit[];
  readonly administrator: AdminSession;
  readonly clusterIdentity: ClusterIdentity;
  /** The validators that have a nats-server even if the membership lists no address for them. */
  readonly jetStreamNodes: readonly string[];
  readonly onedits: (edits: readonly Edit[]) => void;
  /** Resolves once the view shows the new membership. */
  readonly onpublished: () => Promise<unknown>;
}
const { bus, membership, edits, administrator, clusterIdentity, jetStreamNodes, onedits, onpublished }: Props =
  $props();

let joinRequest = $state('');
let errorMessage = $state('');
let isSending = $state(false);
let publishResult = $state.raw<{
  readonly seq: number;
  readonly nodes: readonly PushResult[];
  readonly draining: readonly string[];
}>();

const difference = $derived.by(() => {
  try {
    const editedMembership = applyEdits(membership.snapshot, edits);
    assertKeepsServer(jetStreamNodes, membership.snapshot, editedMembership);
    return diffMemberships(membership.snapshot, editedMembership);
  } catch (error) {
    return errorText(error);
  }
});
const addMember = (event: SubmitEvent): void => {
  event.preventDefault();
  errorMessage = '';
  try {
    const edit = addEdit(joinRequest, clusterIdentity);
    if (applyEdits(membership.snapshot, edits).members.some(({ name }) => name === edit.name))
      throw new Error(`${edit.name} is already a member.`);
    onedits([...edits, edit]);
    joinRequest = '';
  } catch (error) {
    errorMessage = errorText(error);
  }
};

const publish = async (): Promise<void> => {
  // Both props can change while the requests below are pending. Sign only what the administrator has reviewed.
  const current = membership;
  const reviewedEdits = edits;
  isSending = true;
  errorMessage = '';
  try {
    const nowMs = signingTime(Date.now(), await fetchClusterTime(bus, Date.now()));
    const editedMembership = applyEdits(current.snapshot, reviewedEdits);
    const { draining, ...planned } = await planEdits(bus, current, editedMembership, jetStreamNodes);
    const next = signEdits(current, reviewedEdits, administrator, clusterIdentity, { nowMs, ...planned });
    const push = { envelope: next.envelope, currentSnapshot: current.snapshot, next: next.snapshot, by: 'admin page' };
    const { isRefused, nodes } = await pushMembership(bus, push);
    if (isRefused) {
      errorMessage = `The nodes rejected this change: ${nodes.find(({ error }) => error !== null)?.error?.message}`;
      return;
    }
    publishResult = { seq: next.snapshot.seq, nodes, draining };
    await onpublished();
    if (nodes.some(({ error }) => error === null)) onedits(edits.filter((edit) => !reviewedEdits.includes(edit)));
  } catch (error) {
    errorMessage = errorText(error);
  } finally {
    isSending = false;
  }
};
</script>

<section class="panel" aria-label="Changes">
  <form onsubmit={addMember}>
    <label for="join-line">Add a node: paste the join request printed by <code>isochron join</code></label>
    <div class="end">
      <input id="join-line" spellcheck="false" placeholder="isochron-join://…" bind:value={joinRequest}>
      <button disabled={joinRequest.trim() === ''}>Add</button>
    </div>
  </form>
  {#if isSending}
    <p>Publishing the changes…</p>
  {:else if typeof difference === 'string'}
    <p class="bad" role="alert">{difference}. Undo the changes and start again.</p>
  {:else if edits.length > 0}
    <h2>Changes in version {membership.snapshot.seq + 1}</h2>
    <ul class="difference">
      {#each difference.added as { name, role, peerId } (name)}
        <li class="good">+ {name} ({role}) <code>{peerId}</code></li>
      {/each}
      {#each difference.removed as { name, role } (name)}
        <li class="bad">− {name} ({role})</li>
      {/each}
      {#each difference.changed as { name, fields } (name)}
        <li class="warn">~ {name}: {fields.join(', ')}</li>
      {/each}
      {#if difference.revoked.length > 0}
        <li class="bad">! {countText(difference.revoked.length, 'key')} will be permanently revoked</li>
      {/if}
      {#if difference.removed.some(({ role }) => role === 'validator')}
        <li class="bad">! A validator that leaves is permanently revoked, which ends all current tokens</li>
      {/if}
    </ul>
  {/if}
  {#if edits.length > 0}
    <div class="end">
      <button class="primary" disabled={isSending || typeof difference === 'string'} onclick={publish}>
        Sign and publish
      </button>
      <button disabled={isSending} onclick={() => onedits([])}>Undo all</button>
    </div>
  {/if}
  {#if errorMessage !== ''}
    <p class="bad" role="alert">{errorMessage}</p>
  {/if}
  {#if publishResult !== undefined && edits.length === 0}
    <p role="status">
      {publishResult.nodes.filter(({ error }) => error === null).length}
      of {publishResult.nodes.length} nodes have received version {publishResult.seq}. Devices fetch it from the
      validators.
    </p>
    {#each publishResult.draining as name (name)}
      <p class="warn">Keep {name} running until <code>isochron membership apply</code> succeeds.</p>
    {/each}
    <ul class="difference">
      {#each publishResult.nodes.filter(({ error }) => error !== null) as { node, error } (node)}
        <li class="bad">{node}: {error?.message}</li>
      {/each}
    </ul>
  {/if}
</section>

<style>
section {
  display: flex;
  flex-direction: column;
  gap: 8px;
  padding: 16px 20px;
}

input {
  flex: 1;
  min-width: 0;
}

p {
  margin: 0;
}

.difference {
  overflow-wrap: anywhere;
}
</style>
