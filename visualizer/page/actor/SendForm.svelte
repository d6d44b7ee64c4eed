<script lang="ts">
/** Sends an event, and first shows where it would lead. */
import { untrack } from 'svelte';
import { errorText } from '../../../protocol/errors.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { activePaths, transitionsOf } from '../../chart/activity.ts';
import type { Statechart } from '../../chart/statechart.ts';
import type { ActorAbout, ActorEvent, ShownPreview, Source } from '../source.ts';
import { choicesOf, type EventChoice, eventDraftOf, exampleOf, expectationsOf } from './eventDraft.ts';
import type { Step } from './history.ts';

interface Props {
  readonly source: Source;
  readonly about: ActorAbout;
  readonly chart: Statechart | undefined;
  /** The state value now. */
  readonly value: unknown;
  readonly steps: readonly Step[];
  readonly type: string;
  readonly ontype: (type: string) => void;
  /** Gets the paths of the states that the event would lead to. */
  readonly onpreview: (paths: readonly string[]) => void;
  readonly onsent: () => void;
}
const { source, about, chart, value, steps, type, ontype, onpreview, onsent }: Props = $props();

/** While people type, the actor is not asked for every letter. */
const pauseMs = 250;
/** Some actors change their state all the time. */
const againMs = 1_000;

let fields = $state('{}');
let preview = $state.raw<ShownPreview>();
let trouble = $state.raw('');
let sent = $state.raw('');
let isSending = $state.raw(false);
let askedFor = $state.raw<unknown>();

const transitions = $derived(chart === undefined ? [] : transitionsOf(chart, value));
const choices = $derived(choicesOf(about.operable, transitions));
const groups = $derived([
  { title: 'People may send', choices: choices.filter(({ isOperable }) => isOperable) },
  { title: 'Other actors send; to look ahead only', choices: choices.filter(({ isOperable }) => !isOperable) },
]);
const isOperable = $derived(about.operable.includes(type));
const draft = $derived(eventDraftOf(type, fields));
const expected = $derived(expectationsOf(type, transitions));

$effect(() => {
  // After sending, an event that the new state ignores is replaced by one that it handles.
  const isOver = sent !== '' && !choices.some((choice) => choice.type === type && choice.isHandled);
  if ((type === '' || isOver) && choices[0] !== undefined) ontype(choices[0].type);
});
$effect(() => {
  fields = exampleOf(
    type,
    untrack(() => steps),
  );
});

let timer: ReturnType<typeof setTimeout> | undefined;
$effect(() => {
  const now = value;
  timer ??= setTimeout(() => {
    timer = undefined;
    askedFor = now;
  }, againMs);
});
$effect(() => () => clearTimeout(timer));

$effect(() => {
  void askedFor;
  trouble = '';
  if (type === '' || !('event' in draft)) return;
  const { event } = draft;
  let isOver = false;
  const pause = setTimeout(() => {
    source.preview(about.id, event).then(
      (found) => {
        if (!isOver) show(found);
      },
      (error: unknown) => {
        if (isOver) return;
        show(undefined);
        trouble = errorText(error);
      },
    );
  }, pauseMs);
  return () => {
    isOver = true;
    clearTimeout(pause);
  };
});
$effect(() => () => onpreview([]));

const show = (found: ShownPreview | undefined): void => {
  preview = found;
  onpreview(found?.changed === true ? activePaths(found.value) : []);
};

const send = async (event: ActorEvent): Promise<void> => {
  isSending = true;
  [sent, trouble] = ['', ''];
  try {
    await source.send(about.id, event);
    sent = `${event.type} was sent.`;
    onsent();
  } catch (error) {
    trouble = errorText(error);
  } finally {
    isSending = false;
  }
};
const onsubmit = (submitted: SubmitEvent): void => {
  submitted.preventDefault();
  if ('event' in draft) void send(draft.event);
};

// ── Start again ─────────────────────────────────────────────────────────────

let input = $state('{}');
const startAgain = (submitted: SubmitEvent): void => {
  submitted.preventDefault();
  const given = eventDraftOf('xstate.init', `{"input": ${input}}`);
  if ('event' in given) void send(given.event);
  else trouble = given.trouble;
};

const choose = (next: string): void => {
  sent = '';
  ontype(next);
};
const titleOf = ({ type: name, isHandled }: EventChoice): string => (isHandled ? name : `${name} (ignored now)`);
</script>

{#if choices.length === 0}
  <p class="dim">In this state the actor handles no event that could be sent.</p>
{:else}
  <form {onsubmit}>
    <label for="event-type">Event</label>
    <select id="event-type" value={type} onchange={({ currentTarget }) => choose(currentTarget.value)}>
      {#each groups.filter((group) => group.choices.length > 0) as group (group.title)}
        <optgroup label={group.title}>
          {#each group.choices as choice (choice.type)}
            <option value={choice.type}>{titleOf(choice)}</option>
          {/each}
        </optgroup>
      {/each}
      {#if !choices.some((choice) => choice.type === type)}
        <option value={type}>{type} (ignored now)</option>
      {/if}
    </select>
    <label for="event-fields">Its fields, as JSON</label>
    <textarea
      id="event-fields"
      rows={Math.min(12, Math.max(3, fields.split('\n').length))}
      spellcheck="false"
      aria-invalid={'trouble' in draft}
      aria-describedby="event-outcome"
      bind:value={fields}
    ></textarea>
    <div id="event-outcome" role="status">
      {#if 'trouble' in draft}
        <p class="bad">{draft.trouble}</p>
      {:else if trouble !== ''}
        <p class="bad">{trouble}</p>
      {:else if preview?.changed === false}
        <p>The actor would ignore it now.</p>
      {:else if preview !== undefined}
        <p>
          {#if stateText(preview.value) === stateText(value)}
            The state would stay <strong>{stateText(preview.value)}</strong>.
          {:else}
            It would lead to <strong>{stateText(preview.value)}</strong>.
          {/if}
        </p>
      {:else if expected.length > 0}
        <p>By its chart, it {expected.join(', or ')}.</p>
      {:else}
        <p>By its chart, the actor would ignore it now.</p>
      {/if}
    </div>
    {#if !source.mayControl}
      <p class="note">
        You have a viewer's rights, which do not include sending. For the operator's, choose <strong>viewer</strong> at
        the top of the page and give <code>keys/operator.nk</code>.
      </p>
    {:else if !isOperable}
      <p class="note">Only other actors may send this event.</p>
    {/if}
    <div class="end">
      <button class="primary" disabled={!source.mayControl || !isOperable || !('event' in draft) || isSending}>
        Send
      </button>
      {#if sent !== ''}
        <span class="good" role="status">{sent}</span>
      {/if}
    </div>
  </form>
{/if}

{#if about.isPlayed}
  <details>
    <summary>Start again with other input</summary>
    <form onsubmit={startAgain}>
      <label for="input">Its input, as JSON</label>
      <textarea id="input" rows="3" spellcheck="false" bind:value={input}></textarea>
      <div class="end"><button>Start again</button></div>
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
