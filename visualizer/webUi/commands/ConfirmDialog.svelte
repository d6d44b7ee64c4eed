<script lang="ts">
/** The dialog of `askToConfirm`. "Go back" comes first and so has the focus, so a repeated Enter is harmless. */
import { showModal } from '../showModal.ts';
import { escapeControlChars } from '../text.ts';

type Props = Readonly<Record<'question' | 'loss' | 'action', string>> & {
  readonly onanswer: (isConfirmed: boolean) => void;
};
const { question, loss, action, onanswer }: Props = $props();
</script>

<dialog
  class="panel"
  aria-labelledby="confirm-title"
  {@attach showModal}
  onclose={({ currentTarget }) => onanswer(currentTarget.returnValue === 'confirmed')}
>
  <h2 id="confirm-title">{escapeControlChars(question)}</h2>
  <p>{escapeControlChars(loss)}</p>
  <form method="dialog">
    <div class="end">
      <button>Go back</button>
      <button class="bad" value="confirmed">{action}</button>
    </div>
  </form>
</dialog>
