/** Code that waits at a breakpoint cannot be told from code that hangs, so nothing is killed while an inspector is open. */
import { url } from 'node:inspector';

export const isInspectorOpen = (): boolean => url() !== undefined;
