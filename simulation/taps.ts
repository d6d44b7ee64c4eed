/** Lets invariants see what a simulated node does inside: the keys that it derives, and what it writes and logs. */
import {
  type DeriveKeys,
  deriveFeatureKeys,
  type FeatureKeys,
  type KeyContext,
} from '../protocol/identity/featureKeys.ts';
import type { Log, LogFields, UncheckedLog } from '../runtime/world/world.ts';

export interface NodeTap {
  derived?(keys: FeatureKeys, context: KeyContext): void;
  /** Called for each entry that a node writes, in its encoded form. */
  stored?(node: string, key: string, entry: Uint8Array): void;
  logged?(node: string, fields: LogFields): void;
}

export class NodeTaps {
  readonly #taps: NodeTap[] = [];

  add(tap: NodeTap): void {
    this.#taps.push(tap);
  }

  wrapDerivation(deriveKeys: DeriveKeys = deriveFeatureKeys): DeriveKeys {
    return (linkSecret, bits, context) => {
      const keys = deriveKeys(linkSecret, bits, context);
      for (const tap of this.#taps) tap.derived?.(keys, context);
      return keys;
    };
  }

  reportWrite(node: string, changes: ReadonlyMap<string, Uint8Array | undefined>): void {
    for (const [key, entry] of changes)
      if (entry !== undefined) for (const tap of this.#taps) tap.stored?.(node, key, entry);
  }

  wrapLog(node: string, log: Log): Log {
    const write = (level: keyof UncheckedLog) => (action: string, fields?: LogFields) => {
      if (fields !== undefined) for (const tap of this.#taps) tap.logged?.(node, fields);
      (log as UncheckedLog)[level](action, fields);
    };
    const child = (fields: LogFields): Log => this.wrapLog(node, log.child(fields));
    return { debug: write('debug'), info: write('info'), warn: write('warn'), error: write('error'), child };
  }
}
