<script lang="ts">
/** Lists warnings and recent restarts, most severe first. */
import type { Router, ViewName } from '../router.svelte.ts';
import { durationSummary } from '../text.ts';
import type { Warning } from './warnings.ts';

interface Props {
  readonly router: Router;
  /** The view that the links open. */
  readonly view: ViewName;
  readonly warnings: readonly Warning[];
  readonly ondismiss?: (noticeKeys: readonly string[]) => void;
}
const { router, view, warnings, ondismiss }: Props = $props();

const shownMax = 5;
let showsAll = $state(false);
const visibleWarnings = $derived(showsAll ? warnings : warnings.slice(0, shownMax));
const noticeKeys = $derived(warnings.flatMap(({ noticeKey }) => noticeKey ?? []));
const title = $derived(noticeKeys.length === warnings.length ? 'Recent restarts' : 'Warnings');

const dotTone = (isFailure: boolean, noticeKey: string | undefined): string => {
  if (isFailure) return 'bad';
  return noticeKey === undefined ? 'warn' : 'dim';
};
</script>

{#if warnings.length > 0}
  <section class="panel" aria-label={title} aria-live="polite">
    <header>
      <h2>{title}</h2>
      {#if noticeKeys.length > 1}
        <button class="quiet" onclick={() => ondismiss?.(noticeKeys)}>Dismiss restarts</button>
      {/if}
    </header>
    <ul>
      {#each visibleWarnings as { id, name, text, fix, sinceMs, isFailure, noticeKey }, index (index)}
        <li>
          <span class="dot {dotTone(isFailure, noticeKey)}" aria-hidden="true"></span>
          <span class="what">
            {#if name !== ''}
              <strong>{name}</strong>
            {/if}
            {text}
            {#if fix !== undefined}
              <small class="dim">Fix: {fix}</small>
            {/if}
          </span>
          <span class="actions">
            {#if sinceMs !== undefined}
              <span class="dim"
                >{isFailure ? `for ${durationSummary(sinceMs)}` : `${durationSummary(sinceMs)} ago`}</span
              >
            {/if}
            {#if noticeKey !== undefined}
              <button class="quiet" aria-label="Dismiss {name}" onclick={() => ondismiss?.([noticeKey])}>
                Dismiss
              </button>
            {/if}
            {#if id !== undefined}
              <a href={router.href(view, id)} aria-label="Open {id}">Open</a>
            {/if}
          </span>
        </li>
      {/each}
    </ul>
    {#if warnings.length > shownMax}
      <button class="quiet" onclick={() => (showsAll = !showsAll)}>
        {showsAll ? 'Show fewer' : `Show all ${warnings.length}`}
      </button>
    {/if}
  </section>
{/if}

<style>
section {
  flex: none;
  padding: 12px 16px 8px;
}

ul {
  overflow: auto;
  max-height: 40vh;
  margin-top: 8px;
}

li {
  display: flex;
  gap: 12px;
  align-items: baseline;
  padding: 6px 0;
  border-top: 1px solid var(--line);
}

.dot {
  flex: none;
  margin: 0 -4px 0 0;
}

.what {
  flex: 1;
  min-width: 0;
  overflow-wrap: anywhere;
}

strong {
  font-weight: 600;
}

small {
  display: block;
  line-height: 18px;
}

header {
  display: flex;
  align-items: baseline;
  justify-content: space-between;
}
.actions {
  display: flex;
  gap: 16px;
  align-items: baseline;
  white-space: nowrap;
}

a {
  font-weight: 500;
  text-decoration: none;
}

button {
  padding: 2px 0;
  border: 0;
  color: var(--accent);
  font-weight: 500;
}
@media (max-width: 600px) {
  li {
    flex-wrap: wrap;
    row-gap: 0;
  }
  .actions {
    flex-basis: 100%;
    padding-left: 16px;
  }
}
</style>
