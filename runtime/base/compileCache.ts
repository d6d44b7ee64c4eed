/**
 * Uses Node's compile cache in the programs that Isochron starts itself: commands, nodes, and the threads and processes
 * of isolated actors and jobs (guests). It is never enabled in an application's own thread.
 *
 * Node.js executes what it finds in the cache, so the cache is used only if no other user can change it. It is optional:
 * with Node.js 20, without a home directory or on a read-only file system, the code is compiled at every start.
 */
import { existsSync, mkdirSync, realpathSync, statSync } from 'node:fs';
import module from 'node:module';
import { dirname, join } from 'node:path';
import { type Env, userCacheDirectory } from './userDirectories.ts';

/** The functions that Node.js 22.8 and 22.10 have added. */
const cacheApi = module as { enableCompileCache?(directory: string): unknown; flushCompileCache?(): void };

const writableByOthersMode = 0o022;
const stickyMode = 0o1000;
/** `.cache`, `isochron` and the cache itself are created on demand, but a missing home directory is not. */
const createdLevelsMax = 3;

/** Whether only this user and root can replace an entry of this directory, or any directory above it. */
const isProtected = (directory: string, userId: number): boolean => {
  const { uid, mode } = statSync(directory);
  // In a sticky directory, such as /tmp, other users can add entries but not replace them.
  const isShared = (mode & writableByOthersMode) !== 0 && (mode & stickyMode) === 0;
  const parent = dirname(directory);
  return (uid === userId || uid === 0) && !isShared && (parent === directory || isProtected(parent, userId));
};

/** Returns the real path of a protected directory, which it creates if necessary. */
const openProtected = (directory: string, userId: number, levelsMax: number): string | undefined => {
  if (!existsSync(directory)) {
    if (levelsMax === 0 || openProtected(dirname(directory), userId, levelsMax - 1) === undefined) return undefined;
    // With `recursive`, this succeeds even if another process has just created the directory.
    mkdirSync(directory, { mode: 0o700, recursive: true });
  }
  const realPath = realpathSync.native(directory);
  return isProtected(realPath, userId) ? realPath : undefined;
};

/** Returns the directory for compiled code, or undefined if there is no safe one or the user has chosen otherwise. */
export const openCacheDirectory = (env: Env): string | undefined => {
  const userId = process.geteuid?.();
  // Cached code makes V8's coverage imprecise.
  if (userId === undefined || env.NODE_COMPILE_CACHE || env.NODE_DISABLE_COMPILE_CACHE || env.NODE_V8_COVERAGE)
    return undefined;
  try {
    const directory = openProtected(join(userCacheDirectory(env), 'compiled'), userId, createdLevelsMax);
    return directory === undefined || statSync(directory).mode & writableByOthersMode ? undefined : directory;
  } catch {
    // The directory cannot be created or read, which only makes the start slower.
    return undefined;
  }
};

const findUsableDirectory = (): string | undefined =>
  cacheApi.flushCompileCache === undefined ? undefined : openCacheDirectory(process.env);

/** Caches the modules that this thread loads from now on. */
export const enableCompileCache = (): void => {
  const directory = findUsableDirectory();
  if (directory !== undefined) cacheApi.enableCompileCache?.(directory);
};

/** Writes the cache and frees its memory. Node.js would do so on exit, which a killed process never reaches. */
export const saveCompileCache = (): void => cacheApi.flushCompileCache?.();

/** Marks a `NODE_COMPILE_CACHE` that was set for a guest, and not by the user. */
const guestMarker = 'ISOCHRON_GUEST_CACHE';

/** The options for `Worker` or `fork` with which a guest uses the cache from its first module on. */
export const guestCacheOptions = (): { readonly env?: NodeJS.ProcessEnv } => {
  const directory = findUsableDirectory();
  return directory === undefined ? {} : { env: { ...process.env, NODE_COMPILE_CACHE: directory, [guestMarker]: '1' } };
};

/** Gives a guest its host's environment back, so that the programs which it starts do not inherit the cache. */
export const removeGuestCacheVariables = (): void => {
  if (process.env[guestMarker] === undefined) return;
  delete process.env[guestMarker];
  delete process.env.NODE_COMPILE_CACHE;
};
