<script lang="ts">
/** A file picker that reads a text file. The native button cannot be styled or relabelled. */
interface Props {
  readonly label: string;
  readonly onread: (text: string, fileName: string) => void;
}
const { label, onread }: Props = $props();
let fileName = $state('');

const readChosenFile = async ({
  currentTarget,
}: Event & { readonly currentTarget: HTMLInputElement }): Promise<void> => {
  const file = currentTarget.files?.[0];
  if (file === undefined) return;
  fileName = file.name;
  onread(await file.text(), file.name);
};
</script>

<label class="button clip">
  {fileName || label}
  <input class="unseen" type="file" aria-label={label} onchange={readChosenFile}>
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
