/** The implementation of each command in the manifest. They are loaded lazily, to keep startup fast. */
import type { Arguments, Handler, UntypedArguments } from './arguments.ts';
import type { Context } from './context.ts';
import type { ExitCode } from './exitCodes.ts';
import type { CommandName } from './manifest.ts';

const handlerLoaders: { readonly [Name in CommandName]: () => Promise<Handler<Name>> } = {
  'accept-loss': async () => (await import('./commands/actors/acceptLoss.ts')).run,
  backup: async () => (await import('./commands/cluster/backup.ts')).backup,
  capture: async () => (await import('./commands/capture.ts')).run,
  check: async () => (await import('./commands/actors/check.ts')).run,
  complete: async () => (await import('./commands/completion.ts')).complete,
  completion: async () => (await import('./commands/completion.ts')).run,
  config: async () => (await import('./commands/cluster/config.ts')).run,
  conflicts: async () => (await import('./replication/conflicts.ts')).run,
  'dead-letters': async () => (await import('./commands/actors/deadLetters.ts')).run,
  delivery: async () => (await import('./commands/delivery.ts')).run,
  deputies: async () => (await import('./commands/membership/deputies.ts')).run,
  doctor: async () => (await import('./commands/cluster/doctor.ts')).run,
  down: async () => (await import('./commands/cluster/down.ts')).down,
  enrol: async () => (await import('./commands/membership/enrol.ts')).run,
  epoch: async () => (await import('./commands/cluster/epoch.ts')).run,
  explain: async () => (await import('./commands/actors/explain.ts')).run,
  export: async () => (await import('./commands/actors/export.ts')).run,
  hardware: async () => (await import('./commands/hardware.ts')).run,
  init: async () => (await import('./commands/cluster/init.ts')).run,
  inspect: async () => (await import('./commands/actors/inspect.ts')).run,
  join: async () => (await import('./commands/membership/join.ts')).run,
  keys: async () => (await import('./commands/membership/keys.ts')).run,
  kill: async () => (await import('./commands/actors/control.ts')).kill,
  lane: async () => (await import('./commands/actors/lane.ts')).run,
  ledger: async () => (await import('./commands/ledger.ts')).run,
  logs: async () => (await import('./commands/cluster/logs.ts')).run,
  ls: async () => (await import('./commands/cluster/ls.ts')).ls,
  mat: async () => (await import('./commands/mat.ts')).run,
  membership: async () => (await import('./commands/membership/membership.ts')).run,
  migrate: async () => (await import('./commands/actors/migrate.ts')).run,
  move: async () => (await import('./commands/membership/replace.ts')).moveServer,
  node: async () => {
    (await import('../cluster/host/youngGeneration.ts')).holdYoungGeneration();
    return (await import('./commands/cluster/node.ts')).run;
  },
  pilots: async () => (await import('./commands/pilots.ts')).run,
  ps: async () => (await import('./commands/actors/ps.ts')).ps,
  rebuild: async () => (await import('./commands/membership/rebuild.ts')).rebuildCluster,
  replace: async () => (await import('./commands/membership/replace.ts')).replaceNode,
  replay: async () => (await import('./commands/replay.ts')).run,
  replicate: async () => (await import('./replication/replicate.ts')).run,
  restart: async () => (await import('./commands/actors/control.ts')).restart,
  restore: async () => (await import('./commands/cluster/restore.ts')).restore,
  send: async () => (await import('./commands/actors/send.ts')).run,
  servers: async () => (await import('./commands/cluster/servers.ts')).run,
  sim: async () => (await import('./commands/sim.ts')).run,
  start: async () => (await import('./commands/actors/control.ts')).start,
  status: async () => (await import('./commands/cluster/status.ts')).run,
  stop: async () => (await import('./commands/actors/control.ts')).stop,
  tail: async () => (await import('./commands/actors/tail.ts')).run,
  top: async () => (await import('./commands/actors/top.ts')).top,
  tour: async () => (await import('./tour/tour.ts')).run,
  tree: async () => (await import('./commands/actors/ps.ts')).tree,
  up: async () => (await import('./commands/cluster/up.ts')).run,
  update: async () => (await import('./commands/cluster/update.ts')).run,
  upgrade: async () => (await import('./commands/cluster/upgrade.ts')).run,
  version: async () => (await import('./commands/version.ts')).run,
  viz: async () => (await import('./commands/cluster/viz.ts')).run,
};

/** Loads and runs a command. `args` must have been parsed according to that command's declaration. */
export const runHandler = async <Name extends CommandName>(
  name: Name,
  context: Context,
  args: UntypedArguments,
): Promise<ExitCode | undefined> => {
  const handler: Handler<Name> = await handlerLoaders[name]();
  return handler(context, args as Arguments<Name>);
};
