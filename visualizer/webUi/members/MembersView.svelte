<script lang="ts">
/** Lists the cluster members. With an admin bundle, the user can also edit the membership. */
import { toHex } from '../../../protocol/bytes.ts';
import { macWithColons, readMac } from '../../../protocol/mac.ts';
import { parseMultiaddr } from '../../../protocol/membership/multiaddr.ts';
import type { Site } from '../../../protocol/membership/observation.ts';
import type { Member } from '../../../protocol/membership/types.ts';
import type { BrowserBus } from '../bus.ts';
import { askToConfirm } from '../commands/confirmation.ts';
import { uiErrorText } from '../commands/outcome.ts';
import FileButton from '../FileButton.svelte';
import { showModal } from '../showModal.ts';
import { countText, durationSummary } from '../text.ts';
import DraftPanel from './DraftPanel.svelte';
import {
  type AdminSession,
  type ClusterIdentity,
  draft,
  MembershipWatcher,
  readAdminSession,
  type StagedEdit,
} from './members.svelte.ts';

interface Props {
  readonly bus: BrowserBus;
  readonly clusterIdentity: ClusterIdentity;
  readonly site: Site;
  readonly administrator: AdminSession | undefined;
  readonly onadministrator: (administrator: AdminSession | undefined) => void;
}
const { bus, clusterIdentity, site, administrator, onadministrator }: Props = $props();

/**
 * How long before the administrator's authorisation expires a warning appears. It comes early, because renewal needs
 * the system key, which is often stored offline.
 */
const warnBeforeMs = 30 * 86_400_000;

const watcher = $derived(new MembershipWatcher(bus, clusterIdentity));
$effect(() => watcher.follow());
const edits = $derived(draft.edits[clusterIdentity.systemKey] ?? []);

const membership = $derived(watcher.membership);
const expiresAtMs = $derived(
  administrator?.expiresAtMs ??
    (membership === undefined ? undefined : Number(membership.snapshot.adminProof.validToNs / 1_000_000n)),
);
const remainingMs = $derived(expiresAtMs === undefined ? undefined : expiresAtMs - Date.now());

/** Replaces a member's staged edit, or removes it. */
const stageEdit = (name: string, ...next: StagedEdit[]): void =>
  draft.stage(clusterIdentity, (staged) => [...staged.filter((edit) => edit.name !== name), ...next]);
const stopEditing = async (): Promise<void> => {
  const loss = `This discards ${countText(edits.length, 'staged change')}.`;
  if (edits.length > 0 && !(await askToConfirm({ question: 'Stop editing?', loss, action: 'Discard' }))) return;
  draft.stage(clusterIdentity, () => []);
  onadministrator(undefined);
};
const dateText = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
const tones: Readonly<Record<string, string>> = { healthy: 'good', degraded: 'warn', unconfigured: 'bad' };
const editLabels = {
  add: 'will be added',
  change: 'will be changed',
  remove: 'will be removed',
  revoke: 'will be revoked',
} as const;

// ── Dialogs ─────────────────────────────────────────────────────────────────

/** The open dialog: the admin bundle prompt, or the editor for one member. */
let form = $state.raw<'bundle' | Member>();
let bundle = $state('');
let mac = $state('');
let addresses = $state('');
let errorMessage = $state('');

const openDialog = (next: 'bundle' | Member): void => {
  form = next;
  bundle = '';
  errorMessage = '';
  if (next === 'bundle') return;
  mac = macWithColons(toHex(next.mac));
  addresses = next.addresses.join('\n');
};
const stageMemberChange = (member: Member): void => {
  const digits = readMac(mac.trim());
  if (digits === undefined) throw new Error('A MAC address must have twelve hex digits, such as 02:00:5e:10:00:01.');
  const lines = addresses.split('\n').flatMap((line) => line.trim() || []);
  for (const line of lines) parseMultiaddr(line);
  // An untouched field is left out, so that it cannot revert another administrator's change.
  const changedFields = {
    ...(digits !== toHex(member.mac) && { macHex: digits }),
    ...(lines.join() !== member.addresses.join() && { addresses: lines }),
  };
  stageEdit(member.name, { name: member.name, kind: 'change', ...changedFields });
};
const onsubmit = (event: SubmitEvent): void => {
  event.preventDefault();
  try {
    if (form === 'bundle') onadministrator(readAdminSession(bundle, clusterIdentity, Date.now()));
    else if (form !== undefined) stageMemberChange(form);
    form = undefined;
  } catch (error) {
    errorMessage = uiErrorText(error);
  }
};
</script>

<div class="view">
  {#if watcher.errorMessage !== ''}
    <p class="bad" role="alert">{watcher.errorMessage}</p>
  {/if}
  {#if membership !== undefined}
    <section class="panel summary" aria-label="Membership">
      <dl class="facts">
        <div>
          <dt>Members</dt>
          <dd>{membership.snapshot.members.length}</dd>
        </div>
        <div>
          <dt>Membership version</dt>
          <dd>
            {membership.snapshot.seq}
            <small>Signed on {dateText(Number(membership.snapshot.issuedAtNs / 1_000_000n))}</small>
          </dd>
        </div>
        <div>
          <dt>Revoked keys</dt>
          <dd>{membership.snapshot.revoked?.length ?? 0}</dd>
        </div>
        {#if expiresAtMs !== undefined}
          <div>
            <dt>Admin access expires</dt>
            <dd>{dateText(expiresAtMs)}</dd>
          </div>
        {/if}
      </dl>
      {#if remainingMs !== undefined && expiresAtMs !== undefined && remainingMs < warnBeforeMs}
        <p class="warn" role="status">
          {remainingMs > 0
            ? `The administrator's authorisation expires in ${durationSummary(remainingMs)}`
            : "The administrator's authorisation has expired"}. To renew it, run
          <code>isochron membership renew</code>
          with the system key.
        </p>
      {/if}
      {#if watcher.step.type !== 'done' && watcher.step.type !== 'moveData'}
        <p class="warn" role="status">
          The last change is not complete: {watcher.step.reason}.
          {#if watcher.step.command !== undefined}
            Run <code>isochron {watcher.step.command.join(' ')}</code> on the admin workstation.
          {/if}
        </p>
      {/if}
      {#if administrator === undefined}
        <button onclick={() => openDialog('bundle')}>Change members…</button>
      {:else}
        <button onclick={stopEditing}>Stop editing</button>
      {/if}
    </section>
    {#if administrator !== undefined}
      <DraftPanel {bus} {membership} {edits} {administrator} {clusterIdentity} {site} {watcher} />
    {/if}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
    <section class="panel scroll sideways" tabindex="0" aria-label="Members">
      <table>
        <thead>
          <tr>
            <th scope="col">Member</th>
            <th scope="col">Role</th>
            <th scope="col" class="number wide" title="Priority in leader elections">Rank</th>
            <th scope="col">Status</th>
            <th scope="col" class="number" title="Members that this node can reach">Reachable</th>
            <th scope="col" class="number wide" title="Membership version on this node">Version</th>
            <th scope="col" class="wide">MAC address</th>
            {#if administrator === undefined}
              <th scope="col" class="wide rest">Peer ID</th>
            {:else}
              <th scope="col"><span class="unseen">Actions</span></th>
            {/if}
          </tr>
        </thead>
        <tbody>
          {#each membership.snapshot.members as member (member.name)}
            {@const memberName = member.name}
            {@const status = watcher.statuses?.get(memberName)}
            {@const stagedEdit = edits.find((pendingEdit) => pendingEdit.name === memberName)}
            <tr data-member={memberName}>
              <th scope="row">
                <span class="dot {tones[status?.state ?? ''] ?? 'dim'}" aria-hidden="true"></span>
                {memberName}
                {#if stagedEdit !== undefined}
                  <span class="warn">{editLabels[stagedEdit.kind]}</span>
                {/if}
              </th>
              <td>{member.role}</td>
              <td class="number wide">{member.rank ?? '–'}</td>
              <td class={tones[status?.state ?? ''] ?? 'dim'} title={status?.reason}>
                {status?.state ?? (watcher.statuses === undefined ? '…' : 'unreachable')}
              </td>
              <td class="number">{status === undefined ? '–' : `${status.online} of ${status.members}`}</td>
              <td class="number wide">{status?.snapshot?.seq ?? '–'}</td>
              <td class="wide"><code>{macWithColons(toHex(member.mac))}</code></td>
              {#if administrator === undefined}
                <td class="wide rest clip"><code title={member.addresses.join('\n')}>{member.peerId}</code></td>
              {:else}
                <td class="number">
                  {#if stagedEdit === undefined}
                    <button class="quiet" aria-label="Edit {memberName}" onclick={() => openDialog(member)}>
                      Edit
                    </button>
                    <button
                      class="quiet"
                      aria-label="Remove {memberName}"
                      title="Revokes the member's keys, but first lets a validator hand over its data"
                      onclick={() => stageEdit(memberName, { name: memberName, kind: 'remove' })}
                    >
                      Remove
                    </button>
                    <button
                      class="quiet bad"
                      aria-label="Revoke {memberName}"
                      title="The member's keys will never be accepted again"
                      onclick={() => stageEdit(memberName, { name: memberName, kind: 'revoke' })}
                    >
                      Revoke
                    </button>
                  {:else}
                    <button
                      class="quiet"
                      aria-label="Undo {memberName}"
                      disabled={draft.publication.isRunning}
                      onclick={() => stageEdit(memberName)}
                    >
                      Undo
                    </button>
                  {/if}
                </td>
              {/if}
            </tr>
          {/each}
        </tbody>
      </table>
    </section>
  {:else if watcher.errorMessage === ''}
    <p class="dim">Loading the members…</p>
  {/if}
</div>

{#if form !== undefined}
  <dialog class="panel" aria-labelledby="form-title" {@attach showModal} onclose={() => (form = undefined)}>
    <form {onsubmit}>
      {#if form === 'bundle'}
        <h2 id="form-title">Sign as administrator</h2>
        <p class="dim">
          Paste the contents of <code>admin-bundle.txt</code> from the cluster directory. Changes are signed in this
          browser tab. The keys are never sent to a server, and are discarded when you reload.
        </p>
        <label for="bundle">Admin bundle</label>
        <div class="typed">
          <input
            id="bundle"
            type="password"
            autocomplete="off"
            spellcheck="false"
            placeholder="p2pos-admin://…"
            bind:value={bundle}
          >
          <FileButton label="Choose file…" onread={(text) => (bundle = text)} />
        </div>
      {:else}
        <h2 id="form-title">{form.name}</h2>
        <label for="mac">Radio MAC address</label>
        <input id="mac" spellcheck="false" bind:value={mac}>
        <label for="addresses">Server addresses, one per line</label>
        <textarea
          id="addresses"
          rows="4"
          spellcheck="false"
          placeholder="/dns4/v1.example.com/tcp/4222"
          bind:value={addresses}
        ></textarea>
      {/if}
      {#if errorMessage !== ''}
        <p class="bad" role="alert">{errorMessage}</p>
      {/if}
      <div class="end">
        <button class="primary" disabled={form === 'bundle' && bundle.trim() === ''}>
          {form === 'bundle' ? 'Continue' : 'Apply'}
        </button>
        <button type="button" onclick={() => (form = undefined)}>Cancel</button>
      </div>
    </form>
  </dialog>
{/if}

<style>
.summary {
  display: flex;
  flex-wrap: wrap;
  gap: 12px 16px;
  align-items: center;
  padding: 12px 16px;
}

.summary p {
  order: 1;
  width: 100%;
  margin: 0;
}

.facts {
  flex: 1 1 320px;
}

.scroll {
  overflow: auto;
  min-height: 120px;
}

th,
td {
  height: 36px;
  padding: 0 12px;
  white-space: nowrap;
}

th:first-child {
  padding-left: 16px;
}

.rest {
  width: 100%;
  max-width: 0;
  padding-left: 24px;
}

thead th {
  position: sticky;
  top: 0;
  background: var(--raised);
}

@media (max-width: 900px) {
  th,
  td {
    padding: 0 0 0 12px;
  }
  tr > .number {
    padding-right: 8px;
  }
  .wide {
    display: none;
  }
}
</style>
