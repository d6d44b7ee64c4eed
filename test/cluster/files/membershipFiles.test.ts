/** Tests the membership of a stopped cluster, and memberships signed by older versions. */
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { updatedServerFile } from '../../../cluster/files/membershipFiles.ts';
import { decryptKeyShare } from '../../../cluster/files/nodeFiles.ts';
import { createServerFiles } from '../../../cluster/files/servers/serverPlan.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { verifySnapshot } from '../../../protocol/membership/verify.ts';
import { createCli } from '../../support/cli.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { counter } from '../../support/cluster/membership.ts';

const template = sharedCluster({ nats: { url: 'nats://127.0.0.1:1', websocketPort: 2 } });

test('removed nodes are listed separately from the members', async () => {
  const cli = createCli();
  const dir = join(cli.root, 'lab');
  cpSync(template, dir, { recursive: true });
  const call = (...args: readonly string[]) => cli.call('membership', ...args, '--dir', dir);
  expect(await call('remove', 'device-1', '--yes')).toMatchObject({ code: 0 });
  const { nodes } = JSON.parse((await call('status', '--json')).stdout);
  const states = nodes.map(({ name, state }: { readonly name: string; readonly state: string }) => [name, state]);
  expect(states).toEqual([
    ['validator-1', 'silent'],
    ['validator-2', 'silent'],
    ['device-1', 'unconfigured'],
  ]);
  expect((await call('status')).stdout).toMatch(/validator-2 +silent[\s\S]*\nFormer members .*: device-1\n$/);
});

/** Memberships signed by `isochron mat redeal` on the given dates. The first has no route secret. */
const signed: Readonly<Record<string, Signed>> = JSON.parse(
  readFileSync(new URL('../../vectors/memberships.json', import.meta.url), 'utf8'),
);
interface Signed {
  readonly cluster: string;
  readonly systemKey: string;
  readonly kexSecret: string;
  readonly share: string;
  readonly routeSecret: string | null;
  readonly envelope: unknown;
}

test.each(Object.entries(signed))('a validator decrypts its secrets from the membership of %s', (_day, one) => {
  const snapshot = verifySnapshot(one.envelope, { systemKey: one.systemKey, clusterId: one.cluster });
  const own = { name: 'validator-1', kexSecret: one.kexSecret };
  expect(toHex(decryptKeyShare(snapshot, { config: own, kexSecret: own.kexSecret }) ?? new Uint8Array())).toBe(
    one.share,
  );
  const logins = { host: '', operator: '', viewer: '' };
  const [file] = createServerFiles([{ url: 'nats://127.0.0.1:1', websocketPort: 2, routePort: 3 }], logins, counter());
  expect(updatedServerFile(file!, snapshot, own).routes.secret).toBe(one.routeSecret ?? file!.routes.secret);
});
