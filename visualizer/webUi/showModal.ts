/** An attachment that keeps a `<dialog>` open as a modal for as long as it is rendered. */
export const showModal = (dialog: HTMLDialogElement): void => dialog.showModal();
