<script lang="ts">
import { shortStateText } from '../../chart/wording.ts';
/** One supervisor or actor in the supervision tree. */
import { cpuText, durationText, fileSizeText } from '../text.ts';
import { type Branch, exitText, isSupervisor } from './branches.ts';
import type { Consequence } from './prediction.ts';

interface Props {
  readonly branch: Branch;
  readonly isSelected: boolean;
  /** What a crash of the selected child would do to this one. */
  readonly consequence: Consequence | undefined;
  readonly onselect: () => void;
  readonly onopen: () => void;
}
const { branch, isSelected, consequence, onselect, onopen }: Props = $props();

/** A larger budget is shown only as a number. */
const pipsMax = 10;

const { id, name, status, state, incident, supervision, usage, startsInMs, restarts } = $derived(branch);
const budget = $derived(supervision?.budget);
const statusTones: Readonly<Record<string, string>> = {
  running: 'good',
  starting: 'warn',
  stopping: 'warn',
  stopped: 'dim',
};
const stateLabel = $derived.by(() => {
  if (status === 'restarting' && startsInMs !== undefined) return `restarts in ${durationText(startsInMs)}`;
  if (status !== 'running') return status;
  return branch.hasKeys ? state || 'keyed actors' : shortStateText(branch.value ?? state);
});
/** What is happening matters more than what would happen. */
const badge = $derived(incident ?? consequence);
</script>

<button
  class="card {badge?.replace(' ', '-') ?? ''}"
  class:supervisor={isSupervisor(branch)}
  data-branch={id}
  aria-pressed={isSelected}
  onclick={onselect}
  ondblclick={onopen}
>
  <span class="line">
    <span class="dot {statusTones[status] ?? 'bad'}" aria-hidden="true"></span>
    <strong class="clip" title={id}>{name}</strong>
    <span class="state clip" title={state}>{isSupervisor(branch) ? '' : stateLabel}</span>
    {#if badge !== undefined}
      <span class="badge" title={incident === 'crashed' ? exitText(branch) : undefined}>{badge}</span>
    {:else if usage !== undefined}
      <small class="number"
        >{fileSizeText(usage.memoryBytes)}{usage.cpuPercent === undefined
          ? ''
          : ` · ${cpuText(usage.cpuPercent)}`}</small
      >
    {:else if restarts > 0}
      <small class="number" title="Restarts after a failure">↻ {restarts}</small>
    {/if}
  </span>
  {#if isSupervisor(branch)}
    <span class="line rules">
      <span>{supervision?.strategy ?? stateLabel}</span>
      <span class="space"></span>
      {#if budget !== undefined}
        {#if budget.intensity <= pipsMax}
          <span class="pips" aria-hidden="true">
            {#each { length: budget.intensity }, pip}
              <i class:spent={pip >= budget.remaining}></i>
            {/each}
          </span>
        {/if}
        <span
          class="number"
          class:warn={budget.remaining < budget.intensity}
          title="Restarts left before the supervisor escalates"
          >{budget.remaining}/{budget.intensity}<span class="unseen">restarts left</span></span
        >
      {:else if supervision !== undefined}
        <span>no restart limit</span>
      {/if}
    </span>
  {/if}
</button>

<style>
.card {
  --tone: var(--strong-line);
  position: relative;
  display: flex;
  flex-direction: column;
  justify-content: center;
  width: 100%;
  height: 100%;
  padding: 0 10px;
  border-color: var(--tone);
  border-radius: 14px;
  text-align: left;
  white-space: nowrap;
}

.supervisor {
  border-radius: 8px;
  box-shadow: var(--lift);
}

.card[aria-pressed="true"] {
  border: 1px solid var(--active);
  box-shadow: 0 0 0 1.5px var(--active);
}

.crashed {
  --tone: var(--bad);
}

.restarted,
.would-stop {
  --tone: var(--warn);
}

.would-restart {
  --tone: var(--accent);
}

.card:has(.badge) {
  background: color-mix(in srgb, var(--tone) 9%, var(--raised));
}

.would-restart,
.would-stop {
  border-style: dashed;
}

.line {
  display: flex;
  gap: 8px;
  align-items: center;
  width: 100%;
}

.dot {
  flex: none;
  margin: 0;
}

strong {
  flex: 0 1 auto;
  font-weight: 500;
}

.supervisor strong {
  font-weight: 600;
}

.state {
  flex: 1 1 0;
  color: var(--dim);
  font-size: 13px;
}

.badge {
  color: var(--tone);
  font-size: 12px;
  font-weight: 600;
}

small,
.rules {
  color: var(--dim);
  font-size: 12px;
}

.rules {
  gap: 6px;
  padding-left: 16px;
  line-height: 18px;
}

.pips {
  display: flex;
  gap: 2px;
}

i {
  width: 5px;
  height: 10px;
  border: 1px solid var(--follows);
  border-radius: 2px;
  background: var(--follows);
}

.spent {
  border-color: var(--away);
  background: none;
}

@media (prefers-reduced-motion: no-preference) {
  .crashed,
  .restarted {
    animation: pulse 0.9s ease-out 2;
  }
}

@keyframes pulse {
  from {
    box-shadow: 0 0 0 0 var(--tone);
  }
  to {
    box-shadow: 0 0 0 6px transparent;
  }
}
</style>
