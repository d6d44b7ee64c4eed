<script lang="ts">
/** Buttons that send the events accepted by the current state. */
import { errorText } from '../../../protocol/errors.ts';
import { eventText } from '../../chart/wording.ts';
import type { ActorEvent } from '../source.ts';
import { buildQuickEvent } from './panes/eventDraft.ts';
import type { Step } from './timeline/history.ts';

interface Props {
  readonly types: readonly string[];
  readonly steps: readonly Step[];
  readonly send: (event: ActorEvent) => Promise<unknown>;
  /** Opens the send form, for an event that needs a payload. */
  readonly onopenform: (type: string) => void;
  /** Called after sending, with the error message or an empty string. */
  readonly ondone: (errorMessage: string) => void;
}
const { types, steps, send, onopenform, ondone }: Props = $props();

/** An event that previously had a payload opens the form instead of being sent empty. */
const sendOrOpenForm = async (type: string): Promise<void> => {
  const event = buildQuickEvent(type);
  const hadPayload = steps.some((step) => step.event?.type === type && Object.keys(step.event).length > 1);
  if (hadPayload && Object.keys(event).length === 1) onopenform(type);
  else ondone(await send(event).then(() => '', errorText));
};

const moveFocus = ({ currentTarget, key, target }: KeyboardEvent & { currentTarget: HTMLElement }): void => {
  const buttons = [...currentTarget.querySelectorAll('button')];
  const step = { ArrowLeft: -1, ArrowRight: 1 }[key];
  if (step !== undefined) buttons.at((buttons.indexOf(target as HTMLButtonElement) + step) % buttons.length)?.focus();
};
</script>

<!-- The group is a single tab stop. -->
<!-- svelte-ignore a11y_no_noninteractive_element_interactions -->
<section aria-label="Available events" onkeydown={moveFocus}>
  {#each types as type, index (type)}
    <button tabindex={index === 0 ? 0 : -1} onclick={() => sendOrOpenForm(type)}>{eventText({ type })}</button>
  {/each}
</section>

<style>
section {
  display: flex;
  grid-area: possible;
  flex-wrap: wrap;
  gap: 6px;
  padding: 8px 12px;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
}
</style>
