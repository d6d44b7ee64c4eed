<script lang="ts">
/** Disables the controls inside it while the view is paused, because they would act on a state that is not shown. */
import type { Snippet } from 'svelte';

const { isLive, children }: { readonly isLive: boolean; readonly children: Snippet } = $props();
</script>

{#if !isLive}
  <p class="warn" role="status">The view is paused. Go live to send commands.</p>
{/if}
<fieldset disabled={!isLive}>{@render children()}</fieldset>

<style>
fieldset {
  display: contents;
}
</style>
