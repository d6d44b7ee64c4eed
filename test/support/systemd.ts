/** Stands in for systemd, so that no test installs a service on the real machine. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** Returns the environment in which `systemctl` and `loginctl` only record their arguments, and a way to read the units. */
export const standInSystemd = (home: string) => {
  const bin = join(home, 'stand-ins');
  const callsFile = join(bin, 'calls');
  const unitDir = join(home, '.config/systemd/user');
  mkdirSync(bin, { recursive: true });
  writeFileSync(callsFile, '');
  const script = [
    '#!/bin/sh',
    'bin=$(dirname "$0")',
    'echo "$@" >> "$bin/calls"',
    'for word; do if [ -e "$bin/fails-$word" ]; then echo "$word has failed" >&2; exit 1; fi; done',
  ];
  for (const name of ['systemctl', 'loginctl'])
    writeFileSync(join(bin, name), `${script.join('\n')}\n`, { mode: 0o755 });
  const readUnit = (name: string) => {
    const text = readFileSync(join(unitDir, name), 'utf8');
    const command = [...(/^ExecStart=.*/m.exec(text)?.[0] ?? '').matchAll(/"([^"]*)"/g)].map(([, word = '']) => word);
    const variables = [...text.matchAll(/^Environment="(\w+)=(.*)"$/gm)].map(([, key = '', value = '']) => [
      key,
      value,
    ]);
    const words = command.slice(command.findIndex((word) => word.endsWith('main.js')) + 1);
    return { name, text, command, words, env: Object.fromEntries(variables) as Record<string, string> };
  };
  return {
    env: { PATH: `${bin}${delimiter}${process.env.PATH}`, XDG_CONFIG_HOME: join(home, '.config') },
    unitDir,
    units: () => (existsSync(unitDir) ? readdirSync(unitDir).sort().map(readUnit) : []),
    /** Makes all later calls with this subcommand fail. */
    fail: (subcommand: string) => writeFileSync(join(bin, `fails-${subcommand}`), ''),
    calls: () => readFileSync(callsFile, 'utf8').trimEnd().split('\n'),
  };
};
