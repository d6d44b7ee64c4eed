/** Keeps a double click from pressing two different buttons. */

/**
 * The first click often moves another button under the pointer, such as that of the next conflict or dead letter. The
 * user has not seen that button, so it must not receive the second click. Repeated clicks on one button still work.
 */
export const guardAgainstDoubleClicks = (): void => {
  let firstButton: Element | null = null;
  const onClick = (event: MouseEvent): void => {
    const button = event.target instanceof Element ? event.target.closest('button') : null;
    if (event.detail <= 1) firstButton = button;
    else if (button !== null && button !== firstButton) {
      event.preventDefault();
      event.stopPropagation();
    }
  };
  document.addEventListener('click', onClick, { capture: true });
};
