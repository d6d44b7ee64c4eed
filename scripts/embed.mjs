/**
 * A plugin for the build and for Vitest. It replaces a module `x.embedded.ts` with one whose `source` is `x.ts` and its
 * imports, as a CommonJS script that needs only built-in modules. A thread can run that string wherever an
 * application's bundler puts it, and the compiler and the linter still check the code.
 */
import { isBuiltin } from 'node:module';
import { rolldown } from 'rolldown';

const suffix = /\.embedded\.ts$/;

const bundleAsScript = async (entry) => {
  const build = await rolldown({
    input: entry,
    platform: 'node',
    // Drop unused modules, except the CommonJS packages of nats.js, whose side effects on import are needed.
    treeshake: { moduleSideEffects: (id) => id === entry || /node_modules.(@nats-io|nats|tweetnacl)/.test(id) },
  });
  const { output } = await build.generate({ format: 'cjs', minify: true, codeSplitting: false });
  await build.close();
  const [{ code, imports }] = output;
  const externalImport = imports.find((id) => !isBuiltin(id));
  if (externalImport !== undefined)
    throw new Error(`${entry} cannot be embedded, because it imports ${externalImport}`);
  return code;
};

export const embedScripts = () => ({
  name: 'embed-scripts',
  load: {
    filter: { id: suffix },
    handler: async (id) => `export const source = ${JSON.stringify(await bundleAsScript(id.replace(suffix, '.ts')))};`,
  },
});
