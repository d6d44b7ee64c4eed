/** Bundles the web UI into a few self-contained files. */
import { join } from 'node:path';
import { svelte } from '@sveltejs/vite-plugin-svelte';
import { build } from 'vite';

const folder = 'visualizer/webUi';

/** Returns the files of `dist/visualizer/webUi`. */
export const webUi = async (root) => {
  const built = await build({
    configFile: false,
    logLevel: 'warn',
    root: join(root, folder),
    base: './',
    plugins: [svelte({ configFile: false })],
    // Browsers have no node:crypto, so the UI uses the noble implementation.
    resolve: { alias: [{ find: /^.*\/crypto\.ts$/, replacement: join(root, 'protocol/cryptoReference.ts') }] },
    build: {
      write: false,
      target: 'es2022',
      assetsInlineLimit: 0,
      chunkSizeWarningLimit: 1_000,
      rolldownOptions: { checks: { pluginTimings: false, ineffectiveDynamicImport: false } },
    },
  });
  const { output } = /** @type {import('rolldown').RolldownOutput} */ (built);
  return output.map((file) => ({ ...file, fileName: join(folder, file.fileName) }));
};
