<script lang="ts">
/** Shows the status of each component of the health model, like `isochron status`. */
import { type ClusterView, leaderOf } from '../../../cluster/status/view.ts';
import type { ComponentHealth, ComponentName, ComponentStatus } from '../../../protocol/health.ts';
import type { BrowserBus } from '../bus.ts';
import { poll } from '../poll.ts';
import type { Router } from '../router.svelte.ts';
import { countText } from '../text.ts';
import { fetchServiceStats, findDeliveryNode, type ServiceStats } from './serviceStats.ts';
import Words from './Words.svelte';

interface Props {
  readonly router: Router;
  readonly bus: BrowserBus;
  readonly view: ClusterView;
  readonly components: readonly ComponentHealth[];
}
const { router, bus, view, components }: Props = $props();

/** Each of these components links to one of the leader's actors. */
const actorByComponent: Partial<Record<ComponentName, string>> = {
  time: 'epoch',
  tokens: 'mat',
  ledger: 'ledger',
  deliveries: 'deliveries',
};

const refreshMs = 3_000;
let stats = $state.raw<ServiceStats>({});
// The polling effect depends on these two names rather than on `view`, so that a cluster update does not restart it.
const leader = $derived(leaderOf(view).leader ?? undefined);
const deliveryNode = $derived(findDeliveryNode(view));
$effect(() => {
  stats = {};
  if (leader === undefined) return;
  const request = { bus, leader, isOperator: bus.role === 'operator', deliveryNode };
  return poll(refreshMs, async (signal) => {
    const next = await fetchServiceStats(request);
    if (!signal.aborted) stats = next;
  });
});

const tones: Readonly<Record<ComponentStatus, string>> = { ok: 'good', unknown: 'dim', warning: 'warn', failed: 'bad' };
</script>

<section class="panel" aria-label="Components">
  <dl>
    {#each components as { name, status, detail, findings } (name)}
      <div>
        <dt>
          {#if leader !== undefined && actorByComponent[name] !== undefined}
            <a
              href={router.href(
                'actors',
                `${(name === 'deliveries' && deliveryNode) || leader}/${actorByComponent[name]}`,
              )}
              >{name}</a
            >
          {:else}
            {name}
          {/if}
        </dt>
        <dd>
          <span class={tones[status]}><span class="dot" aria-hidden="true"></span>{status}</span>
          {#if stats[name] !== undefined}
            <small>{stats[name]}</small>
          {/if}
          <small class="dim"
            ><Words text={findings.length === 0 ? detail : countText(findings.length, 'warning')} /></small
          >
        </dd>
      </div>
    {/each}
  </dl>
</section>

<style>
section {
  flex: none;
  padding: 12px 16px;
}

dl {
  display: grid;
  grid-template-columns: repeat(auto-fit, minmax(104px, 1fr));
  gap: 12px 16px;
  margin: 0;
}

dt {
  font-weight: 600;
  text-transform: capitalize;
}

dd {
  margin: 0;
}
a:not(:hover) {
  text-decoration: none;
}

small {
  display: block;
  font-size: 12px;
  line-height: 16px;
  overflow-wrap: anywhere;
}
</style>
