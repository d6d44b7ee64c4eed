/** Asks the user before something is done that cannot be undone. */
import { mount, unmount } from 'svelte';
import ConfirmDialog from './ConfirmDialog.svelte';

export interface Confirmation {
  /** For example, `Discard this dead letter?` */
  readonly question: string;
  /** One or two sentences that name what will be lost. */
  readonly loss: string;
  /** The label of the button that agrees, such as `Discard`. */
  readonly action: string;
}

export const askToConfirm = (confirmation: Confirmation): Promise<boolean> =>
  new Promise((resolve) => {
    const onanswer = (isConfirmed: boolean): void => {
      void unmount(dialog);
      resolve(isConfirmed);
    };
    const dialog = mount(ConfirmDialog, { target: document.body, props: { ...confirmation, onanswer } });
  });
