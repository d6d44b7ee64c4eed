/**
 * Imports a user's module for a tool. TypeScript goes through the project's own `tsx` if it has one, because Node.js 20
 * loads no TypeScript, and later versions resolve neither `./limits` nor `./limits.js` to `limits.ts`.
 */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { messageOf, systemCodeOf } from './errors.ts';

export const isTypeScriptFile = (file: string): boolean => /\.[cm]?tsx?$/i.test(file);

interface TsxManifest {
  readonly exports?: { readonly './esm/api'?: { readonly import?: { readonly default?: string } } };
}

interface TsxApi {
  register(): unknown;
}

/** Returns the path of the `package.json` of the `tsx` that the file's project has installed. */
const findTsx = (file: string): string | undefined => {
  try {
    return createRequire(file).resolve('tsx/package.json');
  } catch (error) {
    if (systemCodeOf(error) === 'MODULE_NOT_FOUND') return undefined;
    throw error;
  }
};

/** Returns false if this version of `tsx` is too old to have the API. */
const registerTsx = async (manifestFile: string): Promise<boolean> => {
  const requireFromTsx = createRequire(manifestFile);
  // `require` would resolve to the API's CommonJS build, and `import` cannot resolve from another directory.
  const apiPath = (requireFromTsx(manifestFile) as TsxManifest).exports?.['./esm/api']?.import?.default;
  if (apiPath === undefined) return false;
  const esmApi: TsxApi = await import(new URL(apiPath, pathToFileURL(manifestFile)).href);
  esmApi.register();
  (requireFromTsx('tsx/cjs/api') as TsxApi).register();
  return true;
};

/** The hooks apply to the whole thread, so they are registered once. */
let tsxRegistration: Promise<boolean> | undefined;

/** Whether Node.js has rejected something that is ordinary in TypeScript, such as an enum or an import of a type. */
const isLoaderError = (error: unknown): boolean =>
  error instanceof SyntaxError ||
  /^(ERR_(UNKNOWN_FILE|UNSUPPORTED|IMPORT_ATTR)|(ERR_)?MODULE_NOT_FOUND)/.test(systemCodeOf(error));

/** Returns the module's exports. @throws the module's error, or one that says what to install */
export const importUserModule = async (path: string): Promise<object> => {
  const file = resolve(path);
  const url = pathToFileURL(file).href;
  if (!isTypeScriptFile(file)) return import(url);
  const tsx = findTsx(file);
  if (tsx !== undefined) tsxRegistration ??= registerTsx(tsx);
  const hasTsx = await tsxRegistration;
  try {
    const exports: { readonly default?: { readonly __esModule?: boolean } } = await import(url);
    // In a project without `"type": "module"`, the file becomes CommonJS, whose exports arrive as the default export.
    return exports.default?.__esModule === true ? exports.default : exports;
  } catch (cause) {
    if (hasTsx || !isLoaderError(cause)) throw cause;
    const reason = systemCodeOf(cause) === 'ERR_UNKNOWN_FILE_EXTENSION' ? '' : ` (${messageOf(cause).split('\n')[0]})`;
    const remedy = 'install tsx in its project: npm install --save-dev tsx@latest';
    throw new Error(`Node ${process.versions.node} cannot load this TypeScript file by itself${reason}; ${remedy}`, {
      cause,
    });
  }
};
