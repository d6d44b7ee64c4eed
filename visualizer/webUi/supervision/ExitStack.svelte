<script lang="ts">
/** The stack of a child's last exit. It is requested separately, because the polled trees have no stacks. */
import { askVerb } from '../../../bus/askVerb.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import type { BrowserBus } from '../bus.ts';
import { Preview } from '../commands/preview.svelte.ts';
import StackTrace from '../StackTrace.svelte';
import type { Branch } from './branches.ts';

interface Props {
  readonly bus: BrowserBus;
  readonly branch: Branch;
}
const { bus, branch }: Props = $props();

// Each poll replaces `branch`, but these values change only with the selection or after another exit.
const id = $derived(branch.id);
const exitKey = $derived(branch.lastExit && `${branch.incarnation} ${branch.lastExit.detail}`);

const request = new Preview<unknown, string | undefined>(() => [id, exitKey]);
const { shown, errorMessage } = $derived(request.state);

const findStack = ({ lastExit, children }: TreeNode): string | undefined =>
  lastExit?.stack ?? children.map(findStack).find((found) => found !== undefined);

$effect(() => {
  // An id without a slash is a whole process, whose exit has no stack.
  if (exitKey === undefined || !id.includes('/')) return;
  void request.load(async () => {
    const tree = await askVerb(bus, id.slice(0, id.indexOf('/')), 'supervisor.tree', { background: true, stackOf: id });
    return findStack(tree) ?? tree.detachedCrashes?.find((crash) => crash.id === id)?.exit.stack;
  });
});
</script>

{#if shown?.result !== undefined}
  <StackTrace stack={shown.result} />
{:else if errorMessage !== undefined}
  <p class="dim">The stack trace could not be read: {errorMessage}</p>
{/if}
