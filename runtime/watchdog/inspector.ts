/**
 * Returns whether a debugger may be attached. The watchdog kills nothing then, because a breakpoint looks like a hang.
 */
import { url } from 'node:inspector';

export const isInspectorOpen = (): boolean => url() !== undefined;
