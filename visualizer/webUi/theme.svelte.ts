/** The light or dark theme, which follows the system setting until the user overrides it. */
import { MediaQuery } from 'svelte/reactivity';

export type Theme = 'light' | 'dark';

const storageKey = 'isochron.theme';

export class ThemeChoice {
  readonly #prefersDark = new MediaQuery('prefers-color-scheme: dark');
  #chosenTheme = $state(localStorage.getItem(storageKey));
  readonly current: Theme = $derived.by(() => {
    if (this.#chosenTheme === 'dark' || this.#chosenTheme === 'light') return this.#chosenTheme;
    return this.#prefersDark.current ? 'dark' : 'light';
  });
  readonly opposite: Theme = $derived(this.current === 'dark' ? 'light' : 'dark');

  toggle(): void {
    this.#chosenTheme = this.opposite;
    localStorage.setItem(storageKey, this.#chosenTheme);
  }
}
