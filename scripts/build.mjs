/**
 * Builds `dist/`: tsc writes the declarations while rolldown bundles the code. This script is plain
 * JavaScript because it runs before anything has been built. `prepare`, `start` and `test` all call it, and it does
 * nothing if `dist/` is up to date.
 */
import { createHash } from 'node:crypto';
import {
  accessSync,
  chmodSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { writeDeclarations } from './declarations.mjs';
import { requireEntries } from './requireEntries.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const dist = join(root, 'dist');
const tsc = join(root, 'node_modules', 'typescript-7', 'bin', 'tsc');

if (!existsSync(tsc)) {
  // An installation without development packages (`npm ci --omit=dev`) has no compiler and uses the existing dist/.
  if (existsSync(join(dist, 'cli', 'main.js'))) process.exit(0);
  const isProduction = process.env.NODE_ENV === 'production';
  const reason = isProduction ? 'npm omitted the compiler because NODE_ENV is production' : 'the compiler is missing';
  fail(`${reason}: run \`npm ci --include=dev\``);
}
const stampFile = join(dist, '.built');
let newestSourceMs = 0;
const digest = hashSources();
if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === digest) {
  // `npm ci` deletes the link, so it is restored even if nothing needs building.
  linkBin();
  dateOutputs();
  process.exit(0);
}
try {
  rmSync(stampFile, { force: true });
  mkdirSync(dist, { recursive: true });
  accessSync(dist, constants.W_OK);
} catch ({ message }) {
  fail(`the sources have changed since the last build, but this user cannot write to dist/: ${message}`);
}
const pendingDeclarations = writeDeclarations(root, tsc).catch(({ message }) => fail(message));
const { bundle, withSlashes } = await import('./bundle.mjs');
const { webUi } = await import('./webUi.mjs');
const { elk } = await import('./elk.mjs');
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const buildOutputs = await Promise.all([bundle(root), webUi(root), elk(root), requireEntries(exports, 'dist')]);
const files = new Map(
  buildOutputs.flat().map((file) => [withSlashes(file.fileName), 'code' in file ? file.code : file.source]),
);
for (const [path, text] of files) replaceFile(join(dist, path), text);
const declarations = new Set((await pendingDeclarations).map(withSlashes));
removeLeftovers();
const executableMode = 0o755;
const bin = join(dist, 'cli', 'main.js');
chmodSync(bin, executableMode);
linkBin();
writeFileSync(stampFile, digest);
dateOutputs();

/** Hashes all inputs of the build, including the list of installed packages. */
function hashSources() {
  const { include } = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8'));
  const hash = createHash('sha256');
  const hashPath = (path) => {
    const stat = statSync(join(root, path), { throwIfNoEntry: false });
    if (stat?.isDirectory()) {
      for (const name of readdirSync(join(root, path)).sort()) if (name !== 'node_modules') hashPath(join(path, name));
    } else if (stat) {
      hash.update(`${path}\0${stat.size}\0`).update(readFileSync(join(root, path)));
      newestSourceMs = Math.max(newestSourceMs, stat.mtimeMs);
    }
  };
  const settings = ['package.json', 'tsconfig.json', 'tsconfig.types.json', 'node_modules/.package-lock.json'];
  for (const path of [...include, 'visualizer', ...settings]) hashPath(path);
  return hash.digest('hex');
}

/**
 * Gives unchanged outputs a new time, because a thread or process refuses a build that is older than its source. The
 * outputs of another user are left alone.
 */
function dateOutputs() {
  const time = new Date(Math.ceil(newestSourceMs) + 1);
  for (const path of readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.js'))) {
    const { mtimeMs, uid } = statSync(join(dist, path));
    if (mtimeMs < newestSourceMs && uid === (process.getuid?.() ?? uid) && isWritable(dist))
      utimesSync(join(dist, path), time, time);
  }
}

/** @param {string} path */
function isWritable(path) {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    // The checkout is on a read-only file system, or belongs to another user.
    return false;
  }
}

/** Replaces a file atomically, because processes may start during a build. */
function replaceFile(path, text) {
  if (existsSync(path) && readFileSync(path).equals(Buffer.from(text))) return;
  mkdirSync(dirname(path), { recursive: true });
  const temporaryPath = `${path}.${process.pid}`;
  writeFileSync(temporaryPath, text);
  renameSync(temporaryPath, path);
}

/** Deletes outputs whose source no longer exists, so that nothing can import them, and outdated web UI assets. */
function removeLeftovers() {
  for (const path of readdirSync(dist, { recursive: true, encoding: 'utf8' }).map(withSlashes)) {
    const isBuildOutput = /\.d\.ts$|\.js(\.map)?$|^chunks\/|^visualizer\/webUi\/assets\//.test(path);
    if (isBuildOutput && !files.has(path) && !declarations.has(path)) rmSync(join(dist, path));
  }
}

/**
 * Makes `npx isochron` work in this checkout, because npm links only the binaries of dependencies. A correct link is
 * left alone, since the checkout may be owned by root and not writable.
 */
function linkBin() {
  if (process.platform === 'win32') return;
  const link = join(root, 'node_modules', '.bin', 'isochron');
  const target = join('..', '..', 'dist', 'cli', 'main.js');
  if (lstatSync(link, { throwIfNoEntry: false })?.isSymbolicLink() && readlinkSync(link) === target) return;
  mkdirSync(dirname(link), { recursive: true });
  rmSync(link, { force: true });
  symlinkSync(target, link);
}

/** @returns {never} */
function fail(message) {
  process.stderr.write(`build: ${message}\n`);
  process.exit(1);
}
