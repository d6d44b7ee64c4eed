/**
 * Keeps a deployment from starting on a nats-server that can lose acknowledged writes. A server that already has a store
 * starts regardless, because a refusal would strand the cluster's devices. Its validator fails a health check instead.
 */
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { isLoopback } from '../../../bus/nats/servers.ts';
import { productionWarning } from '../../../bus/nats/versions.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { Env } from '../../../runtime/base/userDirectories.ts';
import { hostAndPort } from '../../files/servers/addresses.ts';
import { findNatsServer, readNatsServerVersion, upgradeAdvice } from '../../install/findNatsServer.ts';

/** The store of a server that has joined later has a rank appended to its name. */
const hasStore = (store: string): boolean =>
  existsSync(dirname(store)) && readdirSync(dirname(store)).some((name) => name.startsWith(basename(store)));

/** @throws IsochronError with the code `NATS_SERVER_UNSAFE`; the errors of `findNatsServer` */
export const assertMayCreateStore = (url: string, store: string | undefined, env: Env = process.env): void => {
  if (store === undefined || isLoopback(hostAndPort(url).host) || hasStore(store)) return;
  const binary = findNatsServer(env);
  const version = readNatsServerVersion(binary);
  // A binary that reports no version fails at its start, with a better message.
  const problem = version && productionWarning(version);
  if (!problem) return;
  const message = `no store was created for ${url}, because ${problem}. On this machine, ${upgradeAdvice(env, binary)}`;
  throw new IsochronError('NATS_SERVER_UNSAFE', 503, message, { details: { binary, version } });
};
