/**
 * Makes directories behave like a default macOS disk for `node:fs`. Names are stored as they were given, but lookups
 * ignore letter case and Unicode normalisation. Native code, such as SQLite, still sees the real disk.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { basename, dirname, join } from 'node:path';

const { existsSync, readdirSync } = fs;

const keyOf = (name) => name.normalize('NFD').toLowerCase();

const namesIn = (folder) => {
  try {
    return readdirSync(folder);
  } catch {
    // The call that is being imitated reports this error.
    return [];
  }
};

const storedPath = (root, path) => {
  if (!path.startsWith(`${root}/`) || existsSync(path)) return path;
  const parent = storedPath(root, dirname(path));
  const name = basename(path);
  const key = keyOf(name);
  return join(parent, namesIn(parent).find((other) => keyOf(other) === key) ?? name);
};

const callsWithOnePath =
  `access appendFile chmod createReadStream createWriteStream exists lstat mkdir open opendir readdir
  readFile readlink realpath rm rmdir stat statfs truncate unlink utimes watch writeFile`.split(/\s+/);

/**
 * Replaces the arguments of `fs` functions in their synchronous, callback and promise forms. Returns a function that
 * restores them.
 */
export const mapFsArguments = (mapsByName) => {
  const wrap = (call, map) => {
    const { native, ...properties } = Object.getOwnPropertyDescriptors(call);
    const wrapper = Object.defineProperties((...args) => call(...map(args)), {
      ...properties,
      prototype: {},
    });
    return native === undefined ? wrapper : Object.assign(wrapper, { native: wrap(native.value, map) });
  };
  const restorers = Object.entries(mapsByName).flatMap(([name, map]) =>
    [
      { owner: fs, key: name },
      { owner: fs, key: `${name}Sync` },
      { owner: fs.promises, key: name },
    ].flatMap(({ owner, key }) => {
      const original = Reflect.get(owner, key);
      if (original === undefined) return [];
      Reflect.set(owner, key, wrap(original, map));
      return () => Reflect.set(owner, key, original);
    }),
  );
  syncBuiltinESMExports();
  return () => {
    for (const restore of restorers) restore();
    syncBuiltinESMExports();
  };
};

/** Imitates the disk below `root`, and returns a function that ends the imitation. */
export const imitateMacDisk = (root) => {
  const stored = (path) => (typeof path === 'string' ? storedPath(root, path) : path);
  const first = ([path, ...rest]) => [stored(path), ...rest];
  const both = ([from, to, ...rest]) => [stored(from), stored(to), ...rest];
  return mapFsArguments({
    ...Object.fromEntries(callsWithOnePath.map((name) => [name, first])),
    copyFile: both,
    link: both,
    symlink: ([target, path, ...rest]) => [target, stored(path), ...rest],
    // A rename onto the same entry changes its spelling.
    rename: ([from, to, ...rest]) =>
      typeof to === 'string' && stored(from) === stored(to)
        ? [stored(from), join(dirname(String(stored(to))), basename(to)), ...rest]
        : both([from, to, ...rest]),
  });
};
