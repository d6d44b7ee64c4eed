/** Generated machine definitions whose shapes are hard to draw. */

const range = (length: number): readonly number[] => Array.from({ length }, (_, i) => i);

export const chainMachine = (length: number) => ({
  id: 'chain',
  initial: 'step0',
  states: Object.fromEntries(
    range(length).map((i) => [`step${i}`, i + 1 < length ? { on: { next: `step${i + 1}` } } : {}]),
  ),
});

const nestedLevel = (level: number, depth: number): object => ({
  initial: 'waiting',
  states: {
    waiting: { on: { [`enter.level${level}`]: `level${level}` } },
    [`level${level}`]: {
      on: { [`leave.level${level}`]: 'waiting' },
      ...(level < depth && nestedLevel(level + 1, depth)),
    },
  },
});

export const nestedMachine = (depth: number) => ({ id: 'nested', ...nestedLevel(1, depth) });

/** A workflow in which every state leads on, some skip ahead under a guard, and some go back after a delay. */
export const workflowMachine = (size: number) => ({
  id: 'workflow',
  initial: 'stage0',
  states: Object.fromEntries(
    range(size).map((i) => [
      `stage${i}`,
      {
        on: {
          'review.approved': `stage${(i + 1) % size}`,
          ...(i % 3 === 0 && { 'review.skipped': { guard: 'isTrustedCustomer', target: `stage${(i + 7) % size}` } }),
        },
        ...(i % 5 === 4 && { after: { 60000: `stage${i - 3}` } }),
      },
    ]),
  ),
});

/** A ring in which every state also has `jumps` transitions to distant states, which makes the edges long. */
export const tangledMachine = (size: number, jumps = 1) => ({
  id: 'tangled',
  initial: 's0',
  states: Object.fromEntries(
    range(size).map((i) => [
      `s${i}`,
      {
        on: Object.fromEntries([
          ['next', `s${(i + 1) % size}`],
          ...range(jumps).map((jump) => [`jump${i}.${jump}`, `s${(i * 7 + 3 + 11 * jump) % size}`]),
        ]),
      },
    ]),
  ),
});

const departments = ['Requested', 'Pre Approved', 'Services v1.2', 'Approved', 'Checked In', 'Checked Out'];

const reviewStates = (next: string) => ({
  initial: 'Waiting Room',
  states: {
    'Waiting Room': { on: { assign: 'In Review' }, after: { 60000: 'Escalated' } },
    'In Review': { on: { approve: { guard: 'isComplete', target: next }, query: 'On Hold' } },
    'On Hold': { on: { answer: 'In Review' } },
    Escalated: { on: { assign: 'In Review', decline: '#stage0' } },
  },
});

/** A booking workflow of 66 states on three levels, whose names contain spaces and dots. */
export const bookingMachine = () => ({
  id: 'booking',
  initial: 'Requested',
  context: { guests: range(150).map((i) => ({ name: `Guest ${i}`, email: `guest${i}@example.org` })) },
  states: Object.fromEntries(
    departments.map((name, i) => [
      name,
      {
        id: `stage${i}`,
        initial: 'Staff',
        on: { skip: `#stage${(i + 1) % departments.length}` },
        states: {
          Staff: reviewStates(`#stage${i}.Equipment`),
          Equipment: reviewStates(`#stage${(i + 1) % departments.length}`),
        },
      },
    ]),
  ),
});
