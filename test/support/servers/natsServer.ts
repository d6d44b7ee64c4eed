/** Runs a real nats-server for a test, with its own ports and directory, and credentials for every role. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ServerConfig, ServerUser } from '../../../bus/nats/serverConfig.ts';
import { type ManagedServer, startNatsServer } from '../../../cluster/host/servers/natsServer.ts';
import { findNatsServer } from '../../../cluster/install/findNatsServer.ts';
import { createClock } from '../../../index.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import type { Role } from '../../../protocol/roles.ts';

export interface TestLogin extends ServerUser {
  readonly seed: string;
  /** The seed of the JetStream credentials. */
  readonly storeSeed: string;
}

export const login = (name: string, role: Role): TestLogin => {
  const key = generateNkey(randomBytes);
  const storeKey = generateNkey(randomBytes);
  const store = role === 'validator' || role === 'host' ? { storeKey: storeKey.publicKey } : {};
  return { name, role, natsKey: key.publicKey, seed: key.seed, ...store, storeSeed: storeKey.seed };
};

export interface TestServer {
  readonly url: string;
  readonly server: ManagedServer;
  readonly logins: readonly TestLogin[];
  /** Returns the seed of the user called `name`. */
  seed(name: string): string;
  /** Stops the server. `up` restarts it on the same ports. */
  down(): Promise<void>;
  up(changes?: Partial<ServerConfig>): Promise<void>;
  close(): Promise<void>;
}

export const clusterLogins = (): readonly TestLogin[] => [
  login('validator-1', 'validator'),
  login('validator-2', 'validator'),
  login('validator-3', 'validator'),
  login('device-1', 'device'),
  login('device-2', 'device'),
  login('client-1', 'client'),
  login('host', 'host'),
  login('operator', 'operator'),
  login('viewer', 'viewer'),
];

/**
 * Starts a server.
 * @throws Error if nats-server is unavailable, so that the test fails instead of being skipped
 */
export const startTestServer = async (
  config: Partial<ServerConfig> = {},
  logins: readonly TestLogin[] = clusterLogins(),
): Promise<TestServer> => {
  const binary = requireNatsServer();
  const directory = mkdtempSync(join(tmpdir(), 'isochron-nats-'));
  const clock = createClock();
  const start = (changes: Partial<ServerConfig>) =>
    startNatsServer({
      directory,
      clock,
      binary,
      config: { cluster: 'test', users: logins, storeDirectory: join(directory, 'jetstream'), ...config, ...changes },
    });
  let server = await start({ port: -1 });
  const { url, port } = server;
  return {
    url,
    logins,
    get server() {
      return server;
    },
    seed: (name) => {
      const match = logins.find((user) => user.name === name);
      if (match === undefined) throw new Error(`no login ${name}`);
      return match.seed;
    },
    down: () => server.stop(),
    up: async (changes) => {
      server = await start({ ...changes, port });
    },
    close: async () => {
      await server.stop();
      rmSync(directory, { recursive: true, force: true });
    },
  };
};

/**
 * Returns the path of nats-server.
 * @throws Error with a one-line reason if it is not found
 */
export const requireNatsServer = (): string => {
  try {
    return findNatsServer();
  } catch (error) {
    throw new Error(error instanceof IsochronError ? error.message : String(error));
  }
};
