/** The light or dark theme, which follows the system setting until the user overrides it. */
import { MediaQuery } from 'svelte/reactivity';

export type Theme = 'light' | 'dark';

const storageKey = 'isochron.theme';

export class ThemeChoice {
  readonly #prefersDark = new MediaQuery('prefers-color-scheme: dark');
  #chosenTheme = $state(localStorage.getItem(storageKey));
  readonly now: Theme = $derived.by(() => {
    if (this.#chosenTheme === 'dark' || this.#chosenTheme === 'light') return this.#chosenTheme;
    return this.#prefersDark.current ? 'dark' : 'light';
  });
  readonly other: Theme = $derived(this.now === 'dark' ? 'light' : 'dark');

  change(): void {
    this.#chosenTheme = this.other;
    localStorage.setItem(storageKey, this.#chosenTheme);
  }
}
