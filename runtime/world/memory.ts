/**
 * In-memory values that the actors of one node share. They survive actor crashes but not a process restart; use the
 * store for that.
 */
import { IsochronError } from '../../protocol/errors.ts';

/** An actor in a thread or process tried to access a value that only inline actors can share. */
class MemoryApartError extends IsochronError {
  constructor(name: string) {
    const advice = 'publish it as a fact, or run the actor inline';
    super(
      'MEMORY_APART',
      500,
      `'${name}' is in the node's shared memory, which a thread or process cannot access: ${advice}`,
      {
        details: { name },
      },
    );
  }
}

/** The shared values of one node, or the private copies of one isolated actor. */
export class MemoStore {
  readonly #values = new Map<string, unknown>();
  readonly #isIsolated: boolean;

  constructor({ isIsolated = false } = {}) {
    this.#isIsolated = isIsolated;
  }

  /**
   * Returns the map of shared values. `isCopied` says whether an isolated actor may use a private copy of `name`.
   * @throws MemoryApartError if the actor is isolated and `isCopied` is false
   */
  for(name: string, isCopied: boolean): Map<string, unknown> {
    if (this.#isIsolated && !isCopied) throw new MemoryApartError(name);
    return this.#values;
  }
}

type WithMemoStore = { readonly memory: MemoStore };

/** A lazily initialised value that the actors of a node share. Declare it once with `memo`. */
export interface Memo<World, T> {
  /**
   * Returns the value, computing it on first use.
   * @throws MemoryApartError
   */
  of(world: World & WithMemoStore): T;
  /**
   * Replaces the value.
   * @throws MemoryApartError
   */
  set(world: WithMemoStore, value: T): void;
}

export interface MemoOptions {
  /**
   * Whether an isolated actor may compute its own copy of the value. This is safe if every actor would compute the same
   * result. Otherwise isolated actors cannot access the value, because their copies would diverge from the node's.
   */
  readonly isCopied?: boolean;
}

/** Declares a value that the actors of a node share under `name`. `createValue` computes it on first use. */
export const memo = <World, T>(
  name: string,
  createValue: (world: World) => T,
  { isCopied = false }: MemoOptions = {},
): Memo<World, T> => ({
  of: (world) => {
    const values = world.memory.for(name, isCopied);
    if (!values.has(name)) values.set(name, createValue(world));
    return values.get(name) as T;
  },
  set: ({ memory }, value) => void memory.for(name, isCopied).set(name, value),
});
