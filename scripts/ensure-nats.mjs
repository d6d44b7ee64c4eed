/**
 * Obtains nats-server if it is missing, in the same way as `isochron up`. It needs the build. If no server can be had,
 * it prints the reason and exits with code 6, or with 0 if `--optional` is given.
 */
const importBuilt = (path) => import(new URL(`../dist/${path}`, import.meta.url).href);
const { ensureNatsServer } = await importBuilt('cluster/install/ensureNatsServer.js');
const { exitCodes } = await importBuilt('cli/exitCodes.js');

const announce = (text) => process.stderr.write(`${text}\n`);

try {
  await ensureNatsServer({ env: process.env, announce });
} catch (error) {
  announce(error.message);
  if (!process.argv.includes('--optional')) process.exitCode = exitCodes.unavailable;
}
