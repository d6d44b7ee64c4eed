/** Sets up a plain nats-server and folders for the CLI tests in one file. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll } from 'vitest';
import { createSharedCli } from '../cli.ts';
import { startJetStream } from '../servers/jetStreamServer.ts';

/** Returns a function that gives the path of a folder below `root`, creating it if necessary. */
export const foldersIn =
  (root: string) =>
  (name: string): string => {
    const folder = join(root, name);
    mkdirSync(folder, { recursive: true });
    return folder;
  };

/** @param storeMb the server's storage limit */
export const replicatedFolders = async (storeMb?: number) => {
  const cli = createSharedCli();
  const server = await startJetStream(join(cli.root, 'nats'), storeMb);
  afterAll(() => server.down());
  return { cli, server, folderOf: foldersIn(cli.root) };
};
