/**
 * Supports a cluster whose only NATS server runs from `nats.conf` without `up`. It checks that the server permits this
 * version's requests, and makes it reload the file.
 */
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import type { Bus } from '../../bus/bus.ts';
import { BusDeniedError } from '../../bus/errors.ts';
import type { RpcMethodSpec } from '../../protocol/declaration.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { verbs } from '../../protocol/verbs.ts';
import { sendSignal } from '../../runtime/isolation/childProcess.ts';
import type { Clock } from '../../timing/clock.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { type ClusterFiles, clusterPaths } from '../files/clusterFiles.ts';
import { prepareSingleServerFiles } from '../files/membershipFiles.ts';
import { writeFilesAtomic } from '../files/write.ts';

type Requester = Pick<Bus, 'ask'>;

const probeTimeoutMs = 2_000;

const operatorMethods = Object.entries<RpcMethodSpec>(verbs).flatMap(([verb, { askedBy }]) =>
  askedBy.includes('operator') ? [verb] : [],
);

/**
 * Returns the RPC methods that the server denies to operators because its permissions come from an older version.
 * Probing has no side effects, because the requests are addressed to `operator`, which serves no methods.
 */
export const findDeniedMethods = async (
  bus: Requester,
  methods: readonly string[] = operatorMethods,
): Promise<readonly string[]> => {
  const isForbidden = await Promise.all(
    methods.map((verb) =>
      bus.ask('operator', verb, {}, { timeoutMs: probeTimeoutMs }).then(
        () => false,
        (error: unknown) => error instanceof BusDeniedError,
      ),
    ),
  );
  return methods.filter((_, index) => isForbidden[index]);
};

/** Makes the server reload `nats.conf` if it runs on this machine. Returns false if it cannot be found. */
export const reloadSingleServer = (dir: string): boolean => {
  const pid = findServerPid(clusterPaths(dir).natsConf);
  return pid !== undefined && sendSignal(pid, 'SIGHUP');
};

/** Finds the PID of the nats-server that uses this configuration file. It works only on Linux. */
const findServerPid = (configFile: string): number | undefined =>
  listPids().find((pid) => {
    try {
      const [executable = '', ...args] = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
      const file = basename(executable).startsWith('nats-server') ? configPathFromArgs(args) : undefined;
      return (
        file !== undefined && realpathSync(resolve(readlinkSync(`/proc/${pid}/cwd`), file)) === realpathSync(configFile)
      );
    } catch {
      // The process has exited, belongs to another user, or its file is gone.
      return false;
    }
  });

const listPids = (): readonly number[] => {
  try {
    return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? [Number(name)] : []));
  } catch {
    // Only Linux has /proc.
    return [];
  }
};

/** Extracts the file from `-c file`, `--config file` or `--config=file`. */
const configPathFromArgs = (args: readonly string[]): string | undefined => {
  const index = args.findIndex((arg) => /^--?c(?:onfig)?(?:=|$)/.test(arg));
  return args[index]?.includes('=') ? args[index].replace(/^[^=]*=/, '') : args[index + 1];
};

const reloadTimeoutMs = 3_000;
const pollIntervalMs = 100;

/** Rewrites `nats.conf` for these members and reloads the server. Returns false if any method is still forbidden. */
export const renewPermissions = async (
  { bus, clock }: { readonly bus: Requester; readonly clock: Clock },
  files: ClusterFiles,
  snapshot: Snapshot,
): Promise<boolean> => {
  const pendingFiles = prepareSingleServerFiles(files, snapshot);
  if (pendingFiles.length === 0) return false;
  writeFilesAtomic(files.dir, pendingFiles);
  if (!reloadSingleServer(files.dir)) return false;
  const isReloaded = async (): Promise<boolean> => (await findDeniedMethods(bus)).length === 0;
  return (await pollUntil(clock, isReloaded, { intervalMs: pollIntervalMs, timeoutMs: reloadTimeoutMs })) === true;
};

/** The server's outdated permissions prevent a change from reaching the nodes. */
export class ServerOutdatedError extends IsochronError {
  /** @param remedy the command line that fixes it */
  constructor(remedy: string) {
    const reason =
      'the nats-server still uses permissions from an earlier version, which would block the change from reaching the nodes';
    super('SERVER_OUTDATED', 409, `${reason}; nothing has changed. Fix this first with: ${remedy}`);
  }
}
