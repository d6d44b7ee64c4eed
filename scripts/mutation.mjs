/**
 * Runs Stryker on the files in test/mutation/targets.json, each against its own tests, and prints the mutants that no
 * test caught. Arguments select groups, or files by a part of their path.
 */
import { execSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

/** The lowest acceptable percentage of caught mutants, over all selected files. */
const scoreMin = 90;
const root = join(import.meta.dirname, '..');
const toolFolder = join(root, 'scripts/mutation');
const print = (line) => process.stdout.write(`${line}\n`);

/** Installs Stryker from its own lockfile. It uses the project's Vitest, so peer dependencies are left out. */
const installStryker = () => {
  const stamp = join(toolFolder, 'node_modules/.installed');
  const lockfile = readFileSync(join(toolFolder, 'package-lock.json'), 'utf8');
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === lockfile) return;
  const command = 'npm ci --prefix . --include=dev --legacy-peer-deps --ignore-scripts --no-audit --no-fund';
  execSync(command, { cwd: toolFolder, stdio: 'inherit' });
  writeFileSync(stamp, lockfile);
};

const resolveTool = (name) => pathToFileURL(createRequire(join(toolFolder, 'package.json')).resolve(name)).href;

const selectTargets = (selectors) => {
  const groups = JSON.parse(readFileSync(join(root, 'test/mutation/targets.json'), 'utf8'));
  const targets = Object.entries(groups).flatMap(([group, files]) =>
    Object.entries(files).map(([file, tests]) => ({ group, file, tests })),
  );
  const matches = ({ group, file }, selector) =>
    Object.hasOwn(groups, selector) ? group === selector : file.includes(selector);
  const unknown = selectors.find((selector) => !targets.some((target) => matches(target, selector)));
  if (unknown !== undefined) {
    const groupNames = Object.keys(groups).join(', ');
    process.stderr.write(`'${unknown}' is neither a group (${groupNames}) nor a file in test/mutation/targets.json.\n`);
    process.exit(2);
  }
  return targets.filter((target) => selectors.length === 0 || selectors.some((selector) => matches(target, selector)));
};

const runStryker = async ({ file, tests }) => {
  const { Stryker } = await import(resolveTool('@stryker-mutator/core'));
  process.env.MUTATION_TESTS = JSON.stringify(tests);
  return new Stryker({
    mutate: [file],
    testRunner: 'vitest',
    plugins: [resolveTool('@stryker-mutator/vitest-runner')],
    vitest: { configFile: 'test/mutation/vitest.config.mjs', related: false },
    concurrency: 1,
    // A timeout counts as caught, so it must not happen merely because the machine is busy.
    timeoutMS: 120_000,
    dryRunTimeoutMinutes: 20,
    reporters: [],
    logLevel: 'error',
    // Stryker mutates a copy of the sources. The copy is inside the project, and therefore finds its dependencies.
    tempDirName: 'coverage/mutation',
    cleanTempDir: 'always',
    symlinkNodeModules: false,
    ignorePatterns: [
      '/coverage',
      '/dist',
      '/docs',
      '/bench',
      '/examples',
      '/visualizer',
      '/cli',
      '/replication',
      '*.test.ts',
      ...tests.map((test) => `!/${test}`),
    ],
    disableTypeChecks: false,
    // The copy needs no rewritten tsconfig.json, for which Stryker would load the compiler.
    tsconfigFile: '',
  }).runMutationTest();
};

const isCaught = ({ status }) => status === 'Killed' || status === 'Timeout';
const scoreOf = (mutants) => (100 * mutants.filter(isCaught).length) / mutants.length;

const formatScore = (name, mutants) => {
  const timeouts = mutants.filter(({ status }) => status === 'Timeout').length;
  const counts = `${mutants.filter(isCaught).length} of ${mutants.length} caught, ${timeouts} by a timeout`;
  return `${scoreOf(mutants).toFixed(1).padStart(5)} %  ${name}: ${counts}`;
};

/** Stryker stops an endless loop by counting its iterations. Any other timeout may be due to a busy machine. */
const isWallClockTimeout = ({ status, statusReason = '' }) =>
  status === 'Timeout' && !statusReason.startsWith('Hit limit reached');

const printForReview = (file, mutants) => {
  const lines = readFileSync(file, 'utf8').split('\n');
  const shorten = (code) => code.replace(/\s+/g, ' ').slice(0, 80);
  const listed = mutants.filter((mutant) => !isCaught(mutant) || isWallClockTimeout(mutant));
  listed.sort((a, b) => a.location.start.line - b.location.start.line);
  for (const { location, replacement, status } of listed) {
    const { start, end } = location;
    const original = lines[start.line - 1].slice(
      start.column - 1,
      end.line === start.line ? end.column - 1 : undefined,
    );
    print(`  ${status} ${file}:${start.line}:${start.column}  ${shorten(original)}  →  ${shorten(replacement)}`);
  }
};

const targets = selectTargets(process.argv.slice(2));
process.chdir(root);
installStryker();
const allMutants = [];
for (const target of targets) {
  const mutants = await runStryker(target);
  print(formatScore(target.file, mutants));
  printForReview(target.file, mutants);
  allMutants.push(...mutants);
}
print(formatScore('total', allMutants));
process.exitCode = scoreOf(allMutants) >= scoreMin ? 0 : 1;
