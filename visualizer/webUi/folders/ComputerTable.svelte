<script lang="ts">
/** Lists the computers that share a folder. Operators can invite and remove computers. */
import type { RegionAnswers, RegionStatus } from '../../../replication/index.ts';
import { hasLatestChanges, listUnsynced, presenceOf } from '../../../replication/messages/summary.ts';
import { Command } from '../commands/command.svelte.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import { uiErrorText } from '../commands/outcome.ts';
import { poll } from '../poll.ts';
import { showModal } from '../showModal.ts';
import { dateTimeText, durationSummary, escapeControlChars } from '../text.ts';
import CopyText from './CopyText.svelte';
import type { Folder } from './folders.svelte.ts';

interface Props {
  readonly folder: Folder;
  readonly status: RegionStatus;
  readonly canEdit: boolean;
}
const { folder, canEdit, status }: Props = $props();

const refreshMs = 15_000;
let members = $state.raw<RegionAnswers['people']>();
/** While the server is unreachable, the last known list is kept. */
const loadMembers = async (): Promise<void> => {
  members = await folder.request({ ask: 'people' }).catch(() => members);
};
const isRunning = $derived(status.isRunning);
$effect(() => (isRunning ? poll(refreshMs, loadMembers) : undefined));

type Peer = RegionStatus['others'][number];
const syncSummary = (replica: Peer): string => {
  const unsynced = listUnsynced(replica).join(', ');
  if (hasLatestChanges(replica, status)) return unsynced === '' ? 'All synced' : `All except ${unsynced}`;
  return unsynced === '' ? 'Not confirmed yet' : unsynced;
};
const offlineDuration = ({ atMs }: Peer): string => durationSummary(Math.max(0, Date.now() - atMs));

const removal = new Command();
const remove = (region: string): void =>
  void removal.run(
    async () => {
      const { notes } = await folder.request({ ask: 'remove', region });
      await Promise.all([loadMembers(), folder.refresh()]);
      return [`${region} was removed.`, ...notes].join('\n');
    },
    {
      confirm: {
        question: `Remove ${region} from this folder?`,
        loss: `${region} will stop receiving changes, and its unsent changes will not arrive. Files already on that computer will stay there.`,
        action: `Remove ${region}`,
      },
    },
  );

/** The command of the invitation dialog, while that is open. */
let inviting = $state.raw<Command>();
let name = $state('');
let mayOnlyRead = $state(false);
let invitation = $state.raw<RegionAnswers['invite']>();

const openDialog = (): void => {
  inviting = new Command();
  invitation = undefined;
  name = '';
  mayOnlyRead = false;
};
const closeDialog = (): void => {
  inviting = undefined;
};
const invite = (event: SubmitEvent): void => {
  event.preventDefault();
  const command = inviting;
  void command?.run(async () => {
    const reply = await folder.request({ ask: 'invite', mayOnlyRead, region: name.trim() || undefined });
    // A dialog that has been opened since may ask for another name or access level.
    if (command === inviting) invitation = reply;
    return undefined;
  });
};
const mayInvite = $derived(canEdit && members?.mayInvite === true);
</script>

<section aria-label="Shared with">
  <h3>Shared with</h3>
  <table>
    <thead>
      <tr>
        <th scope="col">Computer</th>
        <th scope="col">Status</th>
        <th scope="col">Files</th>
        {#if mayInvite}
          <td></td>
        {/if}
      </tr>
    </thead>
    <tbody>
      <tr>
        <th scope="row">{status.region}</th>
        <td>this computer{status.isRunning ? '' : ', stopped'}</td>
        <td>{syncSummary(status)}</td>
        {#if mayInvite}
          <td></td>
        {/if}
      </tr>
      {#each status.others as peer (peer.region)}
        <tr data-region={peer.region}>
          <th scope="row">
            {peer.region}
            {#if members?.people.find(({ region }) => region === peer.region)?.may === 'read'}
              <span class="tag">read-only</span>
            {/if}
          </th>
          {#if peer.isRunning && peer.outage !== undefined}
            <td class="bad">not syncing</td>
            <td>{escapeControlChars(uiErrorText(peer.outage))}</td>
          {:else if presenceOf(peer) === 'connected'}
            <td class="good">connected</td>
            <td>{syncSummary(peer)}</td>
          {:else}
            <td class="dim">{presenceOf(peer)} for {offlineDuration(peer)}</td>
            <td>As of {offlineDuration(peer)} ago</td>
          {/if}
          {#if mayInvite}
            <td class="number">
              <button
                class="quiet"
                aria-label="Remove {peer.region}"
                disabled={removal.isRunning}
                onclick={() => remove(peer.region)}
              >
                Remove…
              </button>
            </td>
          {/if}
        </tr>
      {/each}
    </tbody>
  </table>
  <OutcomeText outcome={removal.outcome} />
  {#if status.needsKeyRotation}
    <p class="bad">
      The server may know this folder's encryption key. A member with write access should run
      <code>isochron replicate rotate-key {escapeControlChars(folder.quotedPath)}</code>.
    </p>
  {/if}
  {#if status.others.length === 0 && status.isRunning}
    <p class="dim">This folder is not shared with any other computer yet.</p>
  {:else if !status.isRunning}
    <p class="dim">Other computers are listed only while this one is connected.</p>
  {/if}
  {#if mayInvite}
    <button onclick={openDialog}>Invite someone…</button>
  {:else if status.others.length === 0 && status.isRunning}
    <p class="dim">
      To create an invitation, run <code>isochron replicate invite {escapeControlChars(folder.quotedPath)}</code>.
    </p>
  {/if}
</section>

{#if inviting !== undefined}
  <dialog class="panel" aria-labelledby="people-title" {@attach showModal} onclose={closeDialog}>
    {#if invitation === undefined}
      <form onsubmit={invite}>
        <h2 id="people-title">Invite someone</h2>
        <label for="invited">Name of the other computer, such as <code>anna</code> (optional)</label>
        <input
          id="invited"
          autocomplete="off"
          pattern="[a-z0-9]([a-z0-9\-]*[a-z0-9])?"
          maxlength="32"
          bind:value={name}
        >
        {#if members?.isOwnServer}
          <label><input type="checkbox" bind:checked={mayOnlyRead}> Read-only access</label>
        {/if}
        <div class="end">
          <button class="primary" disabled={inviting.isRunning}>Create invitation</button>
          <button type="button" onclick={closeDialog}>Cancel</button>
        </div>
      </form>
    {:else}
      <h2 id="people-title">Send this command to one person</h2>
      <p>
        Anyone who has it can read the folder, so treat it like a password. The recipient must run it in a terminal{invitation.untilMs ===
        undefined
          ? ''
          : ` before ${dateTimeText(invitation.untilMs).slice(0, -3)}`}.
      </p>
      <CopyText text={invitation.command} />
      <div class="end">
        <button onclick={closeDialog}>Close</button>
      </div>
    {/if}
    <OutcomeText outcome={inviting.outcome} />
  </dialog>
{/if}

<style>
th,
td {
  height: 36px;
  padding: 0 16px 0 0;
}

thead th {
  height: 28px;
}

/* The button's text is aligned with the table's edge. */
td .quiet {
  margin-right: -11px;
}

section > button {
  margin-top: 8px;
}

td:first-of-type {
  white-space: nowrap;
}

td:last-child {
  padding-right: 0;
}

p {
  margin: 6px 0;
}
</style>
