/**
 * Compatibility shim. In version 0.1, applications received the World of a cluster node, so released code may still
 * read node-only fields such as `identity.mac`. The runtime itself reads none of them.
 */
import type { DatagramTransport } from '../../bus/udp.ts';
import type { DeriveKeys } from '../../protocol/identity/featureKeys.ts';
import { generateMac } from '../../protocol/identity/identity.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { createLabPreset } from '../../protocol/presets.ts';
import type { Role } from '../../protocol/roles.ts';
import type { Backups } from '../../storage/sqlite/backups.ts';
import type { OpenTables } from '../../storage/store.ts';
import type { Identity, Random, World } from './world.ts';

interface LegacyIdentity {
  /** @deprecated Only cluster nodes have a role. */
  readonly role: Role;
  /** @deprecated Only cluster nodes have a MAC address. */
  readonly mac: Uint8Array;
  /** @deprecated Only validators have a rank. */
  readonly rank: number | undefined;
  /** @deprecated Only validators have a key share. */
  groupShare(): Uint8Array | undefined;
}

interface LegacyConfig {
  readonly parameters: Parameters;
  readonly startedAtMs: number;
  readonly genesisMs: number;
  readonly systemKey: string;
  readonly membership: unknown;
  readonly hardware?: { readonly source: string; readonly peer?: string | undefined } | undefined;
}

export interface LegacyFields {
  /** This process's name, cluster and keys. */
  readonly identity: Identity & LegacyIdentity;
  /** @deprecated Only cluster nodes have a configuration. */
  readonly config: LegacyConfig;
  /** @deprecated Set on cluster nodes only. */
  readonly openTables?: OpenTables | undefined;
  /** @deprecated Set on cluster nodes only. */
  readonly backups?: Backups | undefined;
  /** @deprecated The UDP transport. Set on cluster nodes only. */
  readonly air?: DatagramTransport | undefined;
  /** @deprecated Set on cluster nodes only. */
  readonly deriveKeys?: DeriveKeys | undefined;
}

let labParameters: Parameters | undefined;

/**
 * Creates a World and adds placeholder values for the deprecated fields. The MAC address is built only if it is read,
 * but its bytes are always drawn first, so that a seed yields the same random sequence as in versions 0.1 to 0.4.
 */
export const withLegacyFields = (random: Random, create: () => World): World & LegacyFields => {
  const macBytes = random.bytes(6);
  const world = create();
  let mac: Uint8Array | undefined;
  return {
    ...world,
    identity: {
      ...world.identity,
      role: 'validator',
      rank: 1,
      groupShare: () => undefined,
      get mac() {
        mac ??= generateMac(() => macBytes);
        return mac;
      },
    },
    config: {
      get parameters() {
        labParameters ??= createLabPreset();
        return labParameters;
      },
      startedAtMs: world.clock.elapsed(),
      genesisMs: 0,
      systemKey: '',
      membership: null,
    },
  };
};
