<script lang="ts">
/** A state such as `attached.measuring.armed`. Parent states are dimmed, and omitted on narrow screens. */
const { text }: { readonly text: string } = $props();

/** Splitting on a capture group puts the parent paths at the odd indices. */
const parts = $derived(text.split(/((?:[^\s|().]+\.)+)/));
</script>

{#each parts as part, index (index)}
  <span class:parent={index % 2 === 1}>{part}</span>
{/each}

<style>
.parent {
  color: var(--dim);
  font-weight: 400;
}
@media (max-width: 1100px) {
  .parent {
    display: none;
  }
}
</style>
