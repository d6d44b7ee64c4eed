#!/usr/bin/env node
/** Entry point of the `isochron` command. It loads the rest afterwards, so that the compile cache covers all of it. */
import { enableCompileCache } from '../runtime/base/compileCache.ts';

enableCompileCache();
await (await import('./runProcess.ts')).runProcess();
