/**
 * Unpacks a Debian package without installing it. apt uses the machine's mirrors, proxies and keys, and verifies the
 * download as usual. It writes only to a private directory, so it needs no root and leaves the system unchanged.
 */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runTool, type ToolOptions } from './executables.ts';

/**
 * Overrides for the machine's apt configuration. Hooks are disabled because they change the system, for example by
 * emptying /var/cache/apt. The sandbox user `_apt` is not used because it cannot enter the private directory. Updates
 * fetch only the package lists, and the network limits let an offline machine fail quickly.
 */
const overrides = `
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear APT::Update::Post-Invoke-Stats;
APT::Sandbox::User "root";
APT::Update::Error-Mode "any";
Dir::Cache::pkgcache "";
Dir::Cache::srcpkgcache "";
Acquire::Languages "none";
#clear Acquire::IndexTargets::deb::DEP-11;
#clear Acquire::IndexTargets::deb::DEP-11-icons;
#clear Acquire::IndexTargets::deb::DEP-11-icons-small;
#clear Acquire::IndexTargets::deb::Contents-deb;
#clear Acquire::IndexTargets::deb::CNF;
Acquire::Retries "1";
Acquire::http::Timeout "15";
Acquire::https::Timeout "15";
`;

interface UnpackOptions extends ToolOptions {
  /** The absolute path of an empty directory, which receives all files. */
  readonly cwd: string;
  /** A line in the format of sources.list(5) that replaces the machine's sources. */
  readonly source?: string;
}

/** Downloads and unpacks a package, and returns the path of the executable that has the package's name. */
export const unpackAptExecutable = async (name: string, options: UnpackOptions): Promise<string> => {
  const { cwd } = options;
  await download(name, options);
  const archive = readdirSync(cwd).find((file) => file.endsWith('.deb'));
  if (archive === undefined) throw new Error(`apt-get did not download ${name}`);
  await runTool('dpkg-deb', ['--extract', archive, 'package'], options);
  const unpackedFiles = readdirSync(join(cwd, 'package'), { recursive: true, encoding: 'utf8' });
  const executable = unpackedFiles.find((path) => path.endsWith(`bin/${name}`));
  if (executable === undefined) throw new Error(`${archive} does not contain ${name}`);
  return join(cwd, 'package', executable);
};

const download = async (name: string, { source, ...options }: UnpackOptions): Promise<void> => {
  const { cwd } = options;
  writeFileSync(join(cwd, 'apt.conf'), overrides);
  // An empty status file hides an installed version, which apt would prefer even if no mirror has it.
  writeFileSync(join(cwd, 'status'), '');
  const settings = [`Dir::Cache=${cwd}`, `Dir::State::status=${cwd}/status`];
  if (source !== undefined) {
    writeFileSync(join(cwd, 'sources.list'), `${source}\n`);
    settings.push(`Dir::Etc::SourceList=${cwd}/sources.list`, 'Dir::Etc::SourceParts=/dev/null');
  }
  const tryApt = (...args: readonly string[]): Promise<unknown> =>
    runTool(
      'apt-get',
      ['-qq', '-c', 'apt.conf', ...settings.flatMap((setting) => ['-o', setting]), ...args],
      options,
    ).catch((error: unknown) => error);
  if ((await tryApt('download', name)) === undefined) return;

  // Retries with fresh package lists, because the machine's may be empty or list a version that no longer exists.
  mkdirSync(join(cwd, 'lists', 'partial'), { recursive: true });
  settings.push(`Dir::State::Lists=${cwd}/lists`);
  const updateError = await tryApt('update');
  // Try the download even if the update failed, because one broken third-party source fails the whole update.
  const downloadError = await tryApt('download', name);
  if (downloadError !== undefined) throw updateError ?? downloadError;
};
