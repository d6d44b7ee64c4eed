<script lang="ts">
/** Shows text whose lines break between words, and not at the hyphen of a node's name. */
const { text }: { readonly text: string } = $props();
</script>

{#each text.split(/(?<= )/) as word}
  <span style:display="inline-block" style:white-space="pre-wrap">{word}</span>
{/each}
