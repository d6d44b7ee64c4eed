/** Reports unused files, exports and dependencies with knip. Arguments, such as `--fix`, are passed on. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { installValidators } from './validators/install.mjs';

const knip = join(installValidators(), 'node_modules/knip/bin/knip.js');
const args = [knip, '--config', 'test/conventions/knip.jsonc', ...process.argv.slice(2)];
const { status } = spawnSync(process.execPath, args, { cwd: join(import.meta.dirname, '..'), stdio: 'inherit' });
process.exitCode = status ?? 1;
