/**
 * Packs both packages and checks them as users receive them: publint checks the manifests, arethetypeswrong checks
 * that the types resolve, and this script checks the source maps and the links between the documents. It needs an
 * up-to-date `dist/`.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import { typesVersionsFor } from './typesVersions.mjs';
import { installValidators } from './validators/install.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const temporaryDir = mkdtempSync(join(tmpdir(), 'isochron-packages-'));

const listFiles = (folder, extension) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter(
    (path) => path.endsWith(extension) && !path.includes('node_modules'),
  );

const manifestProblems = async (folder) => {
  const { messages, pkg } = await publint({ pkgDir: folder, pack: false, level: 'warning' });
  return messages.map((message) => `publint: ${formatMessage(message, pkg)}`);
};

/** arethetypeswrong notices a missing subpath, but not one that leads to the types of another entry point. */
const typesVersionsProblems = (folder) => {
  const { exports, typesVersions } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const expected = typesVersionsFor(exports);
  return isDeepStrictEqual(typesVersions, expected)
    ? []
    : [`typesVersions does not match exports; set it to ${JSON.stringify(expected)}`];
};

const typeProblems = (archive) => {
  const attw = join(installValidators(), 'node_modules/@arethetypeswrong/cli/dist/index.js');
  // The types must resolve in every mode. The packages contain only ES modules, which all supported Node versions can
  // `require`.
  const options = ['--ignore-rules', 'cjs-resolves-to-esm', '--no-definitely-typed', '--format', 'ascii'];
  const { status, stdout, stderr } = spawnSync(process.execPath, [attw, archive, ...options], { encoding: 'utf8' });
  return status === 0 ? [] : [`arethetypeswrong:\n${stdout}${stderr}`];
};

const missingTargets = (folder, extension, referencePattern) =>
  listFiles(folder, extension).flatMap((path) =>
    [...readFileSync(join(folder, path), 'utf8').matchAll(referencePattern)]
      .filter(([, target]) => !existsSync(join(folder, dirname(path), target)))
      .map(([, target]) => `${path} refers to ${target}, which is not in the package`),
  );

const checkArchive = async (archive) => {
  const unpackedDir = mkdtempSync(join(temporaryDir, 'unpacked-'));
  execFileSync('tar', ['xzf', archive, '-C', unpackedDir]);
  const folder = join(unpackedDir, 'package');
  return [
    ...(existsSync(join(folder, 'README.md')) ? [] : ['it has no README.md']),
    ...(listFiles(folder, '.js.map').length > 0 ? [] : ['it has no source maps']),
    ...missingTargets(folder, '.js', /^\/\/# sourceMappingURL=(\S+)$/gm),
    ...missingTargets(folder, '.md', /\]\(([^\s):#]+)(?:#[^\s)]*)?\)/g),
    ...(await manifestProblems(folder)),
    ...typesVersionsProblems(folder),
    ...typeProblems(archive),
  ];
};

try {
  execFileSync(process.execPath, ['scripts/package.mjs', temporaryDir], { cwd: root, stdio: 'pipe' });
  for (const archive of listFiles(temporaryDir, '.tgz')) {
    const problems = await checkArchive(join(temporaryDir, archive));
    for (const problem of problems) process.stderr.write(`${basename(archive)}: ${problem}\n`);
    if (problems.length > 0) process.exitCode = 1;
    else process.stdout.write(`${basename(archive)} passes publint and arethetypeswrong\n`);
  }
} finally {
  rmSync(temporaryDir, { recursive: true, force: true });
}
