/** A preview that belongs to its inputs. Changing an input discards it, along with any reply still on its way. */
import { untrack } from 'svelte';
import { uiErrorText } from './outcome.ts';

interface PreviewState<Inputs, Result> {
  readonly isLoading?: boolean;
  /** A command must act on these inputs, because they are the ones that the user saw previewed. */
  readonly shown?: { readonly inputs: Inputs; readonly result: Result };
  readonly errorMessage?: string;
}

export class Preview<Inputs, Result> {
  readonly #readInputs: () => Inputs;
  readonly #inputsKey = $derived.by(() => JSON.stringify(this.#readInputs()));
  /** Svelte resets an assigned derived value when its dependency changes. */
  state = $derived.by((): PreviewState<Inputs, Result> => {
    void this.#inputsKey;
    return {};
  });

  /** @param readInputs returns everything on which the preview depends, as JSON data */
  constructor(readInputs: () => Inputs) {
    this.#readInputs = readInputs;
  }

  /** Previews the current inputs. An earlier result for the same inputs stays until the reply arrives. */
  async load(fetchResult: (inputs: Inputs) => Promise<Result>): Promise<void> {
    const inputs = this.#readInputs();
    const loading = { ...untrack(() => this.state), isLoading: true };
    this.state = loading;
    const loaded = await fetchResult(inputs).then(
      (result) => ({ shown: { inputs, result } }),
      (error: unknown) => ({ errorMessage: uiErrorText(error) }),
    );
    if (this.state === loading) this.state = loaded;
  }

  discard(): void {
    this.state = {};
  }
}
