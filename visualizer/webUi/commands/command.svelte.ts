/** The request state of a control that changes something. Every such control sends its request through a `Command`. */
import { toHex } from '../../../protocol/bytes.ts';
import { ignoreSecondClick } from '../doubleClicks.ts';
import { askToConfirm, type Confirmation } from './confirmation.ts';
import { type Outcome, outcomeOfError } from './outcome.ts';

interface RunOptions {
  /** Required for whatever cannot be undone. Nothing is sent unless the user agrees. */
  readonly confirm?: Confirmation | undefined;
  /** What the request acts on, as JSON data. Repeating a request whose outcome is unknown reuses its id. */
  readonly inputs?: unknown;
}

/** Sends the request. It returns the success message, or an outcome if the reply can report a failure. */
type Action = (requestId: string) => Promise<Outcome | string | undefined>;

/** `crypto.randomUUID` does not exist on a page that is served over HTTP from another machine. */
const newRequestId = (): string => toHex(crypto.getRandomValues(new Uint8Array(16)));

export class Command {
  /** The control must be disabled while this is set. */
  isRunning = $state(false);
  outcome = $state.raw<Outcome>();
  /** The ids of the requests whose outcome is unknown, by their inputs. */
  readonly #unconfirmedIds = new Map<string, string>();

  /** Resolves with undefined if nothing was sent, because a request is running or the user declined. Never rejects. */
  async run(action: Action, { confirm, inputs }: RunOptions = {}): Promise<Outcome | undefined> {
    ignoreSecondClick();
    if (confirm !== undefined && (this.isRunning || !(await askToConfirm(confirm)))) return undefined;
    if (this.isRunning) return undefined;
    const inputsKey = JSON.stringify(inputs ?? newRequestId());
    const requestId = this.#unconfirmedIds.get(inputsKey) ?? newRequestId();
    this.isRunning = true;
    this.outcome = undefined;
    let outcome: Outcome;
    try {
      const result = (await action(requestId)) ?? '';
      outcome = typeof result === 'string' ? { kind: 'succeeded', text: result } : result;
    } catch (error) {
      outcome = outcomeOfError(error);
    }
    // A failed repetition says nothing about the first request, so only a success releases the id.
    if (outcome.kind === 'unknown') this.#unconfirmedIds.set(inputsKey, requestId);
    if (outcome.kind === 'succeeded') this.#unconfirmedIds.delete(inputsKey);
    this.outcome = outcome;
    this.isRunning = false;
    return outcome;
  }
}
