/** Runs a nats-server for benchmarks, with the same permissions as in a cluster. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nkeys } from 'nats';
import { natsConfig } from '../../bus/nats/serverConfig.ts';
import { startNatsServer } from '../../cluster/host/servers/natsServer.ts';
import type { RpcMethodTable } from '../../protocol/declaration.ts';
import type { Role } from '../../protocol/roles.ts';
import { createClock } from '../../runtime/clock/clock.ts';

interface ServerOptions {
  readonly cluster: string;
  readonly verbs: RpcMethodTable;
  readonly logins: Readonly<Record<string, Role>>;
  /** Modifies the server configuration. */
  readonly edit?: (config: string) => string;
}

/** Runs a server for the duration of `use`. `seeds` contains the NKey seed of each user. */
export const withServer = async <T>(
  { cluster, verbs, logins, edit = (config) => config }: ServerOptions,
  use: (server: string, seeds: Readonly<Record<string, string>>) => Promise<T>,
): Promise<T> => {
  const directory = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const keys = Object.keys(logins).map((name) => ({ name, pair: nkeys.createUser() }));
  const users = keys.map(({ name, pair }) => ({
    name,
    role: logins[name] ?? 'validator',
    natsKey: pair.getPublicKey(),
  }));
  const config = natsConfig({ cluster, users, storeDirectory: join(directory, 'jetstream'), port: -1, verbs });
  const server = await startNatsServer({ directory, config: edit(config), clock: createClock() });
  const seeds = keys.map(({ name, pair }) => [name, new TextDecoder().decode(pair.getSeed())]);
  try {
    return await use(`127.0.0.1:${server.port}`, Object.fromEntries(seeds));
  } finally {
    await server.stop();
    rmSync(directory, { recursive: true, force: true });
  }
};
