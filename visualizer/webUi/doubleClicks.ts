/** Keeps a double click from pressing two different buttons, or from running a command twice. */

/** The button that may receive the second click of a double click. */
let firstButton: Element | null = null;

/** A command calls this, because its reply can arrive and enable the button again between the two clicks. */
export const ignoreSecondClick = (): void => {
  firstButton = null;
};

/**
 * The first click often moves another button under the pointer, such as that of the next conflict or dead letter. The
 * user has not seen that button, so it must not receive the second click. Repeated clicks on one button still work.
 */
export const guardAgainstDoubleClicks = (): void => {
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
