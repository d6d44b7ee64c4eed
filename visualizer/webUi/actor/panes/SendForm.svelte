<script lang="ts">
/** The form for sending an event. It previews the resulting state before the event is sent. */
import { untrack } from 'svelte';
import { errorText } from '../../../../protocol/errors.ts';
import { reportText } from '../../../../protocol/supervisor/reportText.ts';
import { stateText } from '../../../../protocol/supervisor/withoutSchemas.ts';
import { activePaths, availableTransitions } from '../../../chart/activity.ts';
import type { Statechart } from '../../../chart/statechart.ts';
import { readOnlyAdvice } from '../../accessText.ts';
import type { ActorDataSource, ActorEvent, ActorInfo, EventPreview } from '../../source.ts';
import type { Step } from '../timeline/history.ts';
import {
  describePossibleOutcomes,
  type EventChoice,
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
  readonly steps: readonly Step[];
  readonly type: string;
  readonly ontype: (type: string) => void;
  /** Called with the paths of the states that the event would lead to. */
  readonly onpreview: (paths: readonly string[]) => void;
  readonly onsent: () => void;
}
const { source, actorInfo, chart, value, steps, type, ontype, onpreview, onsent }: Props = $props();

/** The debounce time for preview requests while the user is typing. */
const debounceMs = 250;
/** The minimum time between previews, because some actors change state constantly. */
const previewIntervalMs = 1_000;

let payloadText = $state('{}');
let preview = $state.raw<EventPreview>();
let errorMessage = $state.raw('');
let confirmation = $state.raw('');
let isSending = $state.raw(false);
let previewedState = $state.raw<unknown>();

const transitions = $derived(chart === undefined ? [] : availableTransitions(chart, value));
const choices = $derived(listEventChoices(actorInfo.operable, transitions));
const groups = $derived([
  { title: 'Can be sent', choices: choices.filter(({ isSendable }) => isSendable) },
  { title: 'Internal (preview only)', choices: choices.filter(({ isSendable }) => !isSendable) },
]);
const isSendable = $derived(actorInfo.operable.includes(type));
const draft = $derived(parseEventDraft(type, payloadText));
const possibleOutcomes = $derived(describePossibleOutcomes(type, transitions));

$effect(() => {
  // If the new state ignores the event just sent, the form selects an event that it accepts.
  const isNowIgnored = confirmation !== '' && !choices.some((choice) => choice.type === type && choice.isHandled);
  if ((type === '' || isNowIgnored) && choices[0] !== undefined) ontype(choices[0].type);
});
$effect(() => {
  payloadText = examplePayloadOf(
    type,
    untrack(() => steps),
  );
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
  errorMessage = '';
  if (type === '' || !('event' in draft)) return;
  const { event } = draft;
  let isClosed = false;
  const debounceTimer = setTimeout(() => {
    source.preview(actorInfo.id, event).then(
      (result) => {
        if (!isClosed) showPreview(result);
      },
      (error: unknown) => {
        if (isClosed) return;
        showPreview(undefined);
        errorMessage = errorText(error);
      },
    );
  }, debounceMs);
  return () => {
    isClosed = true;
    clearTimeout(debounceTimer);
  };
});
$effect(() => () => onpreview([]));

const showPreview = (result: EventPreview | undefined): void => {
  preview = result;
  onpreview(result?.changed === true ? activePaths(result.value) : []);
};

let hasNoEffect = $state.raw(false);
const send = async (event: ActorEvent): Promise<void> => {
  isSending = true;
  confirmation = '';
  errorMessage = '';
  try {
    const report = await source.send(actorInfo.id, event);
    hasNoEffect = report !== undefined && ['rejected', 'unhandled', 'failed'].includes(report.effect);
    confirmation = `${event.type} was sent${report === undefined ? '' : `: ${reportText(report)}`}.`;
    onsent();
  } catch (error) {
    errorMessage = errorText(error);
  } finally {
    isSending = false;
  }
};
const onsubmit = (submitEvent: SubmitEvent): void => {
  submitEvent.preventDefault();
  if ('event' in draft) void send(draft.event);
};

// ── Restarting a simulation ─────────────────────────────────────────────────

let input = $state('{}');
const restart = (submitEvent: SubmitEvent): void => {
  submitEvent.preventDefault();
  const inputDraft = parseEventDraft('xstate.init', `{"input": ${input}}`);
  if ('event' in inputDraft) void send(inputDraft.event);
  else errorMessage = inputDraft.errorMessage;
};

const selectEventType = (next: string): void => {
  confirmation = '';
  ontype(next);
};
const optionLabel = ({ type: name, isHandled }: EventChoice): string =>
  isHandled ? name : `${name} (ignored in this state)`;
</script>

{#if choices.length === 0}
  <p class="dim">The actor accepts no events in its current state.</p>
{:else}
  <form {onsubmit}>
    <label for="event-type">Event</label>
    <select id="event-type" value={type} onchange={({ currentTarget }) => selectEventType(currentTarget.value)}>
      {#each groups.filter((group) => group.choices.length > 0) as group (group.title)}
        <optgroup label={group.title}>
          {#each group.choices as choice (choice.type)}
            <option value={choice.type}>{optionLabel(choice)}</option>
          {/each}
        </optgroup>
      {/each}
      {#if !choices.some((choice) => choice.type === type)}
        <option value={type}>{type} (ignored in this state)</option>
      {/if}
    </select>
    <label for="event-fields">Payload (JSON)</label>
    <textarea
      id="event-fields"
      rows={Math.min(12, Math.max(3, payloadText.split('\n').length))}
      spellcheck="false"
      aria-invalid={'errorMessage' in draft}
      aria-describedby="event-outcome"
      bind:value={payloadText}
    ></textarea>
    <div id="event-outcome" role="status">
      {#if 'errorMessage' in draft}
        <p class="bad">{draft.errorMessage}</p>
      {:else if errorMessage !== ''}
        <p class="bad">{errorMessage}</p>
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
      {:else}
        <p>According to the statechart, the current state ignores this event.</p>
      {/if}
    </div>
    {#if !source.mayControl}
      <p class="note">{readOnlyAdvice}</p>
    {:else if !isSendable}
      <p class="note">This event is internal: only other actors can send it.</p>
    {/if}
    <div class="end">
      <button class="primary" disabled={!source.mayControl || !isSendable || !('event' in draft) || isSending}>
        Send
      </button>
      {#if confirmation !== ''}
        <span class={hasNoEffect ? 'warn' : 'good'} role="status">{confirmation}</span>
      {/if}
    </div>
  </form>
{/if}

{#if actorInfo.isSimulated}
  <details>
    <summary>Restart with different input</summary>
    <form onsubmit={restart}>
      <label for="input">Input (JSON)</label>
      <textarea id="input" rows="3" spellcheck="false" bind:value={input}></textarea>
      <div class="end"><button>Restart</button></div>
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
