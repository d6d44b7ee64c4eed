/**
 * Runs the real apt against a repository on disk. Its package contains a script that only reports a version, because
 * packing a whole server would take seconds.
 */
// @module-tag slow
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ensureNatsServer } from '../../../cluster/install/ensureNatsServer.ts';
import { findNatsServer } from '../../../cluster/install/findNatsServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const write = (path: string, text: string): void => {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: 0o755 });
};

/** Replaces the mirror's contents with one version of the package. */
const publish = (mirror: string, version: string, script = `echo nats-server: v${version}`): void => {
  rmSync(mirror, { recursive: true, force: true });
  const control = `Package: nats-server\nVersion: ${version}\nArchitecture: all\nMaintainer: test\nDescription: test\n`;
  write(join(mirror, 'source/DEBIAN/control'), control);
  chmodSync(join(mirror, 'source/DEBIAN'), 0o755);
  write(join(mirror, 'source/usr/sbin/nats-server'), `#!/bin/sh\n${script}\n`);
  execFileSync('dpkg-deb', ['-Znone', '--root-owner-group', '--build', 'source', `${version}.deb`], { cwd: mirror });
  const archive = readFileSync(join(mirror, `${version}.deb`));
  const hash = createHash('sha256').update(archive).digest('hex');
  write(join(mirror, 'Packages'), `${control}Filename: ${version}.deb\nSize: ${archive.length}\nSHA256: ${hash}\n`);
};

/** Creates a machine without nats-server. Its apt has empty lists, and hooks like those of a container image. */
const createMachine = () => {
  const root = temporaryDirectory();
  const mirror = join(root, 'mirror');
  const system = join(root, 'system');
  const bin = join(root, 'bin');
  const sources = join(system, 'etc/apt/sources.list');
  publish(mirror, '2.9.10');
  write(sources, `deb [trusted=yes] copy:${mirror} ./\n`);
  const hooks = ['Pre-Invoke', 'Post-Invoke', 'Post-Invoke-Success'];
  write(
    join(system, 'etc/apt/apt.conf.d/hooks'),
    hooks.map((hook) => `APT::Update::${hook} { "touch ${system}/${hook}"; };\n`).join(''),
  );
  write(join(system, 'var/lib/dpkg/status'), '');
  write(join(root, 'apt.conf'), `Dir "${system}";\n`);
  for (const path of [bin, join(system, 'var/lib/apt/lists/partial'), join(system, 'var/cache/apt')])
    mkdirSync(path, { recursive: true });
  for (const name of ['apt-get', 'dpkg-deb']) symlinkSync(join('/usr/bin', name), join(bin, name));
  const env = { PATH: process.env.PATH, HOME: join(root, 'my home'), APT_CONFIG: join(root, 'apt.conf') };
  const cache = join(env.HOME, '.cache/isochron');
  const messages: string[] = [];
  const ensure = (more = {}, signal?: AbortSignal) =>
    ensureNatsServer({ env: { ...env, ...more }, signal, announce: (text) => messages.push(text) }, [bin]);
  return { bin, cache, cached: join(cache, 'bin/nats-server'), ensure, env, messages, mirror, sources, system };
};

const versionOf = (binary: string): string => execFileSync(binary, ['--version'], { encoding: 'utf8' });

describe('with apt', { tags: 'apt' }, () => {
  it('unpacks the server once, despite empty package lists, and leaves the system unchanged', async () => {
    const { cache, cached, ensure, env, messages, system } = createMachine();
    const before = readdirSync(system, { recursive: true });
    expect([await ensure(), await ensure(), findNatsServer(env, [])]).toEqual([cached, cached, cached]);
    expect(messages).toHaveLength(1);
    expect(readdirSync(system, { recursive: true })).toEqual(before);
    expect(readdirSync(cache)).toEqual(['bin']);
  });

  it('gets the current version despite stale lists and a broken source', async () => {
    const { ensure, env, mirror, sources } = createMachine();
    execFileSync('apt-get', ['-o', 'APT::Sandbox::User=root', 'update'], { env, stdio: 'pipe' });
    publish(mirror, '2.9.11');
    appendFileSync(sources, `deb [trusted=yes] copy:${mirror}-absent ./\n`);
    expect(versionOf(await ensure())).toContain('2.9.11');
  });

  it('replaces a damaged binary, even in concurrent runs', async () => {
    const { cached, ensure, env } = createMachine();
    write(cached, '');
    expect(() => findNatsServer(env, [])).toThrow(`${cached} does not run`);
    expect(await Promise.all([ensure(), ensure()])).toEqual([cached, cached]);
    expect(versionOf(cached)).toContain('2.9.10');
  });

  it('removes an interrupted download and those of killed processes, but not a running one', async () => {
    const { cache, ensure } = createMachine();
    for (const name of ['download-killed', 'download-running']) write(join(cache, name, 'part.deb'), '');
    utimesSync(join(cache, 'download-killed'), 0, 0);
    const controller = new AbortController();
    const result = ensure({}, controller.signal);
    controller.abort();
    await expect(result).rejects.toBe(controller.signal.reason);
    expect(readdirSync(cache).sort()).toEqual(['bin', 'download-running']);
  });

  it.each([
    ['an unreachable mirror', /Failed to fetch/, (mirror: string) => rmSync(mirror, { recursive: true })],
    [
      'a release without the package',
      /Unable to locate.*curl/,
      (mirror: string) => write(join(mirror, 'Packages'), ''),
    ],
    ['a corrupt download', /Failed to fetch/, (mirror: string) => appendFileSync(join(mirror, '2.9.10.deb'), 'x')],
    ['a binary that fails', /does not run/, (mirror: string) => publish(mirror, '2.9.10', 'exit 1')],
  ])('reports %s and caches nothing', async (_, reason, damage) => {
    const { cache, ensure, mirror } = createMachine();
    damage(mirror);
    await expect(ensure()).rejects.toMatchObject({
      code: 'NATS_SERVER_MISSING',
      message: expect.stringMatching(reason),
    });
    expect(readdirSync(cache, { recursive: true })).toEqual(['bin']);
  });

  it.each([
    [{ ISOCHRON_NO_INSTALL: '1' }, /ISOCHRON_NO_INSTALL=1.*apt-get install nats-server/],
    [{ NATS_SERVER_BIN: '/absent' }, /NATS_SERVER_BIN/],
    [{ HOME: '/dev/null' }, /choose another directory with XDG_CACHE_HOME/],
  ])('downloads nothing with %j', async (variables, reason) => {
    const { cache, ensure } = createMachine();
    await expect(ensure(variables)).rejects.toThrow(reason);
    expect(existsSync(cache)).toBe(false);
  });

  it('prefers an installed server to the cached one', async () => {
    const { bin, cached, ensure } = createMachine();
    for (const path of [cached, join(bin, 'nats-server')]) write(path, '#!/bin/sh\necho nats-server\n');
    expect(await ensure()).toBe(join(bin, 'nats-server'));
  });
});
