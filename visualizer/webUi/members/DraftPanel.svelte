<script lang="ts">
/** Shows pending membership changes for review, signs and publishes them, and reports each node's result. */
import {
  fetchClusterTime,
  pushMembership,
  signingTime,
  type VerifiedMembership,
} from '../../../cluster/membership/heldMembership.ts';
import { assertKeepsServer } from '../../../protocol/membership/servers.ts';
import { diffMemberships } from '../../../protocol/membership/successor.ts';
import type { BrowserBus } from '../bus.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { uiErrorText } from '../commands/outcome.ts';
import { countText } from '../text.ts';
import {
  type AdminSession,
  addEdit,
  applyEdits,
  type ClusterIdentity,
  draft,
  type Edit,
  signEdits,
} from './members.svelte.ts';
import { planEdits } from './planEdits.ts';
import { publishOutcome } from './publishOutcome.ts';

interface Props {
  readonly bus: BrowserBus;
  readonly membership: VerifiedMembership;
  readonly edits: readonly Edit[];
  readonly administrator: AdminSession;
  readonly clusterIdentity: ClusterIdentity;
  /** The validators that have a nats-server even if the membership lists no address for them. */
  readonly jetStreamNodes: readonly string[];
  readonly onpublished: (membership: VerifiedMembership) => void;
}
const { bus, membership, edits, administrator, clusterIdentity, jetStreamNodes, onpublished }: Props = $props();

let joinRequest = $state('');
let errorMessage = $state('');
const { publication } = draft;

const difference = $derived.by(() => {
  try {
    const editedMembership = applyEdits(membership.snapshot, edits);
    assertKeepsServer(jetStreamNodes, membership.snapshot, editedMembership);
    return diffMemberships(membership.snapshot, editedMembership);
  } catch (error) {
    return uiErrorText(error);
  }
});
const addMember = (event: SubmitEvent): void => {
  event.preventDefault();
  errorMessage = '';
  try {
    const edit = addEdit(joinRequest, clusterIdentity);
    if (applyEdits(membership.snapshot, edits).members.some(({ name }) => name === edit.name))
      throw new Error(`${edit.name} is already a member.`);
    draft.stage(clusterIdentity, (staged) => [...staged, edit]);
    joinRequest = '';
  } catch (error) {
    errorMessage = uiErrorText(error);
  }
};

const publish = (): Promise<unknown> => {
  // The props can change while the requests below are pending. Sign only what the administrator has reviewed.
  const current = membership;
  const reviewedEdits = edits;
  const signer = administrator;
  const send = async () => {
    const nowMs = signingTime(Date.now(), await fetchClusterTime(bus, Date.now()));
    const editedMembership = applyEdits(current.snapshot, reviewedEdits);
    const { draining, ...planned } = await planEdits(bus, current, editedMembership, jetStreamNodes);
    const next = signEdits(current, reviewedEdits, signer, clusterIdentity, { nowMs, ...planned });
    const push = { envelope: next.envelope, currentSnapshot: current.snapshot, next: next.snapshot, by: 'admin page' };
    const outcome = publishOutcome(next.snapshot.seq, await pushMembership(bus, push));
    if (outcome.kind !== 'succeeded') return outcome;
    draft.stage(clusterIdentity, (staged) => staged.filter((edit) => !reviewedEdits.includes(edit)));
    onpublished(next);
    const advice = draining.map((name) => `Keep ${name} running until isochron membership apply succeeds.`);
    return [outcome.text, ...advice].join('\n');
  };
  // A removal revokes the member's keys too.
  const names = typeof difference === 'string' ? [] : difference.removed.map(({ name }) => name);
  const loss = `The keys of ${names.join(', ')} will never be accepted again.`;
  const confirm = { question: 'Publish a permanent revocation?', loss, action: 'Revoke' };
  return publication.run(send, names.length > 0 ? { confirm } : {});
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
  {#if publication.isRunning}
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
      <button class="primary" disabled={publication.isRunning || typeof difference === 'string'} onclick={publish}>
        Sign and publish
      </button>
      <button disabled={publication.isRunning} onclick={() => draft.stage(clusterIdentity, () => [])}>Undo all</button>
    </div>
  {/if}
  {#if errorMessage !== ''}
    <p class="bad" role="alert">{errorMessage}</p>
  {/if}
  <OutcomeText outcome={publication.outcome} />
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
