/** Locates this code after a bundler has converted it to CommonJS, which leaves `import.meta` empty. */
import { pathToFileURL } from 'node:url';

// Destructuring stops the build from replacing `import.meta.url` with an expression that needs it.
const { url } = import.meta;

/** The URL of the CommonJS bundle that contains this code. It is undefined in an ES module. */
export const commonJsBundleUrl: string | undefined =
  url === undefined && typeof module === 'object' ? pathToFileURL(module.filename).href : undefined;
