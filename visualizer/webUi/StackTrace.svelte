<script lang="ts">
/** The stack of a crash, which can be expanded. */
interface Props {
  readonly stack: string;
}
const { stack }: Props = $props();
</script>

<details>
  <summary class="dim">Stack trace</summary>
  <pre>{stack}</pre>
</details>

<style>
summary {
  width: fit-content;
  cursor: pointer;
}

pre {
  margin: 4px 0;
  white-space: pre-wrap;
}
</style>
