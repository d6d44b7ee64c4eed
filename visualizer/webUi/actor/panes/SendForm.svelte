<script lang="ts">
/** The form for sending an event. It previews the resulting state before the event is sent. */
import { untrack } from 'svelte';
import { stateText } from '../../../../protocol/supervisor/withoutSchemas.ts';
import { activePaths, availableTransitions } from '../../../chart/activity.ts';
import type { Statechart } from '../../../chart/statechart.ts';
import { readOnlyAdvice } from '../../accessText.ts';
import { Command } from '../../commands/command.svelte.ts';
import OutcomeText from '../../commands/OutcomeText.svelte';
import { Preview } from '../../commands/preview.svelte.ts';
import { sendEvent } from '../../commands/sendEvent.ts';
import type { ActorDataSource, ActorInfo, EventPreview } from '../../source.ts';
import type { Step } from '../timeline/history.ts';
import {
  describePossibleOutcomes,
  type EventChoice,
  type EventDraft,
  examplePayloadOf,
  listEventChoices,
  parseEventDraft,
} from './eventDraft.ts';

interface Props {
  readonly source: ActorDataSource;
  readonly actorInfo: ActorInfo;
  readonly chart: Statechart | undefined;
  /** The current state value. */
  readonly value: unknown;
  /** A preview describes the live actor, so none is shown beside an earlier step. */
  readonly isLive: boolean;
  readonly steps: readonly Step[];
  /** The selected event type, which is empty until the user has selected one. */
  readonly type: string;
  readonly ontype: (type: string) => void;
  /** Called with the paths of the states that the event would lead to. */
  readonly onpreview: (paths: readonly string[]) => void;
  readonly onsent: () => void;
}
const { source, actorInfo, chart, value, isLive, steps, type, ontype, onpreview, onsent }: Props = $props();

/** The debounce time for preview requests while the user is typing. */
const debounceMs = 250;
/** The minimum time between previews, because some actors change state constantly. */
const previewIntervalMs = 1_000;

const command = new Command();
let previewedState = $state.raw<unknown>();

const transitions = $derived(chart === undefined ? [] : availableTransitions(chart, value));
const choices = $derived(listEventChoices(actorInfo.operable, transitions));
const groups = $derived([
  { title: 'Can be sent', choices: choices.filter(({ isSendable }) => isSendable) },
  { title: 'Internal (preview only)', choices: choices.filter(({ isSendable }) => !isSendable) },
]);
const isSendable = $derived(actorInfo.operable.includes(type));
/** A new object for each event type, so that selecting another type always resets the payload. */
const example = $derived.by(() => {
  const selectedType = type;
  return untrack(() => examplePayloadOf(selectedType, steps));
});
let payloadText = $derived(example.text);
const draft = $derived(parseEventDraft(type, payloadText, example.text, example.types));
const possibleOutcomes = $derived(describePossibleOutcomes(type, transitions));
const previewRequest = new Preview<EventDraft, EventPreview | undefined>(() => draft);
const preview = $derived(isLive ? previewRequest.state.shown?.result : undefined);

$effect(() => {
  // An outcome belongs to the draft that was sent.
  void [type, payloadText, input];
  command.outcome = undefined;
});

let timer: ReturnType<typeof setTimeout> | undefined;
$effect(() => {
  const currentState = value;
  timer ??= setTimeout(() => {
    timer = undefined;
    previewedState = currentState;
  }, previewIntervalMs);
});
$effect(() => () => clearTimeout(timer));

$effect(() => {
  void previewedState;
  if (type === '' || !('event' in draft)) return;
  const { event } = draft;
  const debounceTimer = setTimeout(() => previewRequest.load(() => source.preview(actorInfo.id, event)), debounceMs);
  return () => clearTimeout(debounceTimer);
});
$effect(() => {
  onpreview(preview?.changed === true ? activePaths(preview.value) : []);
  return () => onpreview([]);
});

const submit = async (submitEvent: SubmitEvent, sent: EventDraft): Promise<void> => {
  submitEvent.preventDefault();
  const { id } = actorInfo;
  const send = async (requestId: string) =>
    'event' in sent ? sendEvent(source, id, sent.event, requestId) : Promise.reject(new Error(sent.errorMessage));
  if ((await command.run(send, { inputs: [id, sent] }))?.kind === 'succeeded') onsent();
};

// ── Restarting a simulation ─────────────────────────────────────────────────

let input = $state('{}');
const inputDraft = $derived(parseEventDraft('xstate.init', `{"input": ${input}}`));

const optionLabel = ({ type: name, isHandled }: EventChoice): string =>
  isHandled ? name : `${name} (ignored in this state)`;
</script>

{#if choices.length === 0}
  <p class="dim">The actor accepts no events in its current state.</p>
  <OutcomeText outcome={command.outcome} />
{:else}
  <form onsubmit={(event) => submit(event, draft)}>
    <label for="event-type">Event</label>
    <select id="event-type" value={type} onchange={({ currentTarget }) => ontype(currentTarget.value)}>
      <option value="" disabled>Select an event</option>
      {#each groups.filter((group) => group.choices.length > 0) as group (group.title)}
        <optgroup label={group.title}>
          {#each group.choices as choice (choice.type)}
            <option value={choice.type}>{optionLabel(choice)}</option>
          {/each}
        </optgroup>
      {/each}
      {#if type !== '' && !choices.some((choice) => choice.type === type)}
        <option value={type}>{type} (ignored in this state)</option>
      {/if}
    </select>
    <label for="event-fields">Payload (JSON)</label>
    <textarea
      id="event-fields"
      rows={Math.min(12, Math.max(3, payloadText.split('\n').length))}
      spellcheck="false"
      disabled={type === ''}
      aria-invalid={'errorMessage' in draft}
      aria-describedby="event-outcome"
      bind:value={payloadText}
    ></textarea>
    <div id="event-outcome" role="status">
      {#if 'errorMessage' in draft}
        <p class="bad">{draft.errorMessage}</p>
      {:else if previewRequest.state.errorMessage !== undefined}
        <p class="bad">{previewRequest.state.errorMessage}</p>
      {:else if preview?.needsPayload}
        <p class="warn">The actor uses this event's payload, which is empty.</p>
      {:else if preview?.changed === false}
        <p>The actor would ignore this event in its current state.</p>
      {:else if preview !== undefined}
        <p>
          {#if stateText(preview.value) === stateText(value)}
            The actor would stay in <strong>{stateText(preview.value)}</strong>.
          {:else}
            The actor would move to <strong>{stateText(preview.value)}</strong>.
          {/if}
        </p>
      {:else if possibleOutcomes.length > 0}
        <p>According to the statechart, this event {possibleOutcomes.join(', or ')}.</p>
      {:else if type !== ''}
        <p>According to the statechart, the current state ignores this event.</p>
      {/if}
    </div>
    {#if !source.mayControl}
      <p class="note">{readOnlyAdvice}</p>
    {:else if type !== '' && !isSendable}
      <p class="note">This event is internal: only other actors can send it.</p>
    {/if}
    <div class="end">
      <button class="primary" disabled={!source.mayControl || !isSendable || !('event' in draft) || command.isRunning}>
        Send
      </button>
      <OutcomeText outcome={command.outcome} />
    </div>
  </form>
{/if}

{#if actorInfo.isSimulated}
  <details>
    <summary>Restart with different input</summary>
    <form onsubmit={(event) => submit(event, inputDraft)}>
      <label for="input">Input (JSON)</label>
      <textarea id="input" rows="3" spellcheck="false" bind:value={input}></textarea>
      <div class="end"><button disabled={command.isRunning}>Restart</button></div>
    </form>
  </details>
{/if}

<style>
details {
  margin-top: 12px;
}

summary {
  cursor: pointer;
}

label {
  margin-top: 4px;
  color: var(--dim);
}

select {
  max-width: 100%;
}

textarea {
  resize: vertical;
  font: 12.5px / 1.5 var(--mono);
}

p {
  margin: 4px 0;
  overflow-wrap: anywhere;
}

.note {
  padding: 8px 12px;
  border-radius: 6px;
  background: var(--sunken);
}
</style>
