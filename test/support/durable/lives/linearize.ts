/**
 * Checks that the overlapping operations on one actor or job are linearizable: that there is an order, consistent with
 * their times, in which a sequential model gives the same results. The model's timers take part as operations.
 */

export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

/** A call or an observation, which takes effect at one moment of its period. */
export type Operation<Call> = Period & {
  readonly call: Call;
  /** Undefined if the caller has not learned the result. */
  readonly result?: unknown;
  /** Whether the operation may have had no effect. */
  readonly isOptional?: boolean;
  /** The operations of one sender take effect in the order in which they are listed. */
  readonly sender?: string | undefined;
  /** An operation without which this one has no effect. */
  readonly follows?: Operation<Call> | undefined;
};

export interface Model<State, Call> {
  readonly initial: State;
  /** Returns the states that may follow, or none if the operation cannot have this result now. */
  apply(state: State, operation: Operation<Call>): readonly State[];
  timersOf(state: State): readonly Operation<Call>[];
  /** Returns the earliest time at which the change from one state to another can be visible. */
  visibleMs(before: State, after: State, operation: Operation<Call>): number;
}

/** Returns undefined if there is such an order, and otherwise describes the furthest point that any order reaches. */
export const findMismatch = <State, Call>(
  model: Model<State, Call>,
  operations: readonly Operation<Call>[],
): string | undefined => {
  type Pending = readonly Operation<Call>[];
  const numbers = new Map(operations.map((operation, index) => [operation, index]));
  const deadEnds = new Map<string, number>();
  let furthest: { urgent: Operation<Call>; state: State; count: number } | undefined;

  const search = (state: State, pending: Pending, nowMs: number): boolean => {
    const required = pending.filter(({ isOptional }) => !isOptional);
    if (required.length === 0) return true;
    const timers = model.timersOf(state);
    const urgent = [...required, ...timers].reduce((a, b) => (b.endMs < a.endMs ? b : a));
    const moves = [...findEligible(pending), ...timers].flatMap((operation) => {
      const limitMs = Math.min(urgent.endMs, operation.endMs);
      return (operation.startMs > limitMs ? [] : model.apply(state, operation))
        .map((next) => ({ operation, next, atMs: Math.max(nowMs, model.visibleMs(state, next, operation)) }))
        .filter(({ atMs }) => atMs <= limitMs);
    });
    // Taking a read that fits now rules out no other order, so the alternatives need no search.
    const read = moves.find(
      ({ operation, next, atMs }) => next === state && atMs === nowMs && isOnlyObservation(operation),
    );
    const choices = read ? [read] : moves.sort((a, b) => a.operation.endMs - b.operation.endMs);
    const describe = () => JSON.stringify([state, pending.map((operation) => numbers.get(operation))]);
    if (choices.length > 1 && deadEnds.size > 0 && (deadEnds.get(describe()) ?? Number.NaN) <= nowMs) return false;
    for (const { operation, next, atMs } of choices)
      if (search(next, withoutOperation(pending, operation), atMs)) return true;
    if (choices.length > 1) deadEnds.set(describe(), nowMs);
    const progress = furthest ? urgent.endMs - furthest.urgent.endMs || furthest.count - pending.length : 1;
    if (progress > 0) furthest = { urgent, state, count: pending.length };
    return false;
  };
  if (search(model.initial, operations, 0)) return undefined;
  const operation = JSON.stringify({ ...furthest?.urgent, follows: undefined });
  return `${operation}\nis impossible in the model's state ${JSON.stringify(furthest?.state)}`;
};

/** A result that is unknown would also fit a later state, in which the call may have an effect. */
const isOnlyObservation = ({ result, sender, startMs }: Operation<unknown>): boolean =>
  result !== undefined && (sender === undefined || startMs === 0);

const findEligible = <Call>(pending: readonly Operation<Call>[]): readonly Operation<Call>[] => {
  const blockedSenders = new Set<string | undefined>();
  return pending.filter(({ sender, isOptional, follows }) => {
    const isBlocked = blockedSenders.has(sender) || (follows !== undefined && pending.includes(follows));
    if (sender !== undefined && !isOptional) blockedSenders.add(sender);
    return !isBlocked;
  });
};

/** Removes an operation that has taken effect, and the earlier ones of its sender, which now never will. */
const withoutOperation = <Call>(pending: readonly Operation<Call>[], done: Operation<Call>) => {
  const position = pending.indexOf(done);
  return pending.filter(
    (other, index) =>
      other !== done && !(index < position && done.sender !== undefined && other.sender === done.sender),
  );
};
