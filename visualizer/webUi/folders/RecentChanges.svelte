<script lang="ts">
/** Lists who recently added, changed or deleted which files. */
import type { FolderActivity, RegionStatus } from '../../../replication/index.ts';
import { poll } from '../poll.ts';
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
let activities = $state.raw<readonly FolderActivity[]>();
let showsAll = $state(false);

/** The list is reloaded whenever one of these counts changes. */
const reloadKey = $derived(`${status.files} ${status.versions.revision} ${status.conflicts}`);
$effect(() => {
  if (reloadKey === '') return;
  return poll(refreshMs, async () => {
    // The folder card already shows the error.
    activities = await folder.request({ ask: 'news' }).catch(() => activities);
  });
});

const activityText = ({ count: fileCount, folder: parent, isPartial, paths, what: action }: FolderActivity): string => {
  const [first = ''] = paths;
  if (action === 'committed') return `committed to ${first === '' ? 'the repository' : first}`;
  if (fileCount === 1) return `${action} ${first}`;
  if (isPartial) return `${action} at least ${countText(fileCount, 'file')}`;
  return `${action} ${countText(fileCount, 'file')}${parent ? ` in ${parent}` : ''}`;
};
/** Lists the first few file names of a change that affects several files. */
const fileNamesText = ({ count: fileCount, paths, what: action }: FolderActivity): string => {
  if (fileCount === 1 || action === 'committed') return '';
  const names = paths.slice(0, namesMax).map((path) => path.slice(path.lastIndexOf('/') + 1));
  return [...names, ...(fileCount > namesMax ? ['…'] : [])].join(', ');
};
</script>

{#if activities !== undefined && activities.length > 0}
  <section aria-label="Recent changes">
    <h3>Recent changes</h3>
    <ul>
      {#each showsAll
        ? activities
        : activities.slice(
            0,
            shownMax,
          ) as activity (`${activity.atMs} ${activity.region} ${activity.what} ${activity.paths[0]}`)}
        {@const names = fileNamesText(activity)}
        <li>
          <span class="what">
            <strong>{activity.region}</strong>
            {escapeControlChars(activityText(activity))}
            {#if names !== ''}
              <small class="dim">{escapeControlChars(names)}</small>
            {/if}
          </span>
          <time class="dim" datetime={new Date(activity.atMs).toISOString()}
            >{dateTimeText(activity.atMs).slice(0, -3)}</time
          >
        </li>
      {/each}
    </ul>
    {#if activities.length > shownMax}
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
