/**
 * Lists the files from which a thread or process (the guest) has loaded its code, so that the host can tell whether a
 * build or a deployment has replaced them (codeVersion.ts).
 */
import { readFileSync, statSync } from 'node:fs';
import { Session } from 'node:inspector';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { crc32 } from 'node:zlib';
import type { LoadedFile } from './messages.ts';

const packageFolderPattern = /^.*[/\\]node_modules[/\\](?:@[^/\\]+[/\\])?[^/\\]+[/\\]/;

/**
 * Asks V8 for its scripts, which covers every loader, path alias and workspace. That takes a quarter of a guest's start,
 * so only the first guest of a definition does it.
 */
const listScriptUrls = (): readonly string[] => {
  const urls: string[] = [];
  try {
    const session = new Session();
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url));
    session.post('Debugger.enable');
    session.disconnect();
  } catch {
    // Other runtimes and Node's permission model offer no inspector. Only the module's own file is then compared.
  }
  return urls;
};

/** An installed package is represented by its manifest, which has its version, because it may have thousands of files. */
const toRepresentativePath = (path: string): string => {
  const [packageFolder] = packageFolderPattern.exec(path) ?? [];
  return packageFolder === undefined ? path : `${packageFolder}package.json`;
};

export const listLoadedPaths = (module: string): readonly string[] => {
  const scripts = [module, ...listScriptUrls()]
    .filter((url) => url.startsWith('file:///'))
    .map((url) => fileURLToPath(url));
  // JSON files and native addons are not scripts. Node.js puts JSON into this cache even if an ES module imports it.
  const requiredFiles = Object.keys(createRequire(process.execPath).cache);
  return [...new Set([...scripts, ...requiredFiles].map(toRepresentativePath))];
};

export const describeFiles = (paths: readonly string[]): readonly LoadedFile[] =>
  paths.flatMap((path) => {
    try {
      return { path, checksum: crc32(readFileSync(path)), modifiedAtMs: statSync(path).mtimeMs };
    } catch {
      // A loader has generated this script, or the file was removed, in which case its importer has changed.
      return [];
    }
  });
