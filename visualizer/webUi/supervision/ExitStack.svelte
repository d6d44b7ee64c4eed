<script lang="ts">
/** The stack of a child's last exit. It is requested separately, because the polled trees have no stacks. */
import { askVerb } from '../../../bus/askVerb.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import type { BrowserBus } from '../bus.ts';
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

let stack = $state.raw<string>();
let errorMessage = $state.raw('');

const findStack = ({ lastExit, children }: TreeNode): string | undefined =>
  lastExit?.stack ?? children.map(findStack).find((found) => found !== undefined);

$effect(() => {
  [stack, errorMessage] = [undefined, ''];
  // An id without a slash is a whole process, whose exit has no stack.
  if (exitKey === undefined || !id.includes('/')) return;
  let isCurrent = true;
  askVerb(bus, id.slice(0, id.indexOf('/')), 'supervisor.tree', { background: true, stackOf: id }).then(
    (tree) => {
      if (isCurrent) stack = findStack(tree) ?? tree.detachedCrashes?.find((crash) => crash.id === id)?.exit.stack;
    },
    (error: unknown) => {
      if (isCurrent) errorMessage = errorText(error);
    },
  );
  return () => (isCurrent = false);
});
</script>

{#if stack !== undefined}
  <StackTrace {stack} />
{:else if errorMessage !== ''}
  <p class="dim">The stack trace could not be read: {errorMessage}</p>
{/if}
