/**
 * Builds the installable packages in the given directory: `isochron-<version>.tgz`, whose path is printed, and
 * `runtime-only/isochron-actors-<version>.tgz`. Unlike `npm pack`, it removes scripts and development dependencies from
 * package.json, so that installing the package causes no warnings or prompts.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { writeRuntimePackage } from './runtimePackage.mjs';

const folder = resolve(process.argv[2] ?? '.');
const temporaryDir = mkdtempSync(join(tmpdir(), 'isochron-package-'));
/** On Windows, `npm` is a batch file, which Node runs only through a shell. */
const shell = process.platform === 'win32';
const pack = (...args) => {
  const quotedArgs = args.map((argument) => (shell ? `"${argument}"` : argument));
  return execFileSync('npm', ['pack', '--ignore-scripts', '--silent', ...quotedArgs], {
    encoding: 'utf8',
    shell,
  }).trim();
};

try {
  const archive = join(temporaryDir, pack('--pack-destination', temporaryDir));
  execFileSync('tar', ['xzf', archive, '-C', temporaryDir]);
  const file = join(temporaryDir, 'package', 'package.json');
  const {
    scripts: _,
    devDependencies: __,
    allowScripts: ___,
    ...publishedManifest
  } = JSON.parse(readFileSync(file, 'utf8'));
  writeFileSync(file, `${JSON.stringify(publishedManifest, null, 2)}\n`);
  process.stdout.write(`${join(folder, pack(join(temporaryDir, 'package'), '--pack-destination', folder))}\n`);
  const runtime = join(temporaryDir, 'runtime');
  await writeRuntimePackage(runtime);
  // A separate directory keeps this package out of the documented `isochron-*.tgz` glob.
  const runtimeOnlyDir = join(folder, 'runtime-only');
  mkdirSync(runtimeOnlyDir, { recursive: true });
  process.stderr.write(`${join(runtimeOnlyDir, pack(runtime, '--pack-destination', runtimeOnlyDir))}\n`);
} finally {
  rmSync(temporaryDir, { recursive: true, force: true });
}
