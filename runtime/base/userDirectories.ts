/** Isochron's per-user directories, according to the XDG Base Directory Specification 0.8. */
import { userInfo } from 'node:os';
import { join } from 'node:path';

export type Env = Readonly<Record<string, string | undefined>>;

/** Returns `$XDG_STATE_HOME/isochron`, by default below `~/.local/state`. */
export const userStateDirectory = (env: Env): string => userDirectory(env, 'XDG_STATE_HOME', '.local/state');

/** Returns `$XDG_CACHE_HOME/isochron`, by default below `~/.cache`. */
export const userCacheDirectory = (env: Env): string => userDirectory(env, 'XDG_CACHE_HOME', '.cache');

const userDirectory = (env: Env, variable: string, defaultSubpath: string): string => {
  const configuredPath = env[variable];
  return join(configuredPath?.startsWith('/') ? configuredPath : join(homeDirectory(env), defaultSubpath), 'isochron');
};

/** Returns the home directory. A container user may have none, so this falls back to `/`, as login(1) does. */
const homeDirectory = ({ HOME: home }: Env): string => {
  if (home?.startsWith('/')) return home;
  try {
    return userInfo().homedir;
  } catch {
    return '/';
  }
};
