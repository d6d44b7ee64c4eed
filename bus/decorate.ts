/** The base of bus decorators. A bus cannot be copied with the spread syntax, because its methods use private fields. */
import type { Bus } from './bus.ts';

/** Returns a bus that forwards every call to `bus`, except for the methods in `overrides`. */
export const decorateBus = (bus: Bus, overrides: Partial<Bus>): Bus => ({
  node: bus.node,
  cluster: bus.cluster,
  status: () => bus.status(),
  onStatus: (...args) => bus.onStatus(...args),
  say: (...args) => bus.say(...args),
  tell: (...args) => bus.tell(...args),
  ask: (...args) => bus.ask(...args),
  hear: (...args) => bus.hear(...args),
  receive: (...args) => bus.receive(...args),
  answer: (...args) => bus.answer(...args),
  setReady: (...args) => bus.setReady(...args),
  answerOnly: (...args) => bus.answerOnly(...args),
  live: (...args) => bus.live(...args),
  watch: (...args) => bus.watch(...args),
  flush: () => bus.flush(),
  drain: () => bus.drain(),
  ...overrides,
});
