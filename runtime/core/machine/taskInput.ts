/** Gives every attempt of a task the input as it first was, even if an earlier attempt has changed it in place. */
import type { AnyActorRef } from 'xstate';
import { copyInput, unchangedInput } from '../messaging/copyEvent.ts';
import { findRecord } from './taskRecord.ts';

/**
 * Keeps the input in the snapshot of a starting task out of its attempts' reach, because a restart and a dead letter
 * take it from there. Returns a function that provides the input for an attempt.
 */
export const preserveInput = (task: AnyActorRef): (() => unknown) => {
  const snapshot = task.getSnapshot();
  const original: unknown = snapshot.input;
  // Only a restored or resent task has a record before it starts. Its input may be part of a saved state.
  if (findRecord(task) !== undefined) return () => copyInput(original);
  const preserved = copyInput(original);
  if (preserved !== original) snapshot.input = preserved;
  return () => unchangedInput(original, preserved);
};
