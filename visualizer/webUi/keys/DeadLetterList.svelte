<script lang="ts">
/** Lists the dead letters of keyed actors, which are kept until an operator retries or discards them. */
import { errorText } from '../../../protocol/errors.ts';
import { resendText } from '../../../protocol/supervisor/reportText.ts';
import { eventText } from '../../chart/wording.ts';
import type { Router } from '../router.svelte.ts';
import StackTrace from '../StackTrace.svelte';
import type { ActorEvent } from '../source.ts';
import { countText, dateTimeText, eventFieldsText } from '../text.ts';
import type { KeyedActorClient, ListedDeadLetter } from './keys.ts';

interface Props {
  readonly router: Router;
  readonly source: KeyedActorClient;
  readonly mayControl: boolean;
}
const { router, source, mayControl }: Props = $props();

const refreshMs = 5_000;
let total = $state(0);
let letters = $state.raw<readonly ListedDeadLetter[]>([]);
/** The outcome of each retry, by dead letter number. */
let outcomes = $state.raw<ReadonlyMap<number, string>>(new Map());

const refresh = async (): Promise<void> => {
  // The adjacent key list already shows the error.
  ({ total, letters } = await source.letters().catch(() => ({ total, letters })));
};
$effect(() => {
  void refresh();
  const timer = setInterval(() => !document.hidden && void refresh(), refreshMs);
  return () => clearInterval(timer);
});

const runAction = async (letter: ListedDeadLetter, action: () => Promise<string>): Promise<void> => {
  const setOutcome = (text: string) => (outcomes = new Map([...outcomes, [letter.number, text]]));
  setOutcome('…');
  setOutcome(await action().catch(errorText));
  await refresh();
};
const resend = (letter: ListedDeadLetter): Promise<void> =>
  runAction(letter, async () => {
    const reply = await source.resend(letter.number);
    return `${reply.outcome === 'refused' ? 'refused: ' : ''}${resendText(reply)}`;
  });
const discard = (letter: ListedDeadLetter): Promise<void> =>
  runAction(letter, () => source.discard(letter.number).then(() => ''));
</script>

{#if total > 0}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
  <section class="panel" tabindex="0" aria-label="Dead letters">
    <h2>
      {countText(total, 'dead letter')}
      <span class="dim">kept until retried or discarded</span>
    </h2>
    <ol>
      {#each letters as letter (letter.number)}
        {@const { atMs, key, reason, error, stack } = letter}
        {@const event = letter.event as ActorEvent}
        {@const outcome = outcomes.get(letter.number) ?? ''}
        <li>
          <div class="subject">
            <a class="clip" title={key} href={router.href('actors', `${source.id}/${key}`)}>{key}</a>
            <time class="dim">{dateTimeText(atMs)}</time>
          </div>
          {#if mayControl}
            <div class="actions">
              <button aria-label="Retry {event.type} for {key}" onclick={() => resend(letter)}>Retry</button>
              <button class="quiet" aria-label="Discard {event.type} for {key}" onclick={() => discard(letter)}>
                Discard
              </button>
            </div>
          {/if}
          <p><span class="bad">{reason}</span> {error ?? ''}</p>
          <p title={event.type}>
            <code>{eventText(event)}</code> <span class="dim">{eventFieldsText(event, 120)}</span>
          </p>
          {#if stack !== undefined}
            <div class="stack"><StackTrace {stack} /></div>
          {/if}
          <p class="warn" role="status">{outcome}</p>
        </li>
      {/each}
    </ol>
  </section>
{/if}

<style>
section {
  flex: 1;
  overflow: hidden auto;
  min-width: 0;
  max-height: 100%;
}

@media (max-width: 1200px) {
  section {
    flex: none;
    max-height: 40vh;
  }
}

h2 {
  padding: 10px 16px;
}

h2 .dim {
  margin-left: 8px;
  font-weight: 400;
}

/* Only the first line has two columns, so that long keys, events and errors cannot displace the buttons. */
li {
  display: grid;
  grid-template-columns: minmax(0, 1fr) auto;
  gap: 0 12px;
  align-items: center;
  padding: 8px 16px;
  border-top: 1px solid var(--line);
}

.subject {
  display: flex;
  gap: 12px;
  font-weight: 500;
}

.subject a {
  text-decoration: none;
}

time {
  flex: none;
  font-weight: 400;
}

.actions {
  display: flex;
  gap: 4px;
}

.actions button {
  padding-block: 2px;
}

p,
.stack {
  grid-column: 1 / -1;
  margin: 0;
  overflow-wrap: anywhere;
}
</style>
