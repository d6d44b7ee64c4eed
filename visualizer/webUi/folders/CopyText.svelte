<script lang="ts">
/** Shows a shell command with a copy button. */
import { escapeControlChars } from '../text.ts';

interface Props {
  readonly text: string;
}
const { text }: Props = $props();
let isCopied = $state(false);
</script>

<div class="copy">
  <code>{escapeControlChars(text)}</code>
  <button
    onclick={async () => {
      await navigator.clipboard.writeText(text);
      isCopied = true;
    }}
  >
    Copy
  </button>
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
