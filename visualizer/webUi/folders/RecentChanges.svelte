<script lang="ts">
/** Lists who recently added, changed or deleted which files. */
import type { FolderActivity, RegionStatus } from '../../../replication/index.ts';
import { countText, dateTimeText, escapeControlChars } from '../text.ts';
import type { Folder } from './folders.svelte.ts';

interface Props {
  readonly folder: Folder;
  readonly status: RegionStatus;
}
const { folder, status }: Props = $props();

const refreshMs = 10_000;
const shownMax = 6;
const namesMax = 3;
let news = $state.raw<readonly FolderActivity[]>();
let showsAll = $state(false);

/** The list is reloaded whenever one of these counts changes. */
const marks = $derived(`${status.files} ${status.versions.count} ${status.queued}`);
$effect(() => {
  if (marks === '') return;
  const read = (): void => {
    folder.ask({ ask: 'news' }).then(
      (found) => {
        news = found;
      },
      // The folder card already shows the error.
      () => undefined,
    );
  };
  read();
  const timer = setInterval(read, refreshMs);
  return () => clearInterval(timer);
});

/** Returns the deepest folder that contains all paths, or an empty string for the root. */
const commonFolder = (paths: readonly string[]): string => {
  const [first = '', ...others] = paths.map((path) => path.split('/').slice(0, -1));
  const names = [...first].filter((name, at) => others.every((other) => other[at] === name));
  return names.join('/');
};
const whatOf = ({ count: all, paths, what }: FolderActivity): string => {
  const [first = ''] = paths;
  if (what === 'committed') return `committed to ${first === '' ? 'the repository' : first}`;
  if (all === 1) return `${what} ${first}`;
  const place = commonFolder(paths);
  return `${what} ${countText(all, 'file')}${place === '' ? '' : ` in ${place}`}`;
};
/** Lists the first few file names of a change that affects several files. */
const namesOf = ({ count: all, paths, what }: FolderActivity): string => {
  if (all === 1 || what === 'committed') return '';
  const names = paths.slice(0, namesMax).map((path) => path.slice(path.lastIndexOf('/') + 1));
  return [...names, ...(all > namesMax ? ['…'] : [])].join(', ');
};
</script>

{#if news !== undefined && news.length > 0}
  <section aria-label="Recent changes">
    <h3>Recent changes</h3>
    <ul>
      {#each showsAll ? news : news.slice(0, shownMax) as one (`${one.atMs} ${one.region} ${one.what}`)}
        {@const names = namesOf(one)}
        <li>
          <span class="what">
            <strong>{one.region}</strong>
            {escapeControlChars(whatOf(one))}
            {#if names !== ''}
              <small class="dim">{escapeControlChars(names)}</small>
            {/if}
          </span>
          <time class="dim" datetime={new Date(one.atMs).toISOString()}>{dateTimeText(one.atMs).slice(0, -3)}</time>
        </li>
      {/each}
    </ul>
    {#if news.length > shownMax}
      <button class="quiet" aria-expanded={showsAll} onclick={() => (showsAll = !showsAll)}>
        {showsAll ? 'Show less' : 'Show more'}
      </button>
    {/if}
  </section>
{/if}

<style>
li {
  display: flex;
  gap: 16px;
  padding: 4px 0;
}

.what {
  flex: 1;
  min-width: 0;
  overflow-wrap: anywhere;
}

small {
  display: block;
}

strong {
  font-weight: 500;
}
</style>
