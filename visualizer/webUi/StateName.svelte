<script lang="ts">
/** A state such as `attached.measuring.armed`. Parent states are dimmed, and omitted on narrow screens. */
import { stateParts } from '../chart/wording.ts';

const { value }: { readonly value: unknown } = $props();
</script>

{#each stateParts(value) as { text, isParent }, index (index)}
  <span class:parent={isParent}>{text}</span>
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
