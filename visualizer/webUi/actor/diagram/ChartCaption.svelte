<script lang="ts">
/** Shows a machine's description above its statechart. */
import Description from '../Description.svelte';

const { description }: { readonly description: string } = $props();

/** In a small window, the caption starts collapsed to leave the space to the statechart. */
const startsOpen = matchMedia('(min-width: 600px) and (min-height: 760px)').matches;
</script>

<details open={startsOpen}>
  <summary>About this statechart</summary>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
  <p tabindex="0"><Description text={description} /></p>
</details>

<style>
details {
  padding: 2px 16px;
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
  margin: 0 0 6px;
  overflow-wrap: anywhere;
}
</style>
