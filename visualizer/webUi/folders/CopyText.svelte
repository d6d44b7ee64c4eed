<script lang="ts">
/** Shows a shell command with a copy button. */
import { escapeControlChars } from '../text.ts';

interface Props {
  readonly text: string;
}
const { text }: Props = $props();
let isCopied = $state(false);

/** Browsers offer the clipboard only in a secure context, which a proxy without TLS is not. */
const copy = async (): Promise<void> => {
  await navigator.clipboard.writeText(text);
  isCopied = true;
};
</script>

<div class="copy">
  <code>{escapeControlChars(text)}</code>
  {#if isSecureContext}
    <button onclick={copy}>Copy</button>
  {/if}
  <span class="good" role="status">{isCopied ? 'Copied' : ''}</span>
</div>

<style>
.copy {
  display: flex;
  flex-wrap: wrap;
  gap: 8px;
  align-items: center;
  margin: 8px 0;
}

code {
  flex: 1 1 260px;
  max-height: 30vh;
  overflow: auto;
  padding: 8px 10px;
  border-radius: 6px;
  background: var(--sunken);
  overflow-wrap: anywhere;
}
</style>
