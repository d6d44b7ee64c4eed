/** The list of all commands, from which the parser, help, docs/cli.md and shell completion are generated. */

import { clusterCommands } from './manifest/cluster.ts';
import { controlCommands } from './manifest/control.ts';
import { deliveryCommand } from './manifest/delivery.ts';
import { folderCommands } from './manifest/folders.ts';
import { type CommandGroup, commandGroups } from './manifest/groups.ts';
import { laneCommand } from './manifest/lanes.ts';
import { maintenanceCommands } from './manifest/maintenance.ts';
import { membershipCommands } from './manifest/membership.ts';
import { monitoringCommands } from './manifest/monitoring.ts';
import type { CommandSpec } from './manifest/spec.ts';
import { toolCommands } from './manifest/tools.ts';
import { tourCommand } from './tour/manifest.ts';

const allCommands = [
  ...clusterCommands,
  tourCommand,
  ...maintenanceCommands,
  ...monitoringCommands,
  ...controlCommands,
  laneCommand,
  ...membershipCommands,
  deliveryCommand,
  ...folderCommands,
  ...toolCommands,
];

/** The declaration of any command, with the literal types from which `Arguments` is inferred. */
export type DeclaredCommand = (typeof allCommands)[number];

export type CommandName = DeclaredCommand['name'];

export interface ManifestEntry extends CommandSpec {
  readonly name: CommandName;
  readonly group: CommandGroup;
}

export const manifest: readonly ManifestEntry[] = (Object.keys(commandGroups) as CommandGroup[]).flatMap((group) =>
  commandGroups[group].flatMap((name) =>
    allCommands.filter((spec) => spec.name === name).map((spec) => ({ ...spec, group })),
  ),
);
if (manifest.length !== allCommands.length) throw new Error('a command has no group in cli/manifest/groups.ts');

export const specOf = (name: CommandName): ManifestEntry => {
  const spec = manifest.find((command) => command.name === name);
  if (spec === undefined) throw new Error(`the manifest has no command ${name}`);
  return spec;
};
