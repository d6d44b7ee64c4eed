/**
 * Ed25519 group and scalar arithmetic from libsodium's WebAssembly build, with which signing is over ten times as fast
 * as with noble. It must be libsodium 1.0.21 or later, because earlier versions accept some points outside the
 * prime-order subgroup (CVE-2025-69277).
 */
import type sodium from 'libsodium-wrappers-sumo';

export type Sodium = typeof sodium;

let loadedSodium: Sodium | undefined;

/**
 * Loads libsodium lazily, because only validators that sign together need it. The result is cached because an import
 * takes real time, which would make simulations non-deterministic.
 */
export const loadSodium = async (): Promise<Sodium> => {
  if (loadedSodium !== undefined) return loadedSodium;
  const { default: library } = await import('libsodium-wrappers-sumo');
  await library.ready;
  loadedSodium = library;
  return library;
};
