/** Checks that the files in deploy/ use existing metrics and commands, and that Prometheus accepts the rules. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { parseCommandLine } from '../../cli/commandLine.ts';
import { promtool } from '../support/cluster/alertRules.ts';

const folder = fileURLToPath(new URL('../../deploy/', import.meta.url));
const read = (name: string): string => readFileSync(`${folder}${name}`, 'utf8');
const known = new Set(
  readFileSync(new URL('../../docs/metrics.md', import.meta.url), 'utf8').match(/(?<=^\| `)\w+(?=`)/gm) ?? [],
);

it.each(['alerts.yaml', 'alerts.test.yaml', 'dashboard.json'])('%s uses only metrics that exist', (name) => {
  const asked = read(name).match(/\bisochron_\w+/g) ?? [];
  expect(asked.length).toBeGreaterThan(3);
  expect(asked.filter((metric) => !known.has(metric.replace(/_(sum|count|bucket)$/, '')))).toEqual([]);
});

/** Expands a variable such as `${HEALTH_PORT:-9464}` to its default value. */
const asByDefault = (word: string): string => word.replace(/^\$\{\w+:-(.*)\}$/, '$1');

it('the units and containers run valid commands', () => {
  const units = readdirSync(folder).filter((name) => name.endsWith('.service'));
  const ofUnits = units.map((name) => /^ExecStart=\/usr\/bin\/env isochron (.*)$/m.exec(read(name))?.[1]?.split(' '));
  const { services } = parse(read('compose.yaml'), { merge: true }) as {
    services: Record<string, { command: string[]; restart: string; init: boolean }>;
  };
  const image = /^CMD (\[.*\])$/m.exec(read('Containerfile'))?.[1];
  const commands = [
    ...ofUnits,
    ...Object.values(services).map(({ command }) => command.map(asByDefault)),
    JSON.parse(image ?? ''),
  ];
  expect(commands).toHaveLength(5);
  for (const words of commands) expect(parseCommandLine(words).request).toHaveProperty('args');
  for (const { restart, init } of Object.values(services)) expect([restart, init]).toEqual(['always', true]);
  for (const name of units) expect(read(name)).toMatch(/^Restart=always$/m);
});

it('the alerts fire when they should', { tags: ['slow', 'promtool'] }, () => {
  for (const args of [
    ['check', 'rules', 'alerts.yaml'],
    ['test', 'rules', 'alerts.test.yaml'],
  ]) {
    const { status, stdout, stderr } = spawnSync(promtool, args, { cwd: folder, encoding: 'utf8' });
    expect([status, status === 0 ? '' : stdout + stderr]).toEqual([0, '']);
  }
});

it('the image is built from the sources, and never from a cluster directory', () => {
  const rules: readonly string[] = read('Containerfile.dockerignore').match(/^[^#\n].*/gm) ?? [];
  const { include } = JSON.parse(read('../tsconfig.json')) as { include: string[] };
  const { files } = JSON.parse(read('../package.json')) as { files: string[] };
  const neededEntries = [...include, ...files]
    .map((path) => path.split('/')[0])
    .filter((entry) => !entry?.endsWith('dist'));
  expect(rules[0]).toBe('*');
  expect(neededEntries.filter((entry) => !rules.includes(`!${entry}`))).toEqual([]);
  expect(rules).toEqual(expect.arrayContaining(['**/keys', '**/admin-bundle.txt']));
});

it.each(['isochron@.service', 'isochron-cluster@.service'])('%s permits what the manual describes', (name) => {
  const setting = (key: string) => new RegExp(`^${key}=(.*)$`, 'm').exec(read(name))?.[1];
  expect(setting('ProtectSystem'), 'a folder in /srv is writable').toBe('full');
  expect(setting('UMask'), 'synced files get ordinary permissions').toBeUndefined();
  expect(setting('StateDirectoryMode'), 'the keys stay private').toBe('0700');
  expect(setting('OOMPolicy'), 'a node outlives an isolated actor').toBe('continue');
  expect(setting('ExecStartPre'), 'a restored file is readable').toContain('chown --no-dereference');
});

it.each(['compose.yaml', 'nats.compose.yaml'])('the log of every container in %s rotates', (name) => {
  const services = Object.values(parse(read(name), { merge: true }).services);
  expect(services).not.toEqual([]);
  for (const service of services) expect(service).toHaveProperty(['logging', 'options', 'max-size']);
});

it('the image has a numeric user other than root', () => {
  expect(read('Containerfile').match(/^USER .*/gm)).toEqual(['USER 1000:1000']);
});

it("the image's health check passes only if /livez returns 200, and starts no Node.js", async () => {
  const [program, ...args] = JSON.parse(/^ +CMD (\[.*\])$/m.exec(read('Containerfile'))?.[1] ?? '');
  expect([program, ...args].join(' ')).not.toContain('node');
  let status: number | undefined;
  const server = createServer(({ url }, response) =>
    status === undefined ? response.destroy() : response.writeHead(url === '/livez' ? status : 404).end('text'),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const env = { PATH: process.env.PATH, HEALTH_PORT: String((server.address() as AddressInfo).port) };
  const exitCodes: unknown[] = [];
  for (status of [200, 503, undefined, 200])
    exitCodes.push((await once(spawn(program, args, { env, stdio: 'ignore' }), 'exit'))[0]);
  server.close();
  expect(exitCodes).toEqual([0, 1, 1, 0]);
});
