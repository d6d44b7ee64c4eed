/** Builds earlier releases from this repository's history. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const repository = fileURLToPath(new URL('../..', import.meta.url));

/** The newest release before this version. Update it with the first commit after a release. */
export const previousRelease = { version: '0.11.0', commit: '348aadbe0' } as const;

/** Checks whether a checkout has all files of a commit. `--missing` keeps a partial clone from fetching them. */
export const hasCommit = (commit: string, checkout = repository): boolean => {
  const args = ['rev-list', '--quiet', '--objects', '--no-walk', '--missing=print', commit, '--'];
  const { status, stdout } = spawnSync('git', args, { cwd: checkout, encoding: 'utf8' });
  return status === 0 && stdout === '';
};

/** Builds a commit and returns the path of its CLI. The build is cached in the temporary directory. */
export const buildRelease = (commit: string): string => {
  const folder = join(tmpdir(), `isochron-released-${commit}`);
  const main = join(folder, 'dist/cli/main.js');
  if (existsSync(main)) return main;
  const draft = mkdtempSync(`${folder}-`);
  try {
    const archive = execFileSync('git', ['archive', commit], { cwd: repository, maxBuffer: 2 ** 28 });
    execFileSync('tar', ['x', '-C', draft], { input: archive });
    execFileSync('npm', ['ci', '--no-audit', '--no-fund'], { cwd: draft, stdio: 'pipe' });
    renameSync(draft, folder);
  } catch (cause) {
    rmSync(draft, { recursive: true, force: true });
    // Another test file may have finished the same build first.
    if (existsSync(main)) return main;
    throw new Error(`version ${commit} cannot be built here: it needs the history of this repository, and npm`, {
      cause,
    });
  }
  return main;
};
