<script lang="ts">
/** Shows a machine's description above its statechart. Names in backticks are displayed as code. */
const { description }: { readonly description: string } = $props();
</script>

<details open>
  <summary>About this statechart</summary>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
  <p tabindex="0">
    {#each description.split(/`([^`]+)`/) as text, index (index)}
      <svelte:element this={index % 2 === 0 ? 'span' : 'code'}>{text}</svelte:element>
    {/each}
  </p>
</details>

<style>
details {
  grid-area: caption;
  padding: 6px 16px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
}

summary {
  color: var(--dim);
  line-height: 24px;
  cursor: pointer;
}

p {
  overflow: auto;
  max-height: 7em;
  margin: 0 0 2px;
  overflow-wrap: anywhere;
}
</style>
