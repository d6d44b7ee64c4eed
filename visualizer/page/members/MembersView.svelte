<script lang="ts">
/** Who belongs to the cluster. With an admin bundle it can be changed here. */
import { untrack } from 'svelte';
import { fromHex, macWithColons, readMac, toHex } from '../../../protocol/bytes.ts';
import { errorText } from '../../../protocol/errors.ts';
import { parseMultiaddr } from '../../../protocol/membership/multiaddr.ts';
import type { Member } from '../../../protocol/membership/types.ts';
import type { PageBus } from '../bus.ts';
import FileButton from '../FileButton.svelte';
import { roundedDuration } from '../text.ts';
import DraftPanel from './DraftPanel.svelte';
import {
  changing,
  type Edit,
  type Expected,
  type PastedAdministrator,
  readPastedAdministrator,
  removing,
  revoking,
  WatchedMembers,
} from './members.svelte.ts';

interface Props {
  readonly bus: PageBus;
  readonly expected: Expected;
  readonly administrator: PastedAdministrator | undefined;
  readonly onadministrator: (administrator: PastedAdministrator | undefined) => void;
}
const { bus, expected, administrator, onadministrator }: Props = $props();

/** Whoever renews a proof needs the system key, which is often kept far away. */
const warnBeforeMs = 30 * 86_400_000;

let members = $state.raw<WatchedMembers>();
let edits = $state.raw<readonly Edit[]>([]);

$effect(() => {
  const current = new WatchedMembers(
    bus,
    expected,
    untrack(() => members?.held),
  );
  members = current;
  return () => current.close();
});

const held = $derived(members?.held);
const untilMs = $derived(
  administrator?.untilMs ?? (held === undefined ? undefined : Number(held.snapshot.adminProof.validToNs / 1_000_000n)),
);
const leftMs = $derived(untilMs === undefined ? undefined : untilMs - Date.now());

const edit = (next: Edit): void => {
  edits = [...edits.filter(({ name }) => name !== next.name), next];
};
const day = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
const tones: Readonly<Record<string, string>> = { healthy: 'good', degraded: 'warn', unconfigured: 'bad' };
const verbs = { add: 'joins', change: 'changes', remove: 'leaves', revoke: 'is revoked' } as const;

// ── The two forms ───────────────────────────────────────────────────────────

/** The open dialog: for the admin bundle, or for the radio and the addresses of a member. */
let form = $state.raw<'bundle' | Member>();
let bundle = $state('');
let mac = $state('');
let addresses = $state('');
let trouble = $state('');

const open = (next: 'bundle' | Member): void => {
  [form, bundle, trouble] = [next, '', ''];
  if (next !== 'bundle') [mac, addresses] = [macWithColons(toHex(next.mac)), next.addresses.join('\n')];
};
const change = (member: Member): void => {
  const digits = readMac(mac.trim());
  if (digits === undefined) throw new Error('A MAC has twelve hex digits, such as 02:00:5e:10:00:01.');
  const lines = addresses.split('\n').flatMap((line) => line.trim() || []);
  for (const line of lines) parseMultiaddr(line);
  edit(changing(member.name, { mac: fromHex(digits), addresses: lines }));
};
const onsubmit = (event: SubmitEvent): void => {
  event.preventDefault();
  try {
    if (form === 'bundle') onadministrator(readPastedAdministrator(bundle, expected, Date.now()));
    else if (form !== undefined) change(form);
    form = undefined;
  } catch (error) {
    trouble = errorText(error);
  }
};
</script>

<div class="view">
  {#if members !== undefined && members.trouble !== ''}
    <p class="bad" role="alert">{members.trouble}</p>
  {/if}
  {#if held !== undefined}
    <section class="panel summary" aria-label="Membership">
      <dl class="facts">
        <div>
          <dt>Members</dt>
          <dd>{held.snapshot.members.length}</dd>
        </div>
        <div>
          <dt>Snapshot</dt>
          <dd>{held.snapshot.seq} <small>of {day(Number(held.snapshot.issuedAtNs / 1_000_000n))}</small></dd>
        </div>
        <div>
          <dt>Revoked keys</dt>
          <dd>{held.snapshot.revoked?.length ?? 0}</dd>
        </div>
        {#if untilMs !== undefined}
          <div>
            <dt>Administrator may sign</dt>
            <dd>until {day(untilMs)}</dd>
          </div>
        {/if}
      </dl>
      {#if leftMs !== undefined && untilMs !== undefined && leftMs < warnBeforeMs}
        <p class="warn" role="status">
          {leftMs > 0
            ? `The proof of the administrator ends in ${roundedDuration(leftMs)}`
            : 'The proof of the administrator has ended'}.
          <code>isochron membership renew</code>
          renews it with the system key.
        </p>
      {/if}
      {#if administrator === undefined}
        <button onclick={() => open('bundle')}>Change members …</button>
      {:else}
        <button
          onclick={() => {
            edits = [];
            onadministrator(undefined);
          }}
        >
          Forget the key
        </button>
      {/if}
    </section>
    {#if administrator !== undefined}
      <DraftPanel
        {bus}
        {held}
        {edits}
        {administrator}
        {expected}
        onedits={(next) => (edits = next)}
        onpublished={() => members?.read() ?? Promise.resolve()}
      />
    {/if}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
    <section class="panel scroll sideways" tabindex="0" aria-label="Members">
      <table>
        <thead>
          <tr>
            <th scope="col">Member</th>
            <th scope="col">Role</th>
            <th scope="col">State</th>
            <th scope="col" class="number">Hears</th>
            <th scope="col" class="number">Snapshot</th>
            <th scope="col" class="wide">MAC</th>
            <th scope="col" class="wide rest">Identity</th>
            {#if administrator !== undefined}
              <th scope="col"><span class="unseen">Change</span></th>
            {/if}
          </tr>
        </thead>
        <tbody>
          {#each held.snapshot.members as member (member.name)}
            {@const who = member.name}
            {@const status = members?.statuses?.get(who)}
            {@const planned = edits.find((one) => one.name === who)}
            <tr data-member={who}>
              <th scope="row">
                <span class="dot {tones[status?.state ?? ''] ?? 'dim'}" aria-hidden="true"></span>
                {who}
                {#if planned !== undefined}
                  <span class="warn">{verbs[planned.kind]}</span>
                {/if}
              </th>
              <td>{member.role}{member.rank === undefined ? '' : ` ${member.rank}`}</td>
              <td class={tones[status?.state ?? ''] ?? 'dim'} title={status?.reason}>
                {status?.state ?? (members?.statuses === undefined ? '…' : 'no answer')}
              </td>
              <td class="number">{status === undefined ? '–' : `${status.online} of ${status.members}`}</td>
              <td class="number">{status?.snapshot?.seq ?? '–'}</td>
              <td class="wide"><code>{macWithColons(toHex(member.mac))}</code></td>
              <td class="wide rest clip"><code title={member.addresses.join('\n')}>{member.peerId}</code></td>
              {#if administrator !== undefined}
                <td class="number">
                  {#if planned === undefined}
                    <button class="quiet" aria-label="Change {who}" onclick={() => open(member)}>Change</button>
                    <button
                      class="quiet"
                      aria-label="Remove {who}"
                      title="It may come back with its keys"
                      onclick={() => edit(removing(who))}
                    >
                      Remove
                    </button>
                    <button
                      class="quiet bad"
                      aria-label="Revoke {who}"
                      title="Its keys are never believed again"
                      onclick={() => edit(revoking(who))}
                    >
                      Revoke
                    </button>
                  {:else}
                    <button
                      class="quiet"
                      aria-label="Undo {who}"
                      onclick={() => (edits = edits.filter((one) => one !== planned))}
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
  {:else if members?.trouble === ''}
    <p class="dim">Asking the validators …</p>
  {/if}
</div>

{#if form !== undefined}
  <dialog
    class="panel"
    aria-labelledby="form-title"
    {@attach (dialog: HTMLDialogElement) => dialog.showModal()}
    onclose={() => (form = undefined)}
  >
    <form {onsubmit}>
      {#if form === 'bundle'}
        <h2 id="form-title">Sign as administrator</h2>
        <p class="dim">
          Paste <code>admin-bundle.txt</code> of the cluster's directory. Its keys stay in this tab: changes are signed
          here, no server sees the keys, and they are forgotten when you reload.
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
          <FileButton label="Open its file …" onread={(text) => (bundle = text)} />
        </div>
      {:else}
        <h2 id="form-title">{form.name}</h2>
        <label for="mac">MAC of its radio</label>
        <input id="mac" spellcheck="false" bind:value={mac}>
        <label for="addresses">Addresses of its server, one a line</label>
        <textarea
          id="addresses"
          rows="4"
          spellcheck="false"
          placeholder="/dns4/v1.example.com/tcp/4222"
          bind:value={addresses}
        ></textarea>
      {/if}
      {#if trouble !== ''}
        <p class="bad" role="alert">{trouble}</p>
      {/if}
      <div class="end">
        <button class="primary" disabled={form === 'bundle' && bundle.trim() === ''}>
          {form === 'bundle' ? 'Use it' : 'Change'}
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
  padding: 0 16px;
  white-space: nowrap;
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
  .wide {
    display: none;
  }
}
</style>
