/** Exports an actor's steps as a JSON Lines trace, and imports such traces. */

import type { ActorInfo, InspectionEnvelope } from '../../source.ts';
import type { Step } from './history.ts';

/** The machine's description, which lets a trace be opened without its cluster. */
export type TracedActor = Pick<ActorInfo, 'id' | 'actor' | 'definition'>;

export interface ActorTrace {
  readonly envelopes: readonly InspectionEnvelope[];
  readonly about: TracedActor | undefined;
}

/** Serialises the steps as JSON Lines, with one inspection envelope per line. */
export const serializeTrace = ({ id, actor, definition }: TracedActor, steps: readonly Step[]): string => {
  const lines = steps.map(({ atMs, event, start, source, snapshot, taken, refusal, dropped }, i) => ({
    v: 1,
    type: event === undefined ? '@xstate.actor' : '@xstate.snapshot',
    actor: id,
    atMs,
    event: event ?? start,
    source,
    snapshot,
    taken,
    refusal,
    dropped: dropped === 0 ? undefined : dropped,
    ...(i === 0 && { name: actor, definition }),
  }));
  return lines.map((line) => `${JSON.stringify(line)}\n`).join('');
};

/** @throws Error that names the first invalid line */
export const parseTrace = (text: string): ActorTrace => {
  const lines = text.split('\n').map((line, i) => ({ line: line.trim(), number: i + 1 }));
  const envelopes = lines.filter(({ line }) => line !== '').map(({ line, number }) => parseEnvelope(line, number));
  const [first] = envelopes;
  if (first === undefined) throw new Error('The file is empty. A trace must have one line of JSON per step.');
  if (!envelopes.some(({ snapshot }) => snapshot !== undefined))
    throw new Error('The file contains no actor snapshots.');
  const {
    actor: id = '',
    name,
    definition,
  } = first as InspectionEnvelope & { actor?: string; name?: string; definition?: unknown };
  return { envelopes, about: definition === undefined ? undefined : { id, actor: name ?? id, definition } };
};

const parseEnvelope = (line: string, number: number): InspectionEnvelope => {
  const value = tryParseJson(line);
  if (!isEnvelope(value))
    throw new Error(`Line ${number} is not a valid trace step: it must have "type", "atMs" and "snapshot".`);
  return value;
};

const tryParseJson = (line: string): unknown => {
  try {
    return JSON.parse(line);
  } catch {
    // The caller reports the invalid line with its number.
    return undefined;
  }
};

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const isEnvelope = (value: unknown): value is InspectionEnvelope =>
  isRecord(value) &&
  typeof value.type === 'string' &&
  typeof value.atMs === 'number' &&
  (value.snapshot === undefined || (isRecord(value.snapshot) && Object.hasOwn(value.snapshot, 'value'))) &&
  (value.event === undefined || (isRecord(value.event) && typeof value.event.type === 'string')) &&
  (value.taken === undefined || Array.isArray(value.taken));
