/** A job that starts a long command in one of several ways. The command appends its process id to a file. */
import { exec, execSync, spawn } from 'node:child_process';
import { promisify } from 'node:util';
import { defineJob } from '../../../dist/actor.js';

const ways = {
  shell: (command) => promisify(exec)(`${command}; true`),
  'shell with its own environment': (command) =>
    promisify(exec)(`${command}; true`, { env: { PATH: '/usr/bin:/bin' } }),
  'shell that gets the signal': (command, signal) => promisify(exec)(`${command}; true`, { signal }),
  synchronous: (command) => execSync(`${command}; true`, { env: { PATH: '/usr/bin:/bin' } }),
  background: (command) => {
    spawn('sh', ['-c', `${command} &`], { detached: true, stdio: 'ignore' });
    return new Promise(() => {});
  },
};

export const command = defineJob({
  name: 'command',
  module: import.meta.url,
  run: ({ way, file }, signal) => ways[way](`sh -c 'echo $$ >> "${file}"; exec sleep 300'`, signal),
});
export const wayNames = Object.keys(ways);
