<script lang="ts">
/** Shows the outcome of a command. */
import { escapeControlChars } from '../text.ts';
import type { Outcome } from './outcome.ts';

const { outcome }: { readonly outcome: Outcome | undefined } = $props();
const tones = { succeeded: 'good', failed: 'bad', unknown: 'warn' } as const;
</script>

{#if outcome?.text}
  <p class="outcome {tones[outcome.kind]}" role={outcome.kind === 'succeeded' ? 'status' : 'alert'}>
    {escapeControlChars(outcome.text, '\n')}
  </p>
{/if}
