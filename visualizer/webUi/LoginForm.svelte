<script lang="ts">
/** The form for logging in with the viewer or operator key. */
import type { Role, UiCredentials } from './bus.ts';
import FileButton from './FileButton.svelte';

interface Props {
  readonly onlogin: (login: UiCredentials) => void;
  readonly oncancel?: () => void;
}
const { onlogin, oncancel }: Props = $props();
let role = $state<Role>('operator');
let seed = $state('');
const isSeed = $derived(/^\s*SU[A-Z2-7]{56}\s*$/.test(seed));

const onread = (text: string, name: string): void => {
  seed = text.trim();
  if (/^(operator|viewer)\b/.test(name)) role = name.startsWith('viewer') ? 'viewer' : 'operator';
};

const onsubmit = (event: SubmitEvent): void => {
  event.preventDefault();
  if (isSeed) onlogin({ role, seed: seed.trim() });
};
</script>

<form {onsubmit}>
  <h2>Log in with a cluster key</h2>
  <p class="dim">
    Open the URL printed by <code>isochron viz</code>, or choose a key file from the cluster directory. Your key is
    never sent to a server, and is discarded when you reload.
  </p>
  <div class="rights">
    <label>
      <input type="radio" bind:group={role} value="viewer">
      <span
        >viewer <small class="dim">Read-only access: <code>keys/viewer.nk</code></small></span
      >
    </label>
    <label>
      <input type="radio" bind:group={role} value="operator">
      <span
        >operator <small class="dim">Can also send events and stop actors: <code>keys/operator.nk</code></small></span
      >
    </label>
  </div>
  <label for="seed">Key</label>
  <div class="typed">
    <input id="seed" type="password" autocomplete="off" spellcheck="false" placeholder="SU…" bind:value={seed}>
    <FileButton label="Choose file…" {onread} />
  </div>
  {#if seed !== '' && !isSeed}
    <p class="bad">A key starts with SU and is 58 characters long.</p>
  {/if}
  <div class="end">
    <button class="primary" disabled={!isSeed}>Log in</button>
    {#if oncancel !== undefined}
      <button type="button" onclick={oncancel}>Cancel</button>
    {/if}
  </div>
</form>

<style>
form {
  max-width: 460px;
  margin: 0 auto;
}

:global(main) > form {
  padding: 12vh 16px 0;
}

p {
  margin: 0;
}

.rights {
  display: grid;
  gap: 6px;
  margin: 8px 0;
}

.rights label {
  display: flex;
  gap: 8px;
  align-items: baseline;
}

small {
  display: block;
  font-size: 12px;
}
</style>
