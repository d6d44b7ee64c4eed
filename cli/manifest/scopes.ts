/** Which kinds of target each command applies to. The dispatcher enforces this table, and help and docs show it. */
import type { CommandName } from '../manifest.ts';

export interface Scope {
  /** `all` includes applications. A command with `none` has no target, or takes it as an argument. */
  readonly targets: 'all' | 'cluster' | 'none';
  /** Whether the command also works in a node's directory, which lacks the operator's key. */
  readonly acceptsNode?: true;
  /** Whether the command succeeds if no cluster is running. */
  readonly isClusterOptional?: true;
  /** Whether `--nats` could be mistaken for selecting what the command lists or starts. */
  readonly refusesServer?: true;
  /** What to do instead, for an application. */
  readonly advice?: string;
}

const all: Scope = { targets: 'all' };
const cluster: Scope = { targets: 'cluster' };
const none: Scope = { targets: 'none' };

export const scopes: Readonly<Record<CommandName, Scope>> = {
  'accept-loss': { ...all, acceptsNode: true },
  backup: { ...cluster, advice: 'to back up its actors, pass its database file or NATS URL with --from' },
  capture: none,
  check: none,
  complete: none,
  completion: none,
  config: { ...cluster, isClusterOptional: true, advice: 'its options are those that it passes to createSystem' },
  conflicts: none,
  'dead-letters': all,
  delivery: { ...cluster, advice: 'select a cluster with --dir, or as a holder, a delivery endpoint with --server' },
  deputies: cluster,
  doctor: { ...all, acceptsNode: true },
  down: { ...cluster, isClusterOptional: true, advice: 'stop it with a signal, or through its process manager' },
  enrol: cluster,
  epoch: cluster,
  explain: all,
  export: all,
  hardware: cluster,
  init: none,
  inspect: all,
  join: none,
  keys: { ...cluster, acceptsNode: true, advice: 'to list its keyed actors, run: isochron ps --keyed NAME' },
  kill: all,
  lane: all,
  ledger: cluster,
  logs: {
    ...cluster,
    advice: 'it writes its own log, by default to stderr; to follow an actor, run: isochron tail ID',
  },
  ls: { ...none, refusesServer: true },
  mat: cluster,
  membership: cluster,
  migrate: none,
  move: cluster,
  node: none,
  pilots: cluster,
  ps: all,
  rebuild: cluster,
  replace: cluster,
  replay: none,
  replicate: none,
  restart: all,
  restore: none,
  send: all,
  servers: { ...cluster, advice: 'to check its storage, run: isochron doctor' },
  sim: none,
  start: all,
  status: { ...all, acceptsNode: true },
  stop: all,
  tail: all,
  top: all,
  tour: { ...none, refusesServer: true },
  tree: all,
  up: { ...none, refusesServer: true },
  update: none,
  upgrade: { ...cluster, advice: 'to move its stored actors to the current layout, see: isochron migrate --help' },
  version: none,
  viz: all,
};

/** Returns a sentence for help and docs, or undefined for a command without a target. */
export const scopeText = (name: CommandName): string | undefined => {
  const { targets, acceptsNode } = scopes[name];
  if (targets === 'none') return undefined;
  const kinds = targets === 'all' ? 'clusters and applications' : 'clusters, but not to applications';
  return `Applies to ${kinds}.${acceptsNode ? " It also works in a node's directory." : ''}`;
};
