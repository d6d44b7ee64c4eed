<script lang="ts">
import { type Counted, collapseRepeats, identifyStep, type StepIdentity } from '../../../chart/repeats.ts';
/** A sequence diagram of the messages between actors and the states that they entered. */
import { readStatechart, type Statechart } from '../../../chart/statechart.ts';
import { textRun, widthOf } from '../../../chart/text.ts';
import { enteredStatesText, shortEnteredText } from '../../../chart/wording.ts';
import Search from '../../Search.svelte';
import type { ActorDataSource } from '../../source.ts';
import { eventFieldsText, keyText, preciseTimeText } from '../../text.ts';
import type { ActorRow } from '../../tree/rows.ts';
import Rows from '../Rows.svelte';
import type { Step } from './history.ts';
import { StepRecorder } from './recorder.svelte.ts';
import {
  buildSequenceMessages,
  foldTasks,
  participantsOf,
  type SequenceMessage,
  unknownSender,
} from './sequenceMessages.ts';

interface Props {
  readonly name: string;
  readonly chart: Statechart | undefined;
  readonly steps: readonly Step[];
  readonly selected: Step | undefined;
  readonly onselect: (step: Step) => void;
  readonly collapsesRepeats: boolean;
  /** Returns the payload that repeats of a step must share. */
  readonly payloadOf: (step: Step, keepsState: boolean) => unknown;
  readonly source: ActorDataSource;
  /** The actors that can be added to the diagram. */
  readonly rows: readonly ActorRow[];
}
const { name, chart, steps, selected, onselect, collapsesRepeats, payloadOf, source, rows }: Props = $props();

/** Actors on the same node are labelled without the node name. */
const labelOf = (participant: string): string => {
  const node = name.slice(0, name.indexOf('/') + 1);
  return keyText(participant.startsWith(node) ? participant.slice(node.length) : participant);
};

/** The space for timestamps and for state labels that overhang the first column, in pixels. */
const timeWidth = 100;
const columnWidthMin = 120;
const columnWidthMax = 380;
const rowHeight = 34;
/** The maximum number of columns. Any further participants share the last column. */
const participantsMax = 12;

let width = $state.raw(0);

// ── Other actors ────────────────────────────────────────────────────────────

let isAddingActor = $state.raw(false);
let addedActors = $state.raw<
  readonly { readonly id: string; readonly recorder: StepRecorder; readonly unsubscribe: () => void }[]
>([]);

const addActor = (id: string): void => {
  const recorder = new StepRecorder();
  addedActors = [...addedActors, { id, recorder, unsubscribe: recorder.follow(source, id) }];
};
const removeActor = (participant: string): void => {
  for (const { unsubscribe } of addedActors.filter((actor) => actor.recorder.actorInfo?.name === participant))
    unsubscribe();
  addedActors = addedActors.filter((actor) => actor.recorder.actorInfo?.name !== participant);
};
$effect(() => () => {
  for (const { unsubscribe } of addedActors) unsubscribe();
});

const messagesOf = ({ actorInfo, steps }: StepRecorder): readonly SequenceMessage[] => {
  if (actorInfo === undefined) return [];
  const { name, actor, definition } = actorInfo;
  return buildSequenceMessages(
    name,
    definition == null ? undefined : readStatechart(definition, actor),
    steps,
    `${name}/`,
  );
};

// ── The diagram ─────────────────────────────────────────────────────────────

const ownMessages = $derived(buildSequenceMessages(name, chart, steps));
const messages = $derived(
  foldTasks(
    addedActors.length === 0
      ? ownMessages
      : [ownMessages, ...addedActors.map(({ recorder }) => messagesOf(recorder))]
          .flat()
          .sort((a, b) => a.step.atMs - b.step.atMs),
  ),
);
let isScrolledUp = $state(false);
/** The messages are frozen while the user is scrolled up. */
let visibleMessages = $state.raw<readonly SequenceMessage[]>([]);
$effect.pre(() => {
  if (!isScrolledUp || selected !== undefined) visibleMessages = messages;
});
const addedNames = $derived(addedActors.flatMap(({ recorder }) => recorder.actorInfo?.name ?? []));
const allParticipants = $derived(participantsOf([name, ...addedNames], messages));
const participants = $derived(
  allParticipants.length > participantsMax
    ? [...allParticipants.slice(0, participantsMax - 1), `${allParticipants.length - participantsMax + 1} others`]
    : allParticipants,
);
/** The diagram's 14 px text is this much wider than a statechart's 12 px text. */
const fontScale = 14 / 12;
/** The space around a label for its arrowhead, its count, its border or a button, in pixels. */
const labelPadding = 56;
const labelWidthOf = (text: string): number => widthOf([textRun(text, 'event')]) * fontScale + labelPadding;
/** The width that the longest participant or message needs, so that no label is cut off. */
const labelWidthMax = $derived(
  Math.max(...[...new Set([...participants.map(labelOf), ...messages.map(({ text }) => text)])].map(labelWidthOf)),
);
/** The space after the last column, for the labels to the right of its lifeline. */
const endWidth = $derived(labelWidthMax / 2);
const columnWidth = $derived(
  Math.max(
    columnWidthMin,
    labelWidthMax,
    Math.min(columnWidthMax, (width - timeWidth - endWidth) / participants.length),
  ),
);
const columns = $derived(new Map(allParticipants.map((actor, i) => [actor, Math.min(i, participantsMax - 1)])));
const lifelineX = (participant: string): number => timeWidth + columnWidth * ((columns.get(participant) ?? 0) + 0.5);
let diagram = $state.raw<HTMLElement>();
const ownLifeline = $derived(lifelineX(name));
// Scrolls to the open actor's lifeline, which would otherwise be out of view on a narrow screen.
$effect(() => {
  diagram?.scrollTo({ left: ownLifeline + 2 * endWidth - width });
});
const identifyMessage = ({
  before,
  from,
  isIgnored,
  kind,
  step,
  text,
  to,
}: SequenceMessage): StepIdentity | undefined => {
  if (!collapsesRepeats) return undefined;
  const details = [kind, from, to, text, isIgnored, payloadOf(step, before === step.snapshot.value)];
  return identifyStep(step, { snapshot: { ...step.snapshot, value: before } }, details);
};
const collapsedMessages = $derived(collapseRepeats(visibleMessages, identifyMessage, ({ step }) => step === selected));
const selectedMessage = $derived(selected && collapsedMessages.find(({ step }) => step === selected));
</script>

<div class="diagram sideways" bind:this={diagram} bind:clientWidth={width}>
  <div class="inner" style:min-width={`${timeWidth + columnWidth * participants.length + endWidth}px`}>
    <div class="heads">
      <div style:width={`${timeWidth}px`}>
        <button title="Add another actor to the diagram" onclick={() => (isAddingActor = true)}>+ Actor</button>
      </div>
      {#each participants as participant (participant)}
        <div style:width={`${columnWidth}px`}>
          <span
            class="clip"
            class:self={participant === name || addedNames.includes(participant)}
            class:unknown={participant === unknownSender}
            title={participant}
            >{labelOf(participant)}</span
          >
          {#if addedNames.includes(participant)}
            <button class="quiet" aria-label="Remove {participant}" onclick={() => removeActor(participant)}>×</button>
          {/if}
        </div>
      {/each}
    </div>
    {#each addedActors.filter(({ recorder }) => recorder.errorMessage !== '') as { id, recorder } (id)}
      <p class="bad">{recorder.errorMessage}</p>
    {/each}
    {#if messages.length === 0}
      <p class="dim">Waiting for the first event…</p>
    {/if}
    <div class="messages">
      {#each participants as participant, i (participant)}
        <i class="life" style:left={`${timeWidth + columnWidth * (i + 0.5)}px`}></i>
      {/each}
      <Rows
        rows={collapsedMessages}
        {rowHeight}
        keyOf={({ key }) => key}
        selected={selectedMessage}
        label="Messages"
        bind:isScrolledUp
        onselect={({ step }) => onselect(step)}
      >
        {#snippet row({
          step,
          from,
          to,
          text,
          kind,
          before,
          isIgnored,
          count,
        }: Counted<SequenceMessage>)}
          {@const label = count > 1 ? `${count}× ${text}` : text}
          {@const start = lifelineX(from)}
          {@const end = lifelineX(to)}
          {@const state = ['start', 'stop'].includes(kind) ? '' : enteredStatesText(before, step.snapshot.value)}
          {@const fields = kind === 'event' && step.event !== undefined ? eventFieldsText(step.event, 80) : ''}
          <button
            class="message quiet {kind}"
            tabindex="-1"
            class:ignored={isIgnored}
            title={isIgnored ? 'The event was not handled' : undefined}
            class:chosen={step === selected}
            onclick={() => onselect(step)}
          >
            <time>{preciseTimeText(step.atMs)}</time>
            {#if start !== end}
              <i
                class={end > start ? 'arrow right' : 'arrow left'}
                style:left={`${Math.min(start, end)}px`}
                style:width={`${Math.abs(end - start)}px`}
              ></i>
              <span
                class="text over"
                style:left={`${Math.min(start, end) + 12}px`}
                style:width={`${Math.abs(end - start) - 24}px`}
                title={fields}
                >{label}
                {#if labelWidthOf(`${label} ${fields}`) < Math.abs(end - start)}
                  <span class="dim">{fields}</span>
                {/if}</span
              >
              <span class="unseen">from {from} to {to}</span>
            {:else if kind !== 'begin'}
              <i class="loop" style:left={`${start}px`}></i>
              <span class="text" style:left={`${start + 26}px`}>{label}</span>
            {/if}
            {#if state}
              <span
                class="state clip"
                class:before={end < start || (start === end && kind !== 'begin')}
                style:left={`${end}px`}
                title={state}
                >{shortEnteredText(before, step.snapshot.value)}</span
              >
            {/if}
          </button>
        {/snippet}
      </Rows>
    </div>
  </div>
</div>

{#if isAddingActor}
  <Search
    rows={rows.filter(({ id }) => !addedActors.some((actor) => actor.id === id))}
    onselect={addActor}
    onclose={() => (isAddingActor = false)}
  />
{/if}

<style>
.diagram {
  overflow-y: hidden;
  height: 100%;
}

.inner {
  display: flex;
  flex-direction: column;
  height: 100%;
}

.heads {
  display: flex;
  border-bottom: 1px solid var(--line);
  background: var(--raised);
}

.heads div {
  flex: none;
  padding: 8px 6px;
  text-align: center;
  white-space: nowrap;
}

.heads button {
  padding: 2px 8px;
}

/* The remove button must not push the name off centre. */
.heads .quiet {
  margin-right: -26px;
}

.heads :has(+ .quiet) {
  max-width: calc(100% - 52px);
}

.heads span {
  display: inline-block;
  max-width: 100%;
  padding: 2px 8px;
  border: 1px solid var(--strong-line);
  border-radius: 6px;
  vertical-align: top;
}

.heads .self {
  border-color: var(--active);
  font-weight: 600;
}

.heads .unknown {
  border-style: dashed;
  color: var(--dim);
}

.messages {
  position: relative;
  display: flex;
  flex: 1;
  flex-direction: column;
  min-height: 0;
}

.message {
  position: relative;
  display: block;
  width: 100%;
  height: 100%;
  padding: 0;
  border: 0;
  border-radius: 0;
  text-align: left;
}

button.quiet:hover,
button.chosen {
  background: var(--accent-ground);
}

button:focus-visible {
  outline-offset: -2px;
}

time {
  position: absolute;
  top: 10px;
  left: 12px;
  color: var(--dim);
  font-size: 12px;
}

.life,
.arrow,
.loop,
.text,
.state {
  position: absolute;
}

/* A state label is attached to its actor's lifeline. */
.state {
  top: 7px;
  padding: 0 8px;
  border: 1px solid var(--active);
  border-radius: 9px;
  background: var(--raised);
  color: var(--ink);
  font-size: 12px;
  font-weight: 600;
  line-height: 18px;
  translate: 8px 0;
}

.state.before {
  translate: calc(-100% - 8px) 0;
}

.life {
  top: 0;
  bottom: 0;
  border-left: 1px dashed var(--strong-line);
}

.arrow {
  bottom: 7px;
  border-top: 1.5px solid currentcolor;
}

.arrow::after {
  position: absolute;
  top: -5px;
  border: 4px solid transparent;
  content: "";
}

.right::after {
  right: 0;
  border-right-width: 0;
  border-left: 8px solid currentcolor;
}

.left::after {
  left: 0;
  border-right: 8px solid currentcolor;
  border-left-width: 0;
}

.loop {
  top: 9px;
  width: 18px;
  height: 16px;
  border: 1.5px solid currentcolor;
  border-left: 0;
  border-radius: 0 6px 6px 0;
}

.text {
  top: 8px;
  font-weight: 500;
  white-space: nowrap;
}

.text.over {
  top: 3px;
  overflow: hidden;
  text-align: center;
  text-overflow: ellipsis;
}

.text .dim {
  font-weight: 400;
}

.event,
.done {
  color: var(--accent);
}

.timer {
  color: var(--warn);
}

.error {
  color: var(--bad);
}

.start,
.stop,
.ignored {
  color: var(--dim);
}

.ignored .text {
  text-decoration: line-through;
}

p {
  margin: 12px;
}
</style>
