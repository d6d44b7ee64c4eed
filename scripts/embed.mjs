/**
 * A plugin for the build and for Vitest. It replaces a module `x.embedded.ts` with one whose `source` is `x.ts` and its
 * imports, as a CommonJS script that needs only built-in modules. A thread can run that string wherever an application's
 * bundler puts it, and the compiler and the linter still check the code.
 */
import { isBuiltin } from 'node:module';
import { rolldown } from 'rolldown';

const suffix = /\.embedded\.ts$/;

const scriptOf = async (entry) => {
  const build = await rolldown({
    input: entry,
    platform: 'node',
    // Only the CommonJS packages of nats.js do anything on import that their users need.
    treeshake: { moduleSideEffects: (id) => id === entry || /node_modules.(@nats-io|nats|tweetnacl)/.test(id) },
  });
  const { output } = await build.generate({ format: 'cjs', minify: true, codeSplitting: false });
  await build.close();
  const [{ code, imports }] = output;
  const external = imports.find((id) => !isBuiltin(id));
  if (external !== undefined) throw new Error(`${entry} cannot be embedded, because it imports ${external}`);
  return code;
};

export const embedScripts = () => ({
  name: 'embed-scripts',
  load: {
    filter: { id: suffix },
    handler: async (id) => `export const source = ${JSON.stringify(await scriptOf(id.replace(suffix, '.ts')))};`,
  },
});
