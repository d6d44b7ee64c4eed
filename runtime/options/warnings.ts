/** Warnings about mistakes in an application's code. They are process warnings, because a definition has no log yet. */

import { emitWarningOnce } from '../../protocol/warnings.ts';
import { isModuleLoading } from '../base/builtModule.ts';

export type WarningCode =
  | 'ISOCHRON_NOT_INSPECTABLE'
  | 'ISOCHRON_UNVERIFIED_CODE'
  | 'ISOCHRON_FILTER_NEVER_MATCHES';

/**
 * Emits a warning once. It is silent while a thread or process reloads a definition, which the main thread has already
 * checked.
 */
export const warnOnce = (code: WarningCode, subject: string, problem: string): void => {
  if (!isModuleLoading()) emitWarningOnce(code, subject, problem);
};
