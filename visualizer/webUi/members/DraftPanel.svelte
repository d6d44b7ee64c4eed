<script lang="ts">
/** Shows pending membership changes for review, signs and publishes them, and reports each node's result. */
import {
  fetchClusterTime,
  pushMembership,
  signingTime,
  type VerifiedMembership,
} from '../../../cluster/membership/heldMembership.ts';
import { adviceLines, planLines } from '../../../cluster/membership/planText.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { applyEdits } from '../../../protocol/membership/intent.ts';
import type { Site } from '../../../protocol/membership/observation.ts';
import { planChange } from '../../../protocol/membership/plan.ts';
import { plannedSnapshot, signPlan } from '../../../protocol/membership/signPlan.ts';
import { diffMemberships } from '../../../protocol/membership/successor.ts';
import { dealTokenKey } from '../../../protocol/tokens/groupKey.ts';
import type { BrowserBus } from '../bus.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { uiErrorText } from '../commands/outcome.ts';
import { countText } from '../text.ts';
import {
  type AdminSession,
  addEdit,
  type ClusterIdentity,
  draft,
  type MembershipWatcher,
  type StagedEdit,
  toEdit,
} from './members.svelte.ts';
import { conflictText, publishOutcome } from './publishOutcome.ts';

interface Props {
  readonly bus: BrowserBus;
  readonly membership: VerifiedMembership;
  readonly edits: readonly StagedEdit[];
  readonly administrator: AdminSession;
  readonly clusterIdentity: ClusterIdentity;
  readonly site: Site;
  readonly watcher: MembershipWatcher;
}
const { bus, membership, edits, administrator, clusterIdentity, site, watcher }: Props = $props();

let joinRequest = $state('');
const { publication } = draft;

const planEdits = ({ snapshot }: VerifiedMembership, staged: readonly StagedEdit[]) =>
  planChange(snapshot, { type: 'edit', edits: staged.map(toEdit) }, { ...site, ...watcher.observed });

/** The plan for the staged edits, or the reason why they are refused. */
const review = $derived.by(() => {
  if (edits.length === 0) return undefined;
  try {
    const plan = planEdits(membership, edits);
    return { plan, ...diffMemberships(membership.snapshot, { ...membership.snapshot, ...plan.fields }) };
  } catch (error) {
    return uiErrorText(error);
  }
});
const addMember = (event: SubmitEvent): void => {
  event.preventDefault();
  try {
    const edit = addEdit(joinRequest, clusterIdentity);
    applyEdits(membership.snapshot, [...edits, edit].map(toEdit));
    draft.stage(clusterIdentity, (staged) => [...staged, edit]);
    joinRequest = '';
  } catch (error) {
    publication.outcome = { kind: 'failed', text: uiErrorText(error) };
  }
};

// The reply to a publication can be lost, so its outcome is also read from the membership that the nodes report.
$effect(() => {
  const hash = toHex(membership.snapshot.hash);
  const complete = publication.isRunning ? undefined : draft.unconfirmed.get(hash);
  if (complete === undefined) return;
  draft.unconfirmed.delete(hash);
  publication.outcome = { kind: 'succeeded', text: complete() };
});

const publish = async (): Promise<unknown> => {
  if (typeof review !== 'object') return;
  // The props can change while the requests below are pending. Sign only what the administrator has reviewed.
  const current = membership;
  const reviewedEdits = edits;
  const { plan: reviewedPlan, removed } = review;
  // A removal revokes the member's keys too.
  const names = removed.map(({ name }) => name);
  const authority = { ...administrator, ...clusterIdentity };
  const send = async () => {
    if ((await watcher.read()).snapshot !== current.snapshot) throw new Error(conflictText);
    const nowMs = signingTime(Date.now(), await fetchClusterTime(bus, Date.now()));
    await watcher.observe(current.snapshot);
    const plan = planEdits(current, reviewedEdits);
    if (plan.warnings.some((warning) => !reviewedPlan.warnings.includes(warning)))
      throw new Error('Nothing was changed, because there is a new warning. Review it, and publish again.');
    const random = (length: number): Uint8Array => crypto.getRandomValues(new Uint8Array(length));
    const tokenKey = plan.secrets && (await dealTokenKey(plan.fields.members, random, plan.secrets.threshold));
    const fields = plannedSnapshot(current.snapshot, plan, nowMs, tokenKey);
    const next = signPlan(current.snapshot, plan, fields, { ...authority, nowMs });
    const push = { envelope: next.envelope, currentSnapshot: current.snapshot, next: next.snapshot, by: 'admin page' };
    const { hash, seq } = next.snapshot;
    const outcome = publishOutcome(seq, await pushMembership(bus, push), names);
    const complete = (summary = `Version ${seq} has taken effect.`): string => {
      draft.stage(clusterIdentity, (staged) => staged.filter((edit) => !reviewedEdits.includes(edit)));
      const draining = (plan.secrets?.draining ?? []).filter((name) => !site.localNames.includes(name));
      return [
        summary,
        ...draining.map((name) => `Keep ${name} running until isochron membership apply succeeds.`),
        ...adviceLines(plan, (words) => `isochron ${words.join(' ')}`),
      ].join('\n');
    };
    if (outcome.kind === 'unknown') draft.unconfirmed.set(toHex(hash), complete);
    if (outcome.kind !== 'succeeded') return outcome;
    watcher.membership = next;
    return complete(outcome.text);
  };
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
  {:else if typeof review === 'string'}
    <p class="bad" role="alert">{review}.</p>
  {:else if review !== undefined}
    <h2>Changes in version {membership.snapshot.seq + 1}</h2>
    <ul class="difference">
      {#each review.added as { name, role, peerId } (name)}
        <li class="good">+ {name} ({role}) <code>{peerId}</code></li>
      {/each}
      {#each review.removed as { name, role } (name)}
        <li class="bad">− {name} ({role})</li>
      {/each}
      {#each review.changed as { name, fields } (name)}
        <li class="warn">~ {name}: {fields.join(', ')}</li>
      {/each}
      {#if review.revoked.length > 0}
        <li class="bad">! {countText(review.revoked.length, 'key')} will be permanently revoked</li>
      {/if}
      {#each planLines(review.plan) as line (line)}
        <li class="warn">{line}</li>
      {/each}
      {#each review.plan.warnings as warning (warning)}
        <li class="bad">! {warning}</li>
      {/each}
      {#if review.plan.departing.length > 0}
        <li class="bad">! A validator that leaves is permanently revoked, which ends all current tokens</li>
        <li>To complete the change, run <code>isochron membership apply</code> on the admin workstation.</li>
      {/if}
    </ul>
  {/if}
  {#if edits.length > 0}
    <div class="end">
      <button class="primary" disabled={publication.isRunning || typeof review === 'string'} onclick={publish}>
        Sign and publish
      </button>
      <button disabled={publication.isRunning} onclick={() => draft.stage(clusterIdentity, () => [])}>Undo all</button>
    </div>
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
