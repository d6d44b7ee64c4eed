<script lang="ts">
/** Lists the dead letters of keyed actors, which are kept until an operator retries or discards them. */
import { untrack } from 'svelte';
import {
  type ListedLetter,
  type ResendRequest,
  type ResentLetter,
  resendLetters,
  resendResultOf,
  resendSummary,
} from '../../../protocol/supervisor/letterBatches.ts';
import { resendText } from '../../../protocol/supervisor/reportText.ts';
import { eventText } from '../../chart/wording.ts';
import { Command } from '../commands/command.svelte.ts';
import { askToConfirm } from '../commands/confirmation.ts';
import OutcomeText from '../commands/OutcomeText.svelte';
import type { Router } from '../router.svelte.ts';
import StackTrace from '../StackTrace.svelte';
import type { ActorEvent } from '../source.ts';
import { countText, dateTimeText, eventFieldsText } from '../text.ts';
import { ignoreCode, type KeyedActorClient, type LetterFilter, nameOf } from './keys.ts';
import Pager from './Pager.svelte';
import { PagedList } from './pagedList.svelte.ts';

interface Props {
  readonly router: Router;
  readonly client: KeyedActorClient;
  readonly isPool: boolean;
  readonly lane: string | undefined;
  /** Called after each command, which may have changed the actors or jobs. */
  readonly onchange: () => void;
}
const { router, client, isPool, lane, onchange }: Props = $props();

const list = new PagedList('letters', (filter: LetterFilter, after, signal) =>
  client.letterPage(filter, Number(after ?? 0), signal),
);
$effect.pre(() => {
  if (lane !== list.filter.lane) list.filterBy({ lane });
});
const { total } = $derived(list);
const letters = $derived(list.shown?.page.letters ?? []);
const isFiltered = $derived(
  [list.filter, list.shown?.filter].some((filter) => Object.values({ ...filter }).some(Boolean)),
);

const command = new Command();
const disabled = $derived(command.isRunning);
/** The results are listed separately, because a dead letter disappears when it is handled or gets a new number. */
let results = $state.raw<readonly (ResentLetter & { readonly name: string | undefined })[]>([]);
let batchSize = $state(0);
// The results belong to the dead letters that were listed when the command began.
$effect(() => {
  void list.filter;
  if (!untrack(() => command.isRunning)) [results, batchSize, command.outcome] = [[], 0, undefined];
});
const tones = { handled: 'good', failed: 'bad', refused: 'bad', queued: 'warn', running: 'warn', unknown: 'warn' };

const resend = async (batch: readonly ListedLetter[]): Promise<undefined> => {
  [results, batchSize] = [[], batch.length];
  const names = new Map(batch.map((letter) => [letter.number, nameOf(letter)]));
  // A batch skips a dead letter that another operator has removed in the meantime.
  const send = (request: ResendRequest) =>
    client.resend(request).catch(batch.length > 1 ? ignoreCode('NOT_FOUND') : undefined);
  for await (const result of resendLetters([...names.keys()], send, () => performance.now()))
    results = [...results, { ...result, name: names.get(result.number) }];
};
const resendAll = async (): Promise<undefined> => {
  const scope = lane === undefined ? '' : ` of the lane ${lane}`;
  const batch = await client.allLetters(list.filter);
  const question = `Retry ${countText(batch.length, isFiltered ? 'matching dead letter' : 'dead letter')}${scope}?`;
  const loss = 'Their events, tasks and jobs run again, which cannot be undone.';
  if (await askToConfirm({ question, loss, action: 'Retry all' })) await resend(batch);
};
const resendOne = (letter: ListedLetter) => {
  const question = `Retry dead letter ${letter.number} for ${nameOf(letter)}?`;
  const loss = 'Its event, task or job runs again, which cannot be undone.';
  return run(() => resend([letter]), { confirm: { question, loss, action: 'Retry' } });
};
const discard = ({ number, event, isInternal }: ListedLetter, name: string) => {
  const subject = isPool ? `The failed job ${name}` : `The event ${eventText(event as ActorEvent)} for ${name}`;
  const loss = `${subject} is lost permanently, and ${isInternal ? 'its task or timer' : 'it'} cannot be retried.`;
  const confirm = { question: `Discard dead letter ${number}?`, loss, action: 'Discard' };
  return run(() => client.discard(number).then(() => `Discarded dead letter ${number} for ${name}.`), { confirm });
};
const run: Command['run'] = (action, options) =>
  command
    .run(action, options)
    .finally(() => list.reload())
    .finally(onchange);
</script>

{#if total || isFiltered || command.outcome || command.isRunning || list.errorMessage}
  <section class="panel" aria-label="Dead letters">
    <div class="tools">
      <h2 class="space">
        {total === undefined ? 'Dead letters' : countText(total, isFiltered ? 'matching dead letter' : 'dead letter')}
      </h2>
      <Pager {list} rowCount={letters.length} />
    </div>
    <div class="tools">
      <input
        type="search"
        aria-label="Search the dead letters"
        placeholder="Search by key, event or error"
        bind:value={() => list.filter.search ?? '', (search) => list.filterBy({ search })}
      >
      {#if !isPool}
        <label>
          <input
            type="checkbox"
            bind:checked={() => !!list.filter.abandoned, (abandoned) => list.filterBy({ abandoned })}
          >
          Abandoned tasks and timers
        </label>
      {/if}
      {#if client.mayControl && (total ?? 0) > (isFiltered ? 0 : 1)}
        <button disabled={disabled || list.shown?.filter !== list.filter} onclick={() => run(resendAll)}>
          Retry all
        </button>
      {/if}
      {#if list.errorMessage !== ''}
        <p class="bad" role="alert">The dead letters could not be read: {list.errorMessage}</p>
      {/if}
    </div>
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
    <ol tabindex="0">
      {#each letters as letter (letter.number)}
        {@const { number, atMs, key, reason, error, stack } = letter}
        {@const event = letter.event as ActorEvent}
        {@const name = nameOf(letter)}
        {@const subject = `${event.type} for ${name}`}
        <li>
          <div class="subject">
            <a class="clip" title={name} href={router.href('actors', `${client.id}/${key}`)}>{name}</a>
            <time class="dim">#{number}, {dateTimeText(atMs)}</time>
          </div>
          {#if client.mayControl}
            <div class="actions">
              <button aria-label="Retry {subject}" {disabled} onclick={() => resendOne(letter)}>Retry</button>
              <button class="quiet" aria-label="Discard {subject}" {disabled} onclick={() => discard(letter, name)}>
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
        </li>
      {/each}
    </ol>
    {#if batchSize > 0 || command.outcome?.text}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex (a scrolled area must be reachable by keyboard) -->
      <div class="results" role="log" aria-label="Results" tabindex="0">
        <OutcomeText outcome={command.outcome} />
        {#if batchSize > 1}
          <strong>Retried {results.length} of {batchSize}: {resendSummary(results)}</strong>
        {/if}
        {#each results as result (result.number)}
          <p class={tones[resendResultOf(result)]}>#{result.number} for {result.name}: {resendText(result)}</p>
        {/each}
      </div>
    {/if}
  </section>
{/if}

<style>
section {
  display: flex;
  flex: 1;
  flex-direction: column;
  overflow: hidden;
  max-height: 100%;
}

@media (max-width: 1200px) {
  section {
    flex: none;
    max-height: 55vh;
  }
}

.tools {
  margin: 6px 16px;
}

ol,
.results {
  overflow: hidden auto;
}

.results {
  flex: none;
  max-height: 25vh;
  padding: 8px 16px;
  background: var(--sunken);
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
