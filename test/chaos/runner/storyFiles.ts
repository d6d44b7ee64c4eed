/** Reads what the cluster directory or a machine of a story has on its disk. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { verifySnapshot } from '../../../protocol/membership/verify.ts';

const readJson = (dir: string, name: string) => JSON.parse(readFileSync(join(dir, name), 'utf8'));

export const membershipIn = (dir: string): Snapshot =>
  verifySnapshot(readJson(dir, 'membership.json'), { systemKey: readJson(dir, 'isochron.json').systemKey });

export const serverUrlsIn = (dir: string): readonly string[] =>
  membershipIn(dir).members.flatMap(({ addresses }) => addresses.flatMap(toServerUrls));

export const routeSecretIn = (dir: string): string => readJson(dir, 'server.json').routes.secret;
