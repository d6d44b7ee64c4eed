/**
 * Installs Chromium for the web UI tests if it is missing and this process is root. It needs the build. Without a
 * browser, it prints the command that installs one and exits with code 6, or with 0 if `--optional` is given.
 */
const importBuilt = (path) => import(new URL(`../dist/${path}`, import.meta.url).href);
const { ensureChromium } = await importBuilt('scripts/chromium.js');
const { exitCodes } = await importBuilt('cli/exitCodes.js');

const announce = (text) => process.stderr.write(`${text}\n`);

try {
  await ensureChromium(process.env.CHROMIUM_BIN, announce);
} catch (error) {
  announce(error.message);
  if (!process.argv.includes('--optional')) process.exitCode = exitCodes.unavailable;
}
