<script lang="ts">
/** Lists the dead letters of keyed actors, which are kept until an operator retries or discards them. */
import { errorText } from '../../../protocol/errors.ts';
import type { Router } from '../router.svelte.ts';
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
    const { outcome, reason } = await source.resend(letter.number);
    return outcome === 'failed' ? `failed again: ${reason}` : outcome;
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
    <table>
      <tbody>
        {#each letters as letter (letter.number)}
          {@const { atMs, key, reason, error } = letter}
          {@const event = letter.event as ActorEvent}
          <tr>
            <td class="dim"><time>{dateTimeText(atMs)}</time></td>
            <th scope="row"><a href={router.href('actors', `${source.id}/${key}`)}>{key}</a></th>
            <td><code>{event.type}</code> <span class="dim">{eventFieldsText(event, 60)}</span></td>
            <td class="why"><span class="bad">{reason}</span> {error ?? ''}</td>
            {#if mayControl}
              <td class="number">
                <span class="dim" role="status">{outcomes.get(letter.number) ?? ''}</span>
                <button class="quiet" aria-label="Retry {event.type} for {key}" onclick={() => resend(letter)}>
                  Retry
                </button>
                <button class="quiet" aria-label="Discard {event.type} for {key}" onclick={() => discard(letter)}>
                  Discard
                </button>
              </td>
            {/if}
          </tr>
        {/each}
      </tbody>
    </table>
  </section>
{/if}

<style>
section {
  flex: 1;
  overflow: auto;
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

th,
td {
  height: 36px;
  padding: 0 0 0 16px;
  white-space: nowrap;
}

.why {
  width: 100%;
  padding-block: 6px;
  white-space: normal;
  overflow-wrap: anywhere;
}

/* On narrow screens, the reason and the buttons wrap below the event. */
@media (max-width: 700px) {
  tr {
    display: flex;
    flex-wrap: wrap;
    gap: 2px 12px;
    align-items: baseline;
    padding: 8px 16px;
  }

  th,
  td {
    height: auto;
    padding: 0;
  }

  .why {
    flex: 1 0 100%;
  }

  .number {
    margin-left: -10px;
  }
}
</style>
