<script lang="ts">
/** Buttons that send the events accepted by the current state. */
import { eventText } from '../../chart/wording.ts';
import { Command } from '../commands/command.svelte.ts';
import { sendEvent } from '../commands/sendEvent.ts';
import type { ActorDataSource } from '../source.ts';
import type { Step } from './timeline/history.ts';

interface Props {
  readonly types: readonly string[];
  readonly steps: readonly Step[];
  readonly source: ActorDataSource;
  readonly id: string;
  /** Opens the send form, for an event that needs a payload. */
  readonly onopenform: (type: string) => void;
  /** Called after sending, with the error message or an empty string. */
  readonly ondone: (errorMessage: string) => void;
}
const { types, steps, source, id, onopenform, ondone }: Props = $props();

const command = new Command();

const sendOrOpenForm = async (type: string): Promise<void> => {
  const event = { type };
  const actorId = id;
  const hadPayload = steps.some((step) => step.event?.type === type && Object.keys(step.event).length > 1);
  const outcome = await command.run(async (requestId) => {
    // A machine often throws if the payload is missing. The form then shows that error.
    const preview = await source.preview(actorId, event).catch(() => ({ needsPayload: true }));
    if (preview?.needsPayload || hadPayload) return void onopenform(type);
    return sendEvent(source, actorId, event, requestId);
  });
  if (outcome !== undefined) ondone(outcome.kind === 'succeeded' ? '' : outcome.text);
};

const moveFocus = ({ currentTarget, key, target }: KeyboardEvent & { currentTarget: HTMLElement }): void => {
  const buttons = [...currentTarget.querySelectorAll('button')];
  const step = { ArrowLeft: -1, ArrowRight: 1 }[key];
  if (step !== undefined) buttons.at((buttons.indexOf(target as HTMLButtonElement) + step) % buttons.length)?.focus();
};
</script>

<!-- The group is a single tab stop. `disabled` would take the focus away from it. -->
<!-- svelte-ignore a11y_no_noninteractive_element_interactions -->
<section aria-label="Available events" onkeydown={moveFocus}>
  {#each types as type, index (type)}
    <button aria-disabled={command.isRunning} tabindex={index === 0 ? 0 : -1} onclick={() => sendOrOpenForm(type)}>
      {eventText({ type })}
    </button>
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
