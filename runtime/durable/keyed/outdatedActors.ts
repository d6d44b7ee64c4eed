/**
 * Decides whether a newly deployed actor definition affects keyed actors that are not in memory (passivated), and which
 * of them must be activated to get their new schedules or timers, or to handle their deferred events.
 */
import type { AnyStateMachine } from 'xstate';
import { sha256Hex } from '../../../protocol/crypto.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { stateNodesOf } from '../../core/definition/machineNames.ts';
import { createDummy } from '../../core/evolution/dummies.ts';
import { findBlockingFinding } from '../../core/evolution/findings.ts';
import type { StateEntry } from '../../core/evolution/matchStored.ts';
import { findReleasedEvent } from '../../core/instance/deferredEvents.ts';
import { type EventSchedules, resolveSchedules } from '../../core/schedules/declared.ts';
import { getProcessTimeZone } from '../../core/schedules/occurrences.ts';
import { hasActiveSchedules } from '../../core/schedules/pending.ts';
import { previewSchedules } from '../../core/schedules/preview.ts';
import { deferredEventsSuffix } from '../../core/state/durable.ts';
import { earliestDueMs } from '../activation/storedMachine.ts';
import { tryDecodeRecord } from '../record.ts';
import { entriesOf, matchRecord, readRecordEntry } from './queries/storedActor.ts';

/** Every log entry of a shard repeats the signature, so it is short. */
const signatureLength = 8;

/**
 * Returns a signature of everything in a definition that can give a passivated actor an earlier due time: its schedules,
 * its migration and the states that handle deferred events. Returns undefined if it has none of them.
 */
export const deploymentSignatureOf = ({
  machine,
  durable,
  every = {},
  defers = [],
}: AnyDefinition): string | undefined => {
  const schedules = Object.entries(every as EventSchedules).map(
    ([type, time = '']) => `${type} ${typeof time === 'function' ? sampleTimes(machine, time) : JSON.stringify(time)}`,
  );
  if (schedules.length + defers.length === 0 && durable?.migrate === undefined) return undefined;
  const timeZone = schedules.length === 0 ? '' : getProcessTimeZone();
  const parts = [durable?.version, timeZone, ...schedules.sort(), ...defers.map((type) => handlersOf(machine, type))];
  return sha256Hex(parts.join('\n')).slice(0, signatureLength);
};

/** Lists the transitions that may handle an event type. */
const handlersOf = ({ root }: AnyStateMachine, type: string): readonly string[] =>
  stateNodesOf(root).flatMap(({ id, transitions }) =>
    [...transitions.keys()].filter((name) => name === type || name.endsWith('*')).map((name) => `${id} ${name}`),
  );

/** A date may have been computed from the clock, and would then change the signature at every start. */
const datePattern = /^\d{4}-\d\d-\d\d/;

/** Returns what a schedule function yields for a dummy context in each top-level state. This reveals most edits. */
const sampleTimes = (machine: AnyStateMachine, time: NonNullable<EventSchedules[string]>): readonly string[] => {
  const samples = [...Object.keys(machine.states), createDummy()].flatMap((value) => {
    try {
      const times = resolveSchedules(time, { value, context: createDummy() });
      return times.map(({ at, timeZone }) => `${datePattern.test(at) ? 'date' : at} ${timeZone}`);
    } catch {
      // The function needs a real context. docs/schedules.md explains how to announce an edit then.
      return [];
    }
  });
  return [...new Set(samples)].sort();
};

/** `incompatible` means that this definition cannot run the actor, but a corrected one with the same signature might. */
export type UpdateStatus = 'current' | 'outdated' | 'incompatible';

/**
 * Returns whether a stored actor is up to date with the definition. It starts nothing and writes nothing.
 * @param token the actor's escaped key
 */
export const updateStatusOf = (
  definition: AnyDefinition,
  token: string,
  data: Uint8Array,
  nowMs: number,
): UpdateStatus => {
  const record = tryDecodeRecord(data);
  // No deployment can change a damaged record or a finished actor.
  if (record === undefined || record.done !== undefined) return 'current';
  const { state: storedState, version } = (readRecordEntry(definition, token, record) ?? {}) as Partial<StateEntry>;
  const { every, durable, name } = definition;
  const site = { store: entriesOf(record), id: `${name}/${token}`, nowMs };
  const isMigrated = durable?.migrate !== undefined && version !== durable.version;
  const hasSchedules = every !== undefined || hasActiveSchedules(site.store, site.id);
  const deferred = (readRecordEntry(definition, token, record, deferredEventsSuffix) ?? []) as readonly StoreValue[];
  if (storedState === undefined || !(hasSchedules || isMigrated || deferred.length > 0)) return 'current';
  const { running, findings } = matchRecord(definition, token, record);
  if (running === undefined || findBlockingFinding(findings) !== undefined) return 'incompatible';
  const schedules = previewSchedules(definition, running, site);
  if (schedules.failure?.severity === 'ambiguous') return 'incompatible';
  if (deferred.length > 0 && findReleasedEvent(definition.machine, running, deferred) !== undefined) return 'outdated';
  const never = Number.POSITIVE_INFINITY;
  // An actor whose timers the migration leaves alone keeps its old version, so that a rollback can still run it.
  const isDueEarlier = (earliestDueMs(running) ?? never) < (earliestDueMs(storedState) ?? never);
  return isDueEarlier || schedules.isChanged ? 'outdated' : 'current';
};
