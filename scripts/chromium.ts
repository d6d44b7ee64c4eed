/** Finds and installs the browser for the web UI tests. */
import { findExecutable, isExecutable, runTool, searchPath } from '../cluster/install/executables.ts';

const executableNames = [
  'chromium-headless-shell',
  'chromium',
  'google-chrome',
  '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
];
const aptPackage = 'chromium-headless-shell';

const findOnPath = (name: string): string | undefined => findExecutable(name, searchPath(process.env));

/** @throws Error if CHROMIUM_BIN is not an executable file */
export const findChromium = (configuredPath = process.env.CHROMIUM_BIN): string | undefined => {
  if (!configuredPath) return executableNames.map(findOnPath).find((path) => path !== undefined);
  if (isExecutable(configuredPath)) return configuredPath;
  throw new Error(`CHROMIUM_BIN is set to ${configuredPath}, which cannot be run: correct or unset it`);
};

/**
 * Installs Chromium if it is missing and this process is root. It cannot be unpacked into a cache like nats-server,
 * because it needs dozens of shared libraries.
 * @throws Error with the command that installs it
 */
export const ensureChromium = async (
  configuredPath: string | undefined,
  announce: (message: string) => void,
): Promise<void> => {
  if (findChromium(configuredPath) !== undefined) return;
  const apt = findOnPath('apt-get');
  if (apt === undefined || process.getuid?.() !== 0 || process.env.ISOCHRON_NO_INSTALL === '1')
    throw new Error(`Chromium not found: install it ${installHint()}, or set CHROMIUM_BIN`);
  announce('Installing Chromium with apt-get (set ISOCHRON_NO_INSTALL=1 to prevent this)');
  const options = { env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' } };
  // The installation can succeed even if one source fails to update.
  await runTool(apt, ['-qq', 'update'], options).catch((error: Error) => announce(error.message));
  await runTool(
    apt,
    ['-qq', '-o', 'DPkg::Lock::Timeout=60', 'install', '--no-install-recommends', aptPackage],
    options,
  );
};

const installHint = (): string => {
  if (process.platform === 'darwin') return 'with `brew install --cask google-chrome`';
  if (findOnPath('snap') !== undefined) return 'with `sudo snap install chromium`';
  if (findOnPath('apt-get') !== undefined) return `with \`sudo apt-get install ${aptPackage}\``;
  return 'from https://www.chromium.org/getting-involved/download-chromium';
};
