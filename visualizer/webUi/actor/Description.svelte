<script lang="ts">
/** Shows the description of a machine, state or transition. Names in backticks are displayed as code. */
const { text }: { readonly text: string } = $props();
</script>

{#each text.split(/`([^`]+)`/) as part, index (index)}
  <svelte:element this={index % 2 === 0 ? 'span' : 'code'}>{part}</svelte:element>
{/each}
