<script lang="ts">
/** A file picker that reads a text file. The native button cannot be styled or relabelled. */
interface Props {
  readonly label: string;
  readonly onread: (text: string, name: string) => void;
}
const { label, onread }: Props = $props();
let name = $state('');

const read = async ({ currentTarget }: Event & { readonly currentTarget: HTMLInputElement }): Promise<void> => {
  const file = currentTarget.files?.[0];
  if (file === undefined) return;
  name = file.name;
  onread(await file.text(), file.name);
};
</script>

<label class="button clip">
  {name || label}
  <input class="unseen" type="file" aria-label={label} onchange={read}>
</label>

<style>
label {
  position: relative;
  max-width: 180px;
}

label:focus-within {
  outline: 2px solid var(--active);
  outline-offset: 1px;
}
</style>
