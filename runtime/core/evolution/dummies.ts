/**
 * Stand-in arguments for probing an application's pure functions, such as a machine's context factory, when the real
 * input is not available. Calling such a function shows what it returns, whatever a bundler has done to its source.
 */

/** Every property of a dummy exists, so a loop over it might never end without this limit. */
const readsMax = 10_000;

/** Returns a function that counts one read of a dummy, and throws once there are too many. */
export const createReadLimit = (): (() => void) => {
  let readCount = 0;
  return () => {
    if (++readCount > readsMax) throw new RangeError('the function does not end');
  };
};

interface DummyListener {
  readonly onRead?: () => void;
  /** Called when the function lists the dummy's fields, as a spread does. */
  readonly onSpread?: () => void;
}

/** Returns a value on which every property read and every call succeeds. */
export const createDummy = ({ onRead, onSpread }: DummyListener = {}): unknown => {
  const countRead = createReadLimit();
  const get = (_: unknown, name: string | symbol): unknown => {
    countRead();
    onRead?.();
    if (name === Symbol.toPrimitive) return () => 1;
    if (name === Symbol.iterator) return () => [].values();
    return typeof name === 'symbol' || name === 'then' ? undefined : dummy;
  };
  const ownKeys = (): string[] => {
    onSpread?.();
    return [];
  };
  const dummy: unknown = new Proxy(() => {}, { get, ownKeys, apply: () => dummy });
  return dummy;
};
