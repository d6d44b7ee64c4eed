/** Checks with the official parser that docs/asyncapi.yaml is valid AsyncAPI, without an error or a warning. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { installValidators } from './validators/install.mjs';

const { DiagnosticSeverity, Parser } = createRequire(join(installValidators(), 'package.json'))('@asyncapi/parser');

const file = 'docs/asyncapi.yaml';
const { document, diagnostics } = await new Parser().parse(readFileSync(join(import.meta.dirname, '..', file), 'utf8'));
const problems = diagnostics.filter(({ severity }) => severity <= DiagnosticSeverity.Warning);
for (const { message, path } of problems) process.stderr.write(`${file}: ${path.join('.')}: ${message}\n`);
if (problems.length > 0 || document === undefined) process.exitCode = 1;
else process.stdout.write(`${file} is valid AsyncAPI ${document.version()}\n`);
