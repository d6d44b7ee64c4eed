import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { checkSourceModule, loadApplication } from '../../../cluster/files/modules.ts';
import { openNodeSource } from '../../../hardware/nodeSource.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const device = { name: 'device-1', role: 'device', mac: new Uint8Array(6) } as const;

const writeModule = (code: string) => {
  const dir = temporaryDirectory();
  const file = join(dir, 'module.mjs');
  writeFileSync(file, code);
  return { dir, file, configFile: join(dir, 'isochron.json') };
};

test.each([
  ['throw new Error("no licence")', 'cannot be loaded: no licence'],
  ['export const actors = []', 'exports the function children'],
  ['export const children = async () => []', 'must return a list'],
  ['export const children = () => [{}]', 'must be created with actor()'],
  [
    'export const children = () => [{ kind: "program", definition: { name: "epoch" }, options: {} }]',
    "built-in name 'epoch'",
  ],
])('the actors module `%s` is rejected with its setting and the cause', async (code, cause) => {
  const { configFile } = writeModule(code);
  const loading = loadApplication(configFile, 'module.mjs', device);
  await expect(loading).rejects.toThrow(`${configFile}: actors: `);
  await expect(loading).rejects.toThrow(cause);
});

test('an actors module in a project with another installation is rejected', async () => {
  const { configFile, dir } = writeModule('export const children = () => []');
  mkdirSync(join(dir, 'node_modules/isochron'), { recursive: true });
  writeFileSync(join(dir, 'node_modules/isochron/package.json'), '{}');
  await expect(loadApplication(configFile, 'module.mjs', device)).rejects.toThrow('another installation');
});

const openSource = (file: string) =>
  openNodeSource(file, { clock: createVirtualClock() }, new AbortController().signal);

test('a module supplies a radio source, whose errors count as a lost radio', async () => {
  const { configFile, file } = writeModule(
    'export const openSource = () => ({ format: "array", counts: { damaged: {} }, async *frames() { yield { channel: 6 }; throw new Error("unplugged") }, close() {} })',
  );
  await checkSourceModule(configFile, 'module.mjs');
  const frames = (await openSource(file)).frames(new AbortController().signal)[Symbol.asyncIterator]();
  expect((await frames.next()).value).toEqual({ channel: 6 });
  await expect(frames.next()).rejects.toMatchObject({ code: 'SOURCE_ENDED', message: `${file}: unplugged` });
});

test('a missing radio module and an invalid source are explained', async () => {
  const { configFile, file } = writeModule('export const openSource = () => ({})');
  await expect(checkSourceModule(configFile, 'other.mjs')).rejects.toThrow('hardware.source: expected an ES module');
  await expect(openSource(file)).rejects.toThrow('must return a CsiSource');
});
